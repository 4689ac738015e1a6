// Configuration.swift: the settings of a node and its initial state.
// Belongs here: settings and the restored state. Never here: bounds (Limits.swift).
// Source: Raft paper §9.3 (timing); thesis §6.4.1, §9.6 (check-quorum, pre-vote).

/// The settings of a node, which are fixed for its lifetime.
public struct Configuration: Sendable {
    /// The ID of this member.
    public var id: MemberID

    /// Seeds all random choices of the node; must differ between members, and ideally between restarts.
    public var seed: UInt64

    /// The ticks without a leader before a member campaigns, not counting jitter; `detectionTicks` can shorten this.
    public var electionTimeoutTicks = 10

    /// The number of possible randomized timeouts, counting up from `electionTimeoutTicks`.
    public var electionJitterTicks = 10

    /// The time between two heartbeats of a leader, in ticks.
    public var heartbeatTicks = 1

    /// Whether a member checks that it could win an election before it increments its term (pre-vote).
    public var preVote = true

    /// Whether a leader that hears from no quorum steps down, and members with a live leader ignore vote requests.
    public var checkQuorum = true

    /// The ticks without a message after which a follower suspects its leader, or a leader its quorum.
    ///
    /// A quorum that suspects its leader replaces it, and a leader that suspects its quorum steps down. Nil leaves both
    /// to the election timeout. Requires `preVote` and `checkQuorum`.
    public var detectionTicks: Int?

    /// A custom detector that overrides the timeouts above; nil for the built-in detector that they select.
    ///
    /// `electionTimeoutTicks` then still bounds a leadership transfer, and `electionJitterTicks` is the number of steps
    /// into which the detector's jitter is divided.
    public var failureDetector: (any FailureDetector)?

    /// Whether a sole voter campaigns at the first tick instead of waiting for the election timeout.
    public var soleVoterCampaignsAtFirstTick = true

    /// Limits on memory use and message sizes.
    public var limits = Limits()

    /// Checks the whole log after every step; for tests and simulation only.
    package var checksWholeLog = false

    /// Creates a configuration with default settings.
    public init(id: MemberID, seed: UInt64) {
        self.id = id
        self.seed = seed
    }

    /// Traps if the settings contradict each other.
    func check() {
        precondition(heartbeatTicks > 0, "heartbeat every \(heartbeatTicks) ticks")
        precondition(
            electionTimeoutTicks > heartbeatTicks,
            "timeout \(electionTimeoutTicks) ticks, heartbeat \(heartbeatTicks)")
        if let detectionTicks {
            precondition(
                detectionTicks > 2 * heartbeatTicks && detectionTicks <= electionTimeoutTicks,
                "detection after \(detectionTicks) ticks, heartbeat \(heartbeatTicks), timeout \(electionTimeoutTicks)"
            )
            precondition(preVote && checkQuorum, "detection without pre-vote or check-quorum")
        }
        precondition(electionJitterTicks > 0, "\(electionJitterTicks) timeouts to draw from")
        precondition(limits.inflightAppendsMax > 0, "\(limits.inflightAppendsMax) in flight")
        precondition(limits.inflightBytesMax > 0, "\(limits.inflightBytesMax) bytes in flight")
    }
}

/// The initial state of a node: read from disk, or empty for a new member.
public struct Restored: Sendable {
    /// Term, vote and commit as last saved.
    public var hardState = HardState()

    /// The index of the last entry that was compacted out of the log on disk; zero if none was.
    public var compactedThrough = LogIndex.zero

    /// The entry just before `entries`, at or after `compactedThrough`, at or before `applied`.
    public var base = EntryID.zero

    /// A contiguous suffix of the log on disk that includes at least all unapplied entries.
    public var entries: [Entry] = []

    /// The index of the last entry that the state machine has applied.
    public var applied = LogIndex.zero

    /// The configuration as of `applied`; later changes in `entries` take effect immediately.
    ///
    /// Empty on a joining member, which learns it from the leader. All initial members start with the same one.
    public var membership: Membership

    /// Creates the state of a new member; set the other fields to restore an existing member.
    public init(membership: Membership) { self.membership = membership }

    /// Creates the state of a new member in a cluster without learners.
    public init(voters: [MemberID]) { self.init(membership: Membership(voters: voters)) }
}
