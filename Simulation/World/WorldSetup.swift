// WorldSetup.swift: the settings of a world, fixed before it starts.
// Belongs here: plain settings. Never here: how a seed draws them (Faults/Swarm.swift).

import Raft

@testable import Member
@testable import Services

/// The settings of one run; times in microseconds unless the name says otherwise.
struct WorldSetup {
    let seed: UInt64
    var members = 3
    var segmentBytes = 256 << 10
    /// A sole member has no other copy of its log's tail; larger clusters cover the full scan.
    var recordsLogBound: Bool { members == 1 }
    var cacheBytes = 1 << 20
    var electionMilliseconds: UInt64 = 1000
    var heartbeatMilliseconds: UInt64 = 100
    var preVote = true
    var loopCount = 1
    var compactionBatch = 1000
    /// Values smaller than this are stored without encoding.
    var encodedBytesMin = 2048
    /// Bytes at which a batch is split into several entries.
    var partBytesMax = Int.max
    var progressMilliseconds: UInt64 = 1000
    /// Watch responses larger than this are fragmented.
    var fragmentBytesMax = 1 << 20
    /// A multiplier on a client's unread bytes, so that backpressure starts sooner.
    var bufferWeight = 1
    var watchLimits = WatchLoopLimits()
    /// The range of the members' memory limits; nil for no limit.
    var memoryLimits: ClosedRange<UInt64>?
    /// The maximum time for which every second client leaves a watch or list response unread.
    var unreadMicroseconds: UInt64 = 0
    /// SQLite's cache for the writer, beyond which it spills changed pages.
    var writerCacheBytes = 16 << 20
    /// How many bytes of large responses an event loop may keep encoded; rows beyond that are read again when sent.
    var partsEncodedBytesMax = RouterLimits().partsEncodedBytesMax
    /// A multiplier on an event loop's queued event bytes, so that the loop falls back to reading the history sooner.
    var eventWeight = 1
    /// The TTL in seconds above which a lease's remaining time is persisted, and the interval for doing so.
    var leaseCheckpointTTLMin = ReplicaLimits.leaseCheckpointTTLMin
    var leaseCheckpointMilliseconds = ReplicaLimits.leaseCheckpointMilliseconds
    /// Whether each machine's first process emulates the first release; requires a `SIMULATION` build.
    var isUpgraded = false
    /// Whether the machines start with an in-place migration of an etcd cluster's data.
    var comesFromEtcd = false
    /// Whether the cluster is bootstrapped by request, members join automatically, and the cluster is scaled.
    var hasAutomaticMembership = false
    /// The maximum delay before a thread processes new input.
    var turnMicroseconds: UInt64 = 50
    var checkpointPollMicroseconds: UInt64 = .seconds(1)
    var checkpointOverlayBytes = 256 << 10
    var pollsPerCheckpoint = 20
    var checkpointPagesPerStep: UInt64 = 64
    /// The minimum number of database pages whose checksums are verified per checkpoint poll.
    var scrubbedPages = 4
    /// The maximum bytes of entries in one append message.
    var appendBytesMax = 1 << 20
    var logRetentionBytes = 256 << 10
    /// The initial storage quota, and the value to which operators finally raise it; nil for no quota.
    var quotaBytes: Int64?
    var raisedQuotaBytes: Int64?
    /// Nil unless an operator changes quota rules.
    var quotaRules: QuotaRuleSetup?
    /// The retention period of automatic compaction; nil disables it.
    var historyMilliseconds: Int64?
    /// The maximum clock drift in either direction.
    var clockDriftPerMillion: UInt64 = 0
    var network = NetworkSettings()
    var disk = DiskFaults()
    /// Whether every sync takes exactly the configured time.
    var hasConstantSyncTime = false
    /// See `ReplicaSettings.fastFailover`.
    var fastFailover = true
    /// The leader priorities by machine; further machines have the default.
    var priorities: [Int32] = []
    /// Replaces `ReplicaSettings.preferenceMilliseconds`.
    var preferenceMilliseconds: UInt64?
    /// Nil unless spares replace voters.
    var voterReplacementMilliseconds: UInt64?
    /// By machine; empty if the members name none.
    var failureDomains: [String] = []
    var makeDetector: (@Sendable (Raft.Configuration) -> any FailureDetector)?
    /// The switch that turns off the failure detectors' random verdicts; nil if they are not randomized.
    var randomDetectors: RandomDetector.Switch?
    /// Whether the run fails if a member that keeps running returns Unavailable during the fault phase.
    var requiresResponses = false
    /// The range of the sync and read latency under the `slowdisk` fault.
    var slowSync = Scenario().slow
    var rules: [FaultRule] = []
    /// Whether the run ends by corrupting pages on every machine, skipping the liveness and convergence phases.
    var endsWithUnrepairableCorruption = false
    /// The enabled buggify points, and the probability that one fires when reached.
    var buggifyPoints: [BuggifyPoint] = []
    var buggifyPerMillion: UInt64 = 0
    var workloads: [Workload] = []
    var safetyMicroseconds: UInt64 = .seconds(20)
    /// How long a healed cluster may take to serve and to converge.
    var livenessMicroseconds: UInt64 = .seconds(60)

    /// Whether syncs take longer than an election timeout; such disks stay slow during the liveness phase.
    var hasSlowDisks: Bool { disk.syncMicroseconds > .milliseconds(electionMilliseconds) }

    /// Returns a machine's memory budget, rounded to whole MiB because members announce it in that unit.
    func memoryBudget(at machine: Int) -> MemoryBudget {
        var random = RandomStream(seed: seed, .swarm, number: 100 + UInt64(machine))
        return MemoryBudget(
            limitBytes: memoryLimits.map { max(2, Int(random.within($0) >> 20)) << 20 })
    }

    /// Returns a key of the `kv` and `watch` workloads; with quota rules, the keys are in nested directories.
    func key(_ number: Int) -> [UInt8] {
        let prefixes = quotaRules == nil ? ["k"] : QuotaOperator.directories
        return Array("\(prefixes[number % prefixes.count])\(number)".utf8)
    }

    init(seed: UInt64) {
        self.seed = seed
    }
}
