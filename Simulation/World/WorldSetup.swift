// WorldSetup.swift: everything that is fixed about a world before it begins.
// Belongs here: plain settings. Never here: how a seed draws them (Faults/Swarm.swift).

import Raft

@testable import Member
@testable import Services

/// The settings of one run; times in microseconds unless the name says otherwise.
struct WorldSetup {
    let seed: UInt64
    var members = 3
    var segmentBytes = 256 << 10
    var cacheBytes = 1 << 20
    var electionMilliseconds: UInt64 = 1000
    var heartbeatMilliseconds: UInt64 = 100
    var preVote = true
    var loopCount = 1
    var compactionBatch = 1000
    /// Smaller values stay plain.
    var encodedBytesMin = 2048
    /// Bytes at which a batch is split into several entries.
    var partBytesMax = Int.max
    var progressMilliseconds: UInt64 = 1000
    /// A response of a watch that is larger comes in parts.
    var fragmentBytesMax = 1 << 20
    /// How often each byte that a client has not taken counts: what holds a server back is reached sooner.
    var bufferWeight = 1
    var watchLimits = WatchLoopLimits()
    /// The range of the members' memory limits; nil for no limit.
    var memoryLimits: ClosedRange<UInt64>?
    /// For how long every other client leaves a response of a watch or a list unread, at most.
    var unreadMicroseconds: UInt64 = 0
    /// SQLite's cache for the writer, beyond which it spills changed pages.
    var writerCacheBytes = 16 << 20
    /// What a loop holds of the answers in parts that it has read, until they are sent; the rest is read twice.
    var partsEncodedBytesMax = RouterLimits().partsEncodedBytesMax
    /// How often each byte of events that an event loop has not taken counts: with much of it the loop is passed
    /// over.
    var eventWeight = 1
    /// Leases longer than this have their remaining time written down, and how often.
    var leaseCheckpointTTLMin = ReplicaLimits.leaseCheckpointTTLMin
    var leaseCheckpointMilliseconds = ReplicaLimits.leaseCheckpointMilliseconds
    /// The first process of each machine is of the first release, where the build has that (`SIMULATION`).
    var isUpgraded = false
    /// The machines have an etcd cluster's data, and begin by taking it over.
    var comesFromEtcd = false
    /// The cluster is founded by order, members join by themselves, and their number changes.
    var hasAutomaticMembership = false
    /// The longest wait of a thread before it takes what came in.
    var turnMicroseconds: UInt64 = 50
    var checkpointPollMicroseconds: UInt64 = .seconds(1)
    var checkpointOverlayBytes = 256 << 10
    var pollsPerCheckpoint = 20
    var checkpointPagesPerStep: UInt64 = 64
    /// Pages of the database file that are compared with their checksums at each look.
    var scrubbedPages = 4
    /// Bytes of entries in one append message.
    var appendBytesMax = 1 << 20
    var logRetentionBytes = 256 << 10
    /// Bytes that may be in use, and what operators make of that in the end; nil for no bound.
    var quotaBytes: Int64?
    var raisedQuotaBytes: Int64?
    /// Leaders compact by themselves what is older; nil where they do not.
    var historyMilliseconds: Int64?
    /// Millionths by which clocks may be wrong, either way.
    var clockDriftPerMillion: UInt64 = 0
    var network = NetworkSettings()
    var disk = DiskFaults()
    /// Each sync takes the usual time, no more and no less.
    var hasConstantSyncTime = false
    /// As `ReplicaSettings` has it.
    var fastFailover = true
    var makeDetector: (@Sendable (Raft.Configuration) -> any FailureDetector)?
    /// Ends the random answers of the members' failure detectors; nil if they give none.
    var randomDetectors: RandomDetector.Switch?
    /// No member may fail a request unless its own process ends.
    var requiresResponses = false
    /// What the fault `slowdisk` makes of a sync.
    var slowSync = Scenario().slow
    var rules: [FaultRule] = []
    /// The run ends with pages that are bad on every machine, and without the promises of a healed cluster.
    var endsWithUnrepairableCorruption = false
    /// Points at which something unusual may happen, and how often it does, of a million visits.
    var buggifyPoints: [BuggifyPoint] = []
    var buggifyPerMillion: UInt64 = 0
    var workloads: [Workload] = []
    var safetyMicroseconds: UInt64 = .seconds(20)
    /// How long a healed cluster may take to serve and to converge.
    var livenessMicroseconds: UInt64 = .seconds(60)

    /// Whether each sync takes longer than an election timeout, also while a healed quorum has to serve.
    var hasSlowDisks: Bool { disk.syncMicroseconds > .milliseconds(electionMilliseconds) }

    /// The memory budget of the member at a place, in whole MiB as members announce it.
    func memoryBudget(at machine: Int) -> MemoryBudget {
        var random = RandomStream(seed: seed, .swarm, number: 100 + UInt64(machine))
        return MemoryBudget(
            limitBytes: memoryLimits.map { max(2, Int(random.within($0) >> 20)) << 20 })
    }

    init(seed: UInt64) {
        self.seed = seed
    }
}
