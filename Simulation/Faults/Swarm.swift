// Swarm.swift: draws a seed's random settings from the ranges in a scenario.
// Belongs here: choosing the settings. Never here: their effect.
// Each seed omits some faults, to expose bugs that those faults would mask (Groce et al., "Swarm testing", 2012).

@testable import Services

enum Swarm {
    static func setup(_ scenario: Scenario, seed: UInt64) -> WorldSetup {
        var random = RandomStream(seed: seed, .swarm)
        var setup = WorldSetup(seed: seed)
        setup.members = Int(random.within(scenario.members))
        setup.safetyMicroseconds = random.within(scenario.duration)
        setup.electionMilliseconds = max(50, random.within(scenario.election) / 1000)
        setup.heartbeatMilliseconds = max(10, setup.electionMilliseconds / random.within(5...10))
        setup.preVote = !random.chance(percent: 35)
        setup.cacheBytes = Int(random.within(64 << 10...512 << 10))
        setup.loopCount = Int(random.within(1...2))
        setup.turnMicroseconds = random.within(1...500)
        setup.compactionBatch = random.chance(percent: 50) ? 1000 : Int(random.within(1...50))
        setup.progressMilliseconds = random.within(200...2000)
        setup.checkpointPollMicroseconds = random.within(
            UInt64.milliseconds(100)...UInt64.seconds(1))
        setup.pollsPerCheckpoint = Int(random.within(1...20))
        setup.checkpointOverlayBytes = Int(random.within(64 << 10...1 << 20))
        setup.checkpointPagesPerStep = random.within(0...64)
        setup.logRetentionBytes = Int(random.within(scenario.retention))
        setup.segmentBytes = random.pick([64 << 10, 128 << 10, 256 << 10]) ?? 256 << 10
        setup.clockDriftPerMillion = random.within(scenario.drift)
        setup.network.delayMicroseconds = random.within(scenario.delay)
        if random.chance(percent: 60) { setup.network.losses = random.within(scenario.loss) }
        if random.chance(percent: 60) {
            setup.network.duplicates = random.within(scenario.duplicate)
        }
        if random.chance(percent: 40) { setup.network.resets = random.within(scenario.reset) }
        setup.network.capacity = random.chance(percent: 50) ? 200 : Int(random.within(2...20))
        setup.disk.syncMicroseconds = random.within(scenario.sync)
        setup.disk.stalls = random.within(scenario.stall)
        setup.disk.stallMicroseconds = random.within(UInt64.milliseconds(50)...UInt64.seconds(1))
        setup.slowSync = scenario.slow
        if setup.hasSlowDisks {
            setup.livenessMicroseconds += Self.syncsPerLivenessCheck * setup.disk.syncMicroseconds
        }
        setup.scrubbedPages = Int(random.within(1...16))
        setup.appendBytesMax = random.chance(percent: 50) ? 1 << 20 : Int(random.within(1...2000))
        drawExtras(scenario, &setup, seed: seed)
        // A checkpoint's intent record must fit in a quarter of a log segment. It takes nine bytes per changed page,
        // and large values change thousands of pages.
        if scenario.workloads.contains(where: { $0.kind == .kv && $0["size"] > 4096 }) {
            setup.segmentBytes = 512 << 10
        }
        setup.workloads = scenario.workloads
        setup.rules = scenario.rules.filter { _ in
            random.chance(percent: 60) || scenario.keepsAllRules
        }
        drawEnding(&setup)
        drawSpace(scenario, &setup)
        setup.comesFromEtcd = comesFromEtcd(scenario, seed)
        drawAutomaticMembership(scenario, &setup)
        drawLoops(&setup)
        drawEncoding(&setup)
        drawMemory(scenario, &setup)
        drawQuotaRules(scenario, &setup)
        applyFailoverRules(scenario, &setup)
        return setup
    }

