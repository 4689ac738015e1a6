// Client.swift: one process of the program under test.
// Belongs here: its identity. Never here: the checks, which span all processes (Program.swift).

import Glibc
import SimulationShared

final class Client {
    /// 0 stands for all processes that could not be identified.
    let pid: pid_t
    let command: String
    let lane: Int
    let firstSeen = Moment.now

    init(pid: pid_t, command: String, lane: Int) {
        self.pid = pid
        self.command = command
        self.lane = lane
    }

    var name: String { pid == 0 ? command : "\(command)[\(pid)]" }
    var isAlive: Bool { pid == 0 || ProcessEntry(pid) != nil }

    /// Whether this is `other`, or a running descendant of it.
    func descends(from other: Client) -> Bool {
        sequence(first: pid) { ProcessEntry($0)?.parent }.prefix { $0 != 0 }.contains(other.pid)
    }

    /// Whether this process may continue what `other` did at `time`, as each `curl` of a shell script does.
    ///
    /// Only processes that run side by side are independent.
    func mayContinue(_ other: Client, from time: Moment) -> Bool {
        self === other || pid == 0 || firstSeen > time || !other.isAlive
    }
}
