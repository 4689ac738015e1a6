// MemoryLimitTests.swift: the limit of a control group.
// Belongs here: reading the kernel's files. Never here: the shares (MemoryBudgetTests.swift).

import Testing

@testable import Server

@Suite struct MemoryLimitTests {
    private func limit(_ groups: String, _ files: [String: String]) -> Int? {
        MemoryLimit.bytes {
            $0 == "/proc/self/cgroup"
                ? groups : files[String($0.dropFirst("/sys/fs/cgroup/".count))] ?? ""
        }
    }

    @Test(
        "a preload leaves a quarter of the available memory, and of what is left of the cgroup's limit"
    )
    func cacheable() {
        var files = [
            "/proc/meminfo": "MemFree:  4 kB\nMemAvailable:   4000 kB\n",
            "/proc/self/cgroup": "0::/\n",
            "/proc/self/status": "VmRSS:\t 900 kB\nRssAnon:\t 600 kB\n",
        ]
        for (limit, kibibytes) in [("max", 3000), ("9000000", 3000), ("1024000", 300), ("4096", 0)]
        {
            files["/sys/fs/cgroup/memory.max"] = limit
            #expect(MemoryLimit.cacheableBytes { files[$0] ?? "" } == kibibytes << 10)
        }
    }

    @Test(
        "the lowest limit counts: of the process's group, of those above it, and of a container's root"
    )
    func limits() {
        #expect(limit("0::/a/b\n", ["a/b/memory.max": "max\n", "a/b/memory.high": "max\n"]) == nil)
        #expect(limit("0::/a/b\n", ["a/b/memory.max": "900\n", "a/memory.max": "700\n"]) == 700)
        #expect(limit("0::/a/b\n", ["a/b/memory.max": "900\n", "a/b/memory.high": "800\n"]) == 800)
        #expect(limit("0::/\n", ["memory.max": "500\n"]) == 500)
        #expect(
            limit("5:cpu:/x\n4:memory:/pod\n", ["memory/memory.limit_in_bytes": "600\n"]) == 600)
        #expect(
            limit("4:memory:/\n", ["memory/memory.limit_in_bytes": "9223372036854771712\n"]) == nil)
        #expect(limit("", [:]) == nil)
    }
}
