// ReplicaSettings.swift: what a replica is started with.
// Belongs here: settings and their defaults. Never here: flags (Settings), bounds (ReplicaLimits.swift).

internal import Raft
package import Storage

/// Settings of the replica.
package struct ReplicaSettings: Sendable {
    var identity: Identity
    package var executor: ExecutorSettings
    package var electionTimeoutMilliseconds: UInt64
    package var heartbeatMilliseconds: UInt64
    /// Whether members replace a leader that all of them miss for two and a half heartbeats, and a leader that misses
    /// its quorum for so long resigns; else both wait for the election timeout.
    package var fastFailover = true
    /// Another threshold for that; 0 for none.
    package var failoverTimeoutMilliseconds: UInt64 = 0
    /// Makes a failure detector that replaces those rules; only the simulator and the lab set it.
    var makeDetector: (@Sendable (Raft.Configuration) -> any FailureDetector)?
    /// Reads the clocks with which revisions are labeled and nothing is decided; nil records no times.
    package var readClocks: (@Sendable () -> ClockReading)?
    package var autoCompaction: AutoCompaction
    package var compactionBatchLimit: Int
    package var compactionSleepMilliseconds: UInt64
    var leaseCheckpointTTLMin: Int64
    var leaseCheckpointMilliseconds: UInt64
    package var loopCount: Int
    /// Bytes of page versions in memory at which no batch is begun and no entry is accepted.
    var overlayBytesMax: Int
    /// What caches and buffers may take; set by `keep(to:)`.
    package internal(set) var memory = MemoryBudget()
    /// Bytes of entries in one message to a member.
    var appendBytesMax: Int
    /// Bytes at which a batch is split, if that is less than half of what the log takes; lower in the simulator only.
    var partBytesMax = Int.max
    /// How long requests that wait for a leader are kept (G8).
    package var requestTimeoutMilliseconds: UInt64
    /// Seeds election jitter and lease ids; differs between starts.
    package var seed: UInt64
    /// What a cluster that begins with this member is told from others by (`MetaTable.Name.incarnation`).
    ///
    /// No other number may lead to it: members prove with it that they have the cluster's data.
    package var incarnation: UInt64
    /// This member, as it is published at the start (K9).
    package var member: MemberRow
    /// A founder without data, which must not vote before it knows that the others found the cluster too.
    package var isUnconfirmedInitialMember: Bool
    /// `--martlet-auto-promote`.
    package var promotesLearners: Bool
    /// Whether the leader lets learners vote where that helps, and removes those that are too many: the members were
    /// started with `--martlet-members`.
    package var hasAutomaticMembership = false
    /// All members of a cluster that begins; the first leader writes them down.
    package var initialMembers: [MemberRow]

    package init(
        identity: Identity, executor: ExecutorSettings = ExecutorSettings(),
        electionTimeoutMilliseconds: UInt64 = 1000, heartbeatMilliseconds: UInt64 = 100,
        autoCompaction: AutoCompaction = AutoCompaction.off, compactionBatchLimit: Int = 1000,
        compactionSleepMilliseconds: UInt64 = 10,
        leaseCheckpointTTLMin: Int64 = ReplicaLimits.leaseCheckpointTTLMin,
        leaseCheckpointMilliseconds: UInt64 = ReplicaLimits.leaseCheckpointMilliseconds,
        loopCount: Int = 1, overlayBytesMax: Int = MemoryBudget().versionBytes,
        appendBytesMax: Int = Raft.Limits().appendBytesMax,
        requestTimeoutMilliseconds: UInt64 = 7000, seed: UInt64 = 0, incarnation: UInt64 = 0,
        member: MemberRow, isUnconfirmedInitialMember: Bool = false, promotesLearners: Bool = false,
        initialMembers: [MemberRow] = []
    ) {
        self.identity = identity
        self.executor = executor
        self.electionTimeoutMilliseconds = electionTimeoutMilliseconds
        self.heartbeatMilliseconds = heartbeatMilliseconds
        self.autoCompaction = autoCompaction
        self.compactionBatchLimit = compactionBatchLimit
        self.compactionSleepMilliseconds = compactionSleepMilliseconds
        self.leaseCheckpointTTLMin = leaseCheckpointTTLMin
        self.leaseCheckpointMilliseconds = leaseCheckpointMilliseconds
        self.loopCount = loopCount
        self.overlayBytesMax = overlayBytesMax
        self.appendBytesMax = appendBytesMax
        self.requestTimeoutMilliseconds = requestTimeoutMilliseconds
        self.seed = seed
        self.incarnation = incarnation
        self.member = member
        self.isUnconfirmedInitialMember = isUnconfirmedInitialMember
        self.promotesLearners = promotesLearners
        self.initialMembers = initialMembers
    }
    #if SIMULATION
        /// Acts as the first release did when it leads (`Schema.actAsFirstRelease`).
        var isFirstRelease = false
    #endif

    /// The core's clock: finer than heartbeats, so that timeouts drawn at random differ.
    var tickMilliseconds: UInt64 { max(1, heartbeatMilliseconds / UInt64(Self.ticksPerHeartbeat)) }
    static let ticksPerHeartbeat = 4

    /// A silence that is shorter than this means nothing, however short heartbeats are.
    static let suspicionMillisecondsMin = 250

    /// How late a turn may begin for the time until then to count as one in which the others could be heard.
    var lateMilliseconds: UInt64 {
        fastFailover ? 2 * tickMilliseconds : electionTimeoutMilliseconds / 2
    }
}
