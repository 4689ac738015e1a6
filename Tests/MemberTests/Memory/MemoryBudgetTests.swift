// MemoryBudgetTests.swift: the order of the limits that follow from a memory limit.
// Belongs here: the numbers alone. Never here: members that keep to them (ClusterMemoryTests.swift).
// Source: Memory.md.

import Testing

@testable import Member
@testable import Storage

@Suite struct MemoryBudgetTests {
    /// Every MiB up to 16 GiB, where all maximums apply, and then every power of two.
    private static let limits = (64...16_384).map { $0 << 20 } + (35...41).map { 1 << $0 }

    private static func violations(_ budget: MemoryBudget) -> [String] {
        let loops = min(budget.loopsMax, 15)
        let clients = budget.clientBytes
        var rules: [(String, Bool)] = [
            ("readers are canceled before writes wait", budget.pinnedBytes < budget.versionBytes),
            ("a request fits into a batch", budget.messageBytes < budget.batchEntryBytes),
            ("entries are smaller than pages", budget.batchEntryBytes < budget.batchPageBytes),
            ("etcd's largest request is accepted", budget.messageBytes >= 2 << 20),
            ("a response fits into its queue", budget.messageBytes <= budget.queuedResponseBytes),
            ("a message fits beside lasting things", budget.messageBytes <= clients / 4),
            ("two snapshots fit", 2 * budget.snapshotBytes <= clients / 100 * 45),
            ("a list fits beside lasting things", budget.listBytes <= clients / 4),
            ("watch steps are small", budget.watchStepBytes(loops: loops) * loops <= clients / 16),
            (
                "queued events add up",
                budget.queuedEventBytes(loops: loops) * loops <= budget.limitBytes / 64
            ),
            (
                "long reads add up",
                budget.longReadsMax(loops: loops) * loops <= max(2, clients / (10 << 20))
            ),
            ("each loop's first snapshot fits", budget.snapshotBytes * loops <= clients / 4),
            (
                "five members' keepalives fit",
                5 * budget.keepAlivesMax <= ReplicaLimits.queuedRequestsMax
            ),
            ("the shares fit", budget.storeBytes + clients <= budget.limitBytes),
            ("clients get a fifth", clients >= budget.limitBytes / 5),
        ]
        for size in [0, 1 << 30, 1 << 40] {
            let throttle = budget.throttleBytes(databaseBytes: size)
            let overflow = budget.overflowBytes(databaseBytes: size, leases: budget.leasesMax)
            rules += [
                ("checkpoints come first", budget.checkpointBytes(databaseBytes: size) < throttle),
                ("throttling precedes canceling", throttle <= budget.pinnedBytes),
                ("there is a cache", budget.cacheBytes(databaseBytes: size) >= 1 << 20),
                ("the page table leaves space for connections", overflow < clients / 100 * 45),
            ]
        }
        return rules.filter { !$0.1 }.map { "\(budget.limitBytes >> 20) MiB: \($0.0)" }
    }

    @Test("the limits keep their order under every memory limit")
    func order() {
        let found = Self.limits.flatMap { Self.violations(MemoryBudget(limitBytes: $0)) }
        #expect(found.prefix(10) == [])
    }

    @Test("checkpoints wait for half of the database, within bounds")
    func checkpoints() {
        let bytes = [0, 100 << 20, 30 << 30].map(MemoryBudget().checkpointBytes)
        #expect(bytes == [16 << 20, 50 << 20, 128 << 20])
    }

    @Test("the page table displaces the cache, and then the memory of clients")
    func pageTable() {
        let budget = MemoryBudget(limitBytes: 128 << 20)
        #expect(budget.cacheBytes(databaseBytes: 0) == 8 << 20)
        #expect(budget.cacheBytes(databaseBytes: 1 << 30) == 2 << 20)
        #expect(budget.overflowBytes(databaseBytes: 256 << 20, leases: 0) == 0)
        #expect(budget.overflowBytes(databaseBytes: 1 << 30, leases: 0) > 0)
        #expect(MemoryBudget.limitBytes(forDatabaseBytes: 3 << 29) <= budget.limitBytes)
        #expect(MemoryBudget.limitBytes(forDatabaseBytes: 2 << 30) > budget.limitBytes)
    }
}
