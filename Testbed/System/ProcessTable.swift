// ProcessTable.swift: the kernel's information about processes and their sockets.
// Belongs here: reading /proc. Never here: starting processes (ChildProcess.swift).

import CTestbed
import Glibc
import Lab

/// A process as /proc shows it.
struct ProcessEntry {
    let pid: pid_t
    let name: String
    let isStopped: Bool
    let parent: pid_t

    /// Nil if the process has exited.
    init?(_ pid: pid_t) {
        guard let text = System.contents("/proc/\(pid)/stat"), let open = text.firstIndex(of: "("),
            let close = text.lastIndex(of: ")")
        else { return nil }
        let fields = text[close...].split(separator: " ")
        guard fields.count > 2, fields[1] != "Z" else { return nil }
        self.pid = pid
        name = String(text[open..<close].dropFirst())
        isStopped = fields[1] == "T"
        parent = pid_t(fields[2]) ?? 0
    }
}

enum ProcessTable {
    /// All running descendants of a process, parents before their children.
    static func descendants(of root: pid_t = getpid()) -> [pid_t] {
        let children = Dictionary(grouping: all.compactMap { ProcessEntry($0) }) { $0.parent }
        var found = [root]
        var next = 0
        while next < found.count {
            found += children[found[next], default: []].map { $0.pid }
            next += 1
        }
        return Array(found.dropFirst())
    }

    /// A process and its ancestors.
    static func lineage(of pid: pid_t) -> [pid_t] {
        Array(sequence(first: pid) { ProcessEntry($0)?.parent }.prefix { $0 != 0 })
    }

    /// The IDs of all processes, the newest first.
    static var all: [pid_t] { System.names(in: "/proc").compactMap { pid_t($0) }.sorted(by: >) }

    /// Whether every thread of a process has stopped or exited; SIGSTOP does not stop them all at once.
    static func isStopped(_ pid: pid_t) -> Bool {
        System.names(in: "/proc/\(pid)/task").compactMap { pid_t($0) }
            .allSatisfy { ProcessEntry($0)?.isStopped ?? true }
    }

    /// The first of the candidates that holds the other end of an accepted connection.
    static func owner(of socket: Socket, among candidates: [pid_t]) -> pid_t? {
        let inode = testbed_socket_inode(UInt16(socket.remotePort), UInt16(socket.localPort))
        guard inode != 0 else { return nil }
        let wanted = "socket:[\(inode)]".utf8.map { CChar($0) }
        var link = [CChar](repeating: 0, count: 64)
        return candidates.first { pid in
            System.names(in: "/proc/\(pid)/fd").contains { name in
                let count = readlink("/proc/\(pid)/fd/\(name)", &link, 64)
                return count > 0 && link[..<count].elementsEqual(wanted)
            }
        }
    }
}
