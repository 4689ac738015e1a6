// MemoryLimit.swift: how much memory the process may use.
// Belongs here: reading the cgroup limit and the host's memory size. Never here: dividing it (MemoryBudget.swift).
// Source: memory.max and memory.high in the kernel's description of cgroup v2; memory.limit_in_bytes in v1.

internal import Glibc
internal import Host
internal import Member
internal import Settings

enum MemoryLimit {
    /// The lowest limit of the process's cgroup and its ancestors; nil if there is none.
    static let ofControlGroup = bytes(reading: KernelFile.text(of:))

    /// Half of the host's memory; the rest is left for other programs and the kernel's page cache.
    static let ofMachine =
        Int(sysconf(Int32(_SC_PHYS_PAGES))) * Int(sysconf(Int32(_SC_PAGESIZE))) / 2

    /// How much of a file the kernel can cache now without taking memory from this process or from others.
    ///
    /// That is three quarters of the host's available memory, or of what this process leaves of its cgroup's limit.
    static func cacheableBytes(reading text: (String) -> String = KernelFile.text(of:))
        -> Int
    {
        func field(_ name: String, of file: String) -> Int? {
            let line = text(file).split(separator: "\n").first { $0.hasPrefix(name) }
            return line.flatMap { Int(String($0.filter(\.isNumber))) }.map { $0 << 10 }
        }
        let available = field("MemAvailable:", of: "/proc/meminfo") ?? ofMachine
        let used = field("RssAnon:", of: "/proc/self/status") ?? 0
        return max(0, min(available, (bytes(reading: text) ?? .max) - used)) / 4 * 3
    }

    /// - Parameter text: returns the contents of a file, or an empty string if the file does not exist.
    static func bytes(reading text: (String) -> String) -> Int? {
        var files: [String] = []
        for line in text("/proc/self/cgroup").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let names = fields[2].split(separator: "/")
            // Include the mount's root, where a container finds its own cgroup regardless of the listed path.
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

extension Configuration {
    /// The budget for the lower of `--martlet-memory-limit` and the cgroup limit, or else for half the host's memory.
    var memoryBudget: MemoryBudget {
        let given = memoryLimitBytes > 0 ? Int(clamping: memoryLimitBytes) : nil
        let machine = MemoryLimit.ofMachine > 0 ? MemoryLimit.ofMachine : nil
        // Ignore a cgroup limit that exceeds the host's memory.
        let group = MemoryLimit.ofControlGroup.flatMap { $0 < 2 * MemoryLimit.ofMachine ? $0 : nil }
        let limit = [given, group].compactMap { $0 }.min() ?? machine
        return MemoryBudget(limitBytes: limit.map { max($0, MemoryBudget.limitBytesMin) })
    }

    /// `--max-request-bytes`, or less if the memory limit is too small for it.
    var requestBytesMax: Int { min(maxRequestBytes, memoryBudget.messageBytes) }
}
