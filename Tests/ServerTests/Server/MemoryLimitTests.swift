// MemoryLimitTests.swift: the limit of a control group, and the budget that follows from it.
// Belongs here: reading the kernel's files, and the shares. Never here: a member under a limit (Benchmarks).

import Testing

@testable import Member
@testable import Server
@testable import Storage

@Suite struct MemoryLimitTests {
    private func limit(_ groups: String, _ files: [String: String]) -> Int? {
        MemoryLimit.bytes {
            $0 == "/proc/self/cgroup"
                ? groups : files[String($0.dropFirst("/sys/fs/cgroup/".count))] ?? ""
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

    @Test(
        "the shares leave room under any limit",
        arguments: [1, 64 << 20, 256 << 20, 1 << 30, 64 << 30])
    func shares(limitBytes: Int) throws {
        let budget = MemoryBudget(limitBytes: limitBytes)
        let (options, size) = (budget.pageOptions, 100 << 30)
        let versions = max(budget.throttleBytes(databaseBytes: size), 2 * budget.followerBytes)
        let sum =
            options.cacheBytes + options.writerCacheBytes + versions + budget.retainedEntryBytes
            + budget.allocatorBytes
        #expect(try sum <= #require(budget.limitBytes) * 3 / 5)
        #expect(budget.checkpointBytes(databaseBytes: size) < budget.followerBytes)
    }

    @Test("checkpoints wait for half of the database, within bounds")
    func checkpoints() {
        let bytes = [0, 100 << 20, 30 << 30].map(MemoryBudget().checkpointBytes)
        #expect(bytes == [16 << 20, 50 << 20, 128 << 20])
    }
}
