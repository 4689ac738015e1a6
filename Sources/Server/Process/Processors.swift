// Processors.swift: how many processors the process may use.
// Belongs here: counting them. Never here: which threads they get (ServerNode.swift).
// Source: proc(5), Cpus_allowed in /proc/self/status; cpu.max in the kernel's description of cgroup v2.

internal import NIOCore

enum Processors {
    /// Those that taskset, CPUAffinity= and the quota of a container or of a unit leave; at least 1.
    static let count: Int = {
        // NIO knows the quota of a container, which is that of the topmost control group it sees. A unit's is below.
        let groups = ProcessStatistics.text(of: "/proc/self/cgroup").split(separator: "\n")
        let own = groups.first { $0.hasPrefix("0::/") }?.dropFirst(3) ?? ""
        return count(
            of: System.coreCount, status: ProcessStatistics.text(of: "/proc/self/status"),
            quota: ProcessStatistics.text(of: "/sys/fs/cgroup\(own)/cpu.max"))
    }()

    /// Those for which threads are made.
    ///
    /// One thread executes all writes, so more would only cost memory and wake-ups.
    static let used = min(count, 16)

    /// The same as `count` of what the kernel says; an empty text bounds nothing.
    ///
    /// - Parameters:
    ///   - status: has the processors that the process may run on, as bits of hexadecimal digits.
    ///   - quota: microseconds of processor time ("max" if there is no bound), and in how many they may be used.
    static func count(of online: Int, status: String, quota: String) -> Int {
        var count = online
        let label = "Cpus_allowed:"
        if let allowed = status.split(separator: "\n").first(where: { $0.hasPrefix(label) }) {
            let digits = allowed.dropFirst(label.count).compactMap(\.hexDigitValue)
            count = min(count, digits.reduce(0) { $0 + $1.nonzeroBitCount })
        }
        let times = quota.split { $0 == " " || $0 == "\n" }.compactMap { Int($0) }
        if times.count == 2, times[1] > 0 {
            count = min(count, (times[0] + times[1] - 1) / times[1])
        }
        return max(1, count)
    }
}
