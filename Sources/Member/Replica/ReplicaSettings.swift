// ReplicaSettings.swift: the configuration of a replica.
// Belongs here: settings and their defaults. Never here: flags (Settings), bounds (ReplicaLimits.swift).

package import Etcd
internal import Raft
package import Storage

package struct ReplicaSettings: Sendable {
    var identity: Identity
    package var executor: ExecutorSettings
    package var electionTimeoutMilliseconds: UInt64
    package var heartbeatMilliseconds: UInt64
    /// Whether lost contact is detected after as few as 2.5 heartbeat intervals, instead of after the election timeout.
    ///
    /// It applies both to followers that replace their leader and to a leader that steps down for lack of a quorum.
    package var fastFailover = true
    /// Replaces `failoverMillisecondsMin` as the lower bound of the fast failover threshold, unless it is 0.
    package var failoverTimeoutMilliseconds: UInt64 = 0
    package var isFailoverAdaptive = true
    /// A leader gives way to a member with a higher priority, once that has been healthy for `preferenceMilliseconds`.
    package var leaderPriority: Int32 = 0
    /// How long a member must be healthy before it is given the leadership, or another member's vote.
    ///
    /// It is longer than a member takes to notice a dead connection to another.
    var preferenceMilliseconds: UInt64 = 10_000
    /// How long an isolated request waits for the fastest followers before the others get it; 0 sends it to all.
    package var quorumFirstMilliseconds: UInt64 = 4
    /// Creates a replacement failure detector; only the simulator and the lab set it.
    var makeDetector: (@Sendable (Raft.Configuration) -> any FailureDetector)?
    /// Reads the clocks that timestamp revisions and cleanups, but decide nothing in Raft; nil timestamps no revision.
    package var readClocks: (@Sendable () -> ClockReading)?
    /// Whether this member stores its configured peer URLs at startup, if it is the only member.
    package var correctsPeerURLs = false
    package var autoCompaction: AutoCompaction
    package var compactionBatchLimit: Int
    package var compactionSleepMilliseconds: UInt64
    /// The time between cleanups of stale bases, each of which rewrites the updated values in full.
    package var cleanupIntervalSeconds: Int64 = 86_400
    var leaseCheckpointTTLMin: Int64
    var leaseCheckpointMilliseconds: UInt64
    package var loopCount: Int
    /// Bytes of changed pages in memory, counting all versions, at which no batch starts and no entry is accepted.
    var overlayBytesMax: Int
    /// The memory budget of caches and buffers; set by `constrain(to:)`.
    package internal(set) var memory = MemoryBudget()
    /// Bytes of entries in one message to a member.
    var appendBytesMax: Int
    /// The size of the log above which a member without entries gets a snapshot, which it writes once, not twice.
    ///
    /// Below it, the restart that installs a snapshot would take longer than it saves.
    var replayedBytesMax = 8 << 20
    /// A further limit on the size of each part of a split batch; only the simulator and tests set it.
    var partBytesMax = Int.max
    /// How long requests that wait for a leader are kept (Rules.md G8).
    package var requestTimeoutMilliseconds: UInt64
    /// Seeds election jitter and lease ids; differs between starts.
    package var seed: UInt64
    /// The incarnation for a cluster that this member bootstraps (`MetaTable.Name.incarnation`).
    ///
    /// It must be unguessable, because members present it as proof that they have the cluster's data.
    package var incarnation: UInt64
    /// The row that this member registers in the cluster's member table at startup (Rules.md K9).
    package var member: MemberRow
    /// Whether this is an initial member without data, which must not vote until its peers confirm the bootstrap.
    package var isUnconfirmedInitialMember: Bool
    /// Whether caught-up learners are promoted automatically (`--martlet-auto-promote`).
    package var promotesLearners: Bool
    /// Whether the leader promotes learners as needed and removes surplus members (`--martlet-members`).
    package var hasAutomaticMembership = false
    package var voting = VotingPolicy.fixed
    /// False only in tests that imitate 0.11.0, whose leaders neither begin nor finish a joint change.
    var swapsJointly = true
    /// How long a voter may be unfit before a spare takes its vote; 0 keeps the votes where they are.
    package var voterReplacementMilliseconds: UInt64 = 60_000
    /// Empty if the member has none.
    package var failureDomain = ""
    /// Whether a member without a leader turns clients away even without evidence that another serves.
    package var closesWhenIsolated = false
    /// Whether a member that cannot serve leaves its clients to one that can.
    package var closesWhenSick = true
    /// The members of a new cluster; the first leader persists them.
    package var initialMembers: [MemberRow]
    /// The source in the member's flags, of which a new cluster becomes a standby; empty for none.
    package var standbySource = "" {
        didSet { executor.hasSource = !standbySource.isEmpty }
    }
    /// The cluster setting with which a new cluster becomes a standby instead.
    package var initialSource: SourceConfig?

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
        /// Whether this member, as leader, behaves like release 0.3.0: no `revision_time` table and no receipts.
        var isFirstRelease = false
    #endif

    /// Raft's tick interval, finer than the heartbeat interval so that randomized timeouts differ.
    var tickMilliseconds: UInt64 { max(1, heartbeatMilliseconds / UInt64(Self.ticksPerHeartbeat)) }
    static let ticksPerHeartbeat = 4

    /// How long a follower may leave committed entries unsaved; the leader probes after a whole heartbeat interval.
    var delayedSaveMilliseconds: UInt64 { min(heartbeatMilliseconds / 2, 50) }

    /// The default lower bound of the fast failover threshold, however short the heartbeat interval is.
    static let failoverMillisecondsMin = 250

    /// If a tick is overdue by more than this, the process is assumed to have paused, and the missed ticks are dropped.
    var lateMilliseconds: UInt64 {
        fastFailover ? 2 * tickMilliseconds : electionTimeoutMilliseconds / 2
    }
}