    private static func drawExtras(_ scenario: Scenario, _ setup: inout WorldSetup, seed: UInt64) {
        // Use a separate random stream, so that these settings do not change the values of the others.
        var extraRandom = RandomStream(seed: seed, .swarm, number: 1)
        setup.network.reorders = extraRandom.within(scenario.reorder)
        setup.buggifyPerMillion = extraRandom.within(scenario.buggify)
        if setup.buggifyPerMillion > 0 {
            setup.buggifyPoints = BuggifyPoint.allCases.filter { _ in
                extraRandom.chance(percent: 50)
            }
        }
        if extraRandom.chance(percent: 50) {
            setup.fragmentBytesMax = Int(extraRandom.within(100...5000))
        }
        if extraRandom.chance(percent: 50) {
            setup.bufferWeight = Int(extraRandom.within(10...5000))
        }
        if extraRandom.chance(percent: 50) {
            setup.leaseCheckpointTTLMin = Int64(extraRandom.within(0...3))
            setup.leaseCheckpointMilliseconds = extraRandom.within(100...3000)
        }
        let upgrades = extraRandom.within(scenario.upgrade)
        setup.isUpgraded = extraRandom.chance(perMillion: upgrades)
    }

    private static func drawEnding(_ setup: inout WorldSetup) {
        guard setup.rules.contains(where: { $0.keyword == .rot }) else { return }
        var random = RandomStream(seed: setup.seed, .swarm, number: 2)
        setup.endsWithUnrepairableCorruption = random.chance(percent: 10)
    }

    private static func applyFailoverRules(_ scenario: Scenario, _ setup: inout WorldSetup) {
        if scenario.hasRandomDetector {
            let healing = RandomDetector.Switch()
            setup.randomDetectors = healing
            setup.makeDetector = { RandomDetector($0, until: healing) }
        }
        if let range = scenario.priorities {
            var random = RandomStream(seed: setup.seed, .swarm, number: 30)
            setup.priorities = (0..<setup.members).map { _ in Int32(clamping: random.within(range))
            }
            setup.preferenceMilliseconds = World.preferenceMilliseconds
        }
        setup.requiresResponses = scenario.requiresResponses
        // A full link drops messages, which would make requests miss their deadlines.
        if setup.requiresResponses { setup.network.capacity = .max }
    }

    /// Draws the size thresholds for encoding values and for splitting batches, often as low as a few bytes.
    private static func drawEncoding(_ setup: inout WorldSetup) {
        var random = RandomStream(seed: setup.seed, .swarm, number: 9)
        if random.chance(percent: 75) { setup.encodedBytesMin = Int(random.within(1...12)) }
        if random.chance(percent: 30) { setup.partBytesMax = Int(random.within(1...500)) }
        // The fault `split` needs batches that take several messages.
        if setup.rules.contains(where: { $0.keyword == .split }), random.chance(percent: 50) {
            setup.partBytesMax = Int(random.within(1...500))
            setup.appendBytesMax = 1
        }
        // Store values unencoded. A snapshot decodes them, which would change its pages, and `BackupClient` checks that
        // the hash of those pages matches the store's.
        if setup.workloads.contains(where: { $0.kind == .backup && !$0.isArchive }) {
            setup.encodedBytesMin = .max
        }
    }

    /// Draws memory limits and the thresholds for streaming revisions and spilling dirty pages.
    private static func drawMemory(_ scenario: Scenario, _ setup: inout WorldSetup) {
        var random = RandomStream(seed: setup.seed, .swarm, number: 10)
        if scenario.memory.upperBound > 0 { setup.memoryLimits = scenario.memory }
        setup.unreadMicroseconds = random.within(scenario.unread)
        // Count unread bytes at their true size, or backpressure would throttle watches before the memory limit does.
        if setup.unreadMicroseconds > 0 { setup.bufferWeight = 1 }
        // Never combine a low `unreadBytesMax` with small steps, whether drawn below or caused by a memory limit. An
        // event loop above `unreadBytesMax` pauses after each step of a watch, so catching up would take minutes.
        if setup.memoryLimits != nil, setup.unreadMicroseconds == 0 {
            setup.watchLimits.unreadBytesMax = WatchLoopLimits().unreadBytesMax
        }
        let pauses = setup.watchLimits.unreadBytesMax < WatchLoopLimits().unreadBytesMax
        if random.chance(percent: 50), !pauses {
            setup.watchLimits.stepBytesMax = Int(random.within(1...300))
        }
        if random.chance(percent: 50) {
            setup.writerCacheBytes = Int(random.within(8 << 10...64 << 10))
        }
    }

