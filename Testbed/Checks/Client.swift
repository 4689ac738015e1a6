// Client.swift: one process of the program under test.
// Belongs here: its identity. Never here: the checks, which span all processes (Program.swift).

import Glibc
import SimulationShared

final class Client {
    /// 0 stands for all processes that could not be identified.
    let pid: pid_t
    let command: String
    let lane: Int
    /// Nil without `--copies`.
    let copy: Copy?
    let firstSeen = Moment.now
    /// The members to which it has connected.
    var memberIndexes: Set<Int> = []

    init(pid: pid_t, command: String, lane: Int, copy: Copy? = nil) {
        self.copy = copy
        self.pid = pid
        self.command = command
        self.lane = lane
    }

    var name: String {
        (pid == 0 ? command : "\(command)[\(pid)]") + (copy.map { " of \($0.name)" } ?? "")
    }
    var isAlive: Bool { pid == 0 || ProcessEntry(pid) != nil }

    /// Whether this is `other`, or a running descendant of it.
    func descends(from other: Client) -> Bool {
        ProcessTable.lineage(of: pid).contains(other.pid)
    }

    /// Whether this process may continue what `other` did at `time`, as each `curl` of a shell script does.
    ///
    /// Only processes that run side by side are independent.
    func mayContinue(_ other: Client, from time: Moment) -> Bool {
        copy === other.copy && (self === other || pid == 0 || firstSeen > time || !other.isAlive)
    }
}
