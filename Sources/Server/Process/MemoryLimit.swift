// MemoryLimit.swift: how much memory the process may use.
// Belongs here: reading the limit of its control group. Never here: dividing it (MemoryBudget.swift).
// Source: memory.max and memory.high in the kernel's description of cgroup v2; memory.limit_in_bytes in v1.

enum MemoryLimit {
    /// The lowest limit of the process's control group and those above it; nil if there is none.
    static let ofControlGroup = bytes(reading: ProcessStatistics.text(of:))

    /// - Parameter text: the content of a file; empty if it does not exist.
    static func bytes(reading text: (String) -> String) -> Int? {
        var files: [String] = []
        for line in text("/proc/self/cgroup").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let names = fields[2].split(separator: "/")
            // A container sees its own group as the root of the mount, whatever path it is told.
            let groups = (0...names.count).map { names.prefix($0).map { "/\($0)" }.joined() }
            if fields[1].isEmpty {
                files += groups.flatMap { group in
                    ["max", "high"].map { "/sys/fs/cgroup\(group)/memory.\($0)" }
                }
            } else if fields[1].split(separator: ",").contains("memory") {
                files += groups.map { "/sys/fs/cgroup/memory\($0)/memory.limit_in_bytes" }
            }
        }
        // Without a limit, v2 says "max" and v1 a number near 2^63.
        return files.compactMap { Int(text($0).prefix { !$0.isNewline }) }.filter { $0 < 1 << 60 }
            .min()
    }
}
