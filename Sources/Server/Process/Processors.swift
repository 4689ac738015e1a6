// Processors.swift: how many processors the process may use.
// Belongs here: counting them. Never here: which threads they get (ServerNode.swift).
// Source: proc(5), Cpus_allowed in /proc/self/status; cpu.max in the kernel's description of cgroup v2.

internal import Host
internal import NIOCore

enum Processors {
    /// The processors allowed by taskset, CPUAffinity= and the CPU quota of a container or systemd unit; at least 1.
    static let count: Int = {
        // NIO reads only the quota of the topmost visible cgroup, so it misses that of a systemd unit's nested cgroup.
        let groups = KernelFile.text(of: "/proc/self/cgroup").split(separator: "\n")
        let own = groups.first { $0.hasPrefix("0::/") }?.dropFirst(3) ?? ""
        return count(
            of: System.coreCount, status: KernelFile.text(of: "/proc/self/status"),
            quota: KernelFile.text(of: "/sys/fs/cgroup\(own)/cpu.max"))
    }()

    /// The processor count that sizes thread pools; capped because a single thread executes all writes, so more threads
    /// would only cost memory and wake-ups.
    static let used = min(count, 16)

    /// Computes the processor count from the contents of kernel files; an empty string imposes no limit.
    ///
    /// - Parameters:
    ///   - status: the contents of /proc/self/status, which has the affinity mask in hexadecimal.
    ///   - quota: the contents of cpu.max: the CPU time ("max" if unlimited) and the period, in microseconds.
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