    /// Draws the buffering limits of event loops.
    private static func drawLoops(_ setup: inout WorldSetup) {
        setup.watchLimits = watchLimits(setup.seed)
        var lagRandom = RandomStream(seed: setup.seed, .swarm, number: 4)
        if lagRandom.chance(percent: 50) {
            setup.eventWeight = Int(lagRandom.within(1000...1_000_000))
        }
        // Lower the limit, because simulated lists are too small to reach the production value.
        var bufferRandom = RandomStream(seed: setup.seed, .swarm, number: 8)
        if bufferRandom.chance(percent: 50) {
            setup.partsEncodedBytesMax = Int(bufferRandom.within(0...2_000_000))
        }
    }

    private static func drawAutomaticMembership(_ scenario: Scenario, _ setup: inout WorldSetup) {
        var random = RandomStream(seed: setup.seed, .swarm, number: 7)
        let share = random.within(scenario.automaticMembership)
        setup.hasAutomaticMembership = random.chance(perMillion: share)
        // A scale-down is slow: it removes one member at a time, each only after the leader has been connected a while.
        if setup.hasAutomaticMembership { setup.livenessMicroseconds += .seconds(120) }
        guard setup.hasAutomaticMembership, let range = scenario.spares else { return }
        setup.voterReplacementMilliseconds = max(1, random.within(range) / 1000)
        setup.preferenceMilliseconds = World.preferenceMilliseconds
        if random.chance(percent: 50) {
            setup.failureDomains = (0..<MembershipOperator.machinesMax).map { _ in
                "d\(random.below(3))"
            }
        }
    }

    private static func comesFromEtcd(_ scenario: Scenario, _ seed: UInt64) -> Bool {
        var random = RandomStream(seed: seed, .swarm, number: 6)
        let share = random.within(scenario.etcd)
        return random.chance(perMillion: share)
    }

    /// The extra time that the liveness check allows on slow disks, in syncs.
    ///
    /// If a sync takes longer than the election timeout, a write may wait for many elections of several syncs each.
    /// Without pre-vote, members often campaign again while earlier votes are still being persisted.
    private static let syncsPerLivenessCheck: UInt64 = 300

    private static func drawSpace(_ scenario: Scenario, _ setup: inout WorldSetup) {
        var random = RandomStream(seed: setup.seed, .swarm, number: 5)
        if scenario.quota.upperBound > 0 {
            let quota = Int64(random.within(scenario.quota))
            setup.quotaBytes = quota
            if random.chance(percent: 50) { setup.raisedQuotaBytes = quota * raisedQuotaFactor }
        }
        if scenario.history.upperBound > 0, random.chance(percent: 50) {
            setup.historyMilliseconds = max(1, Int64(random.within(scenario.history) / 1000))
        }
    }

    private static func drawQuotaRules(_ scenario: Scenario, _ setup: inout WorldSetup) {
        var random = RandomStream(seed: setup.seed, .swarm, number: 11)
        let share = random.within(scenario.quotaRules)
        guard random.chance(perMillion: share) else { return }
        setup.quotaRules = QuotaRuleSetup(
            pauseMicroseconds: random.within(UInt64.milliseconds(20)...UInt64.milliseconds(300)),
            olderReleasePercent: random.chance(percent: 50) ? 30 : 0)
        // The same limit bounds the steps of counting, which must be small for a compaction to overtake them.
        if random.chance(percent: 75) { setup.compactionBatch = Int(random.within(1...8)) }
    }

    /// Raises the quota above what the clients of a world ever write.
    private static let raisedQuotaFactor: Int64 = 64

    /// Lowers the watch limits in half of the worlds, so that small workloads reach them.
    private static func watchLimits(_ seed: UInt64) -> WatchLoopLimits {
        var random = RandomStream(seed: seed, .swarm, number: 3)
        var limits = WatchLoopLimits()
        guard random.chance(percent: 50) else { return limits }
        limits.turnBytesMax = Int(random.within(1000...200_000))
        limits.unreadBytesMax = Int(random.within(1000...100_000))
        limits.matchesMax = Int(random.within(1...50))
        limits.catchUpMatchesMax = Int(random.within(1...200))
        return limits
    }
}
