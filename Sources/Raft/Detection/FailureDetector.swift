// FailureDetector.swift: the plug-in that decides when a leader is considered gone.
// Belongs here: the protocol and what goes in and out. Never here: a rule, or what the core does on a timeout.
// Source: Docs.docc/Raft.md, "Failure detectors".

/// Decides a node's timeouts from what the node observes.
///
/// It decides only when elections start and when heartbeats are sent. No vote, commit or read depends on it, so a bad
/// detector can make a cluster unavailable, but not inconsistent. Implement it as a value without clocks or global
/// randomness, so that a node stays deterministic.
public protocol FailureDetector: Sendable {
    /// Takes in what the node has observed.
    mutating func observe(_ event: DetectorEvent)

    /// The timeouts that apply until the next event; the node asks for each situation after every event.
    func timeouts(while situation: Timeouts.Situation) -> Timeouts
}

/// What a node tells its failure detector.
public enum DetectorEvent: Equatable, Sendable {
    /// Time has passed.
    case ticksPassed(Int)
    /// A follower got a heartbeat or entries from its leader, this long after the previous ones.
    case leaderHeard(afterTicks: Int)
    /// A leader has heard from a quorum, this long after the previous time; it looks at every tick that is due.
    case quorumHeard(afterTicks: Int, ticksAgo: Int)
    /// A leader steps down after this long without ever having heard from a quorum.
    case quorumNeverHeard(ticks: Int)
    /// A round-trip time between a leader and a follower, from `RaftNode.noteRoundTrip`; nil if the probe was lost.
    case roundTrip(to: MemberID, ticks: Double?)
    /// Another member leads, or none.
    case leaderChanged
}

/// What a failure detector asks for, in ticks.
///
/// The node treats a value below 1 (for `jitter`, below 0) or above `ticksMax` as that bound.
public struct Timeouts: Equatable, Sendable {
    /// What a node knows about leadership when it asks.
    public enum Situation: Sendable {
        /// It follows a leader.
        case following
        /// It knows no leader, and may be campaigning.
        case leaderless
        /// It leads.
        case leading
    }

    /// The maximum of every value.
    public static let ticksMax = 1 << 24

    /// The time without a message after which a follower suspects its leader, and a leader its quorum; nil for never.
    ///
    /// A follower probes its leader after half of it, and campaigns once a quorum shares its suspicion. A leader steps
    /// down. It is ignored without `preVote` and `checkQuorum`.
    public var suspicion: Int?

    /// The minimum time without a leader's message before a member campaigns, and supports others that do.
    ///
    /// With `checkQuorum`, a leader steps down if it hears from no quorum in a period of this length.
    public var election: Int

    /// The range of the random time that is added before a campaign.
    public var jitter: Int

    /// The time from a leader's last heartbeat to its next.
    public var heartbeat: Int

    /// Makes timeouts.
    public init(suspicion: Int? = nil, election: Int, jitter: Int, heartbeat: Int) {
        self.suspicion = suspicion
        self.election = election
        self.jitter = jitter
        self.heartbeat = heartbeat
    }

    /// The fixed timeouts of a configuration, without suspicion.
    public init(_ configuration: Configuration) {
        self.init(
            election: configuration.electionTimeoutTicks,
            jitter: configuration.electionJitterTicks, heartbeat: configuration.heartbeatTicks)
    }

    var clamped: Timeouts {
        func bounded(_ ticks: Int, from minimum: Int = 1) -> Int {
            min(max(ticks, minimum), Self.ticksMax)
        }
        return Timeouts(
            suspicion: suspicion.map { bounded($0) }, election: bounded(election),
            jitter: bounded(jitter, from: 0), heartbeat: bounded(heartbeat))
    }

    /// Every which heartbeat a member is to answer if nothing else depends on it.
    ///
    /// That is three times in an election timeout, or every other one if a leader has to notice a failure sooner.
    var heartbeatsPerResponse: Int { suspicion == nil ? max(1, election / (3 * heartbeat)) : 2 }
}
