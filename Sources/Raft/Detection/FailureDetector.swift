// FailureDetector.swift: the plug-in that decides when a leader is considered failed.
// Belongs here: the protocol, its events and its timeouts. Never here: detection rules, or handling timeouts.
// Source: Docs.docc/Raft.md, "Failure detectors".

/// Decides a node's timeouts from what the node observes.
///
/// A detector affects only the timing of elections, heartbeats and stepping down. No vote, commit or read relies on it
/// for safety, so a bad detector can make a cluster unavailable, but not inconsistent. Implement it as a value without
/// clocks or global randomness, so that a node stays deterministic.
public protocol FailureDetector: Sendable {
    /// Updates the detector with an event.
    mutating func observe(_ event: DetectorEvent)

    /// The timeouts that apply until the next event; the node asks for each situation after every event.
    func timeouts(while situation: Timeouts.Situation) -> Timeouts
}

/// An event that a node reports to its failure detector.
public enum DetectorEvent: Equatable, Sendable {
    /// The given number of ticks have passed.
    case ticksPassed(Int)
    /// A follower got a heartbeat or entries from its leader, this long after the previous ones.
    case leaderHeard(afterTicks: Int)
    /// A leader's latest contact with a quorum was `ticksAgo` ticks ago, and `afterTicks` after the previous contact.
    case quorumHeard(afterTicks: Int, ticksAgo: Int)
    /// A leader steps down after this long without ever having heard from a quorum.
    case quorumNeverHeard(ticks: Int)
    /// A round-trip time between a leader and a follower, from `RaftNode.noteRoundTrip`; nil if the probe was lost.
    case roundTrip(to: MemberID, ticks: Double?)
    /// The node has a new leader, or no longer knows one.
    case leaderChanged
}

/// The timeouts that a failure detector returns, in ticks.
///
/// The node clamps each value to 1...`ticksMax` (`jitter` to 0...`ticksMax`).
public struct Timeouts: Equatable, Sendable {
    /// The node's leadership state, which selects the timeouts.
    public enum Situation: Sendable {
        /// The node follows a leader.
        case following
        /// The node knows no leader, and may be campaigning.
        case leaderless
        /// The node is the leader.
        case leading
    }

    /// The maximum of every value.
    public static let ticksMax = 1 << 24

    /// The time without a message after which a follower suspects its leader, and a leader its quorum; nil for never.
    ///
    /// A follower probes its leader after half this time, and campaigns once a quorum shares its suspicion. A leader
    /// steps down. The value is ignored without `preVote` and `checkQuorum`.
    public var detection: Int?

    /// The time without a message from the leader before a member campaigns or votes; `detection` can shorten it.
    ///
    /// With `checkQuorum`, a leader steps down if it hears from no quorum in a period of this length.
    public var election: Int

    /// The range of the random time that is added before a campaign.
    public var jitter: Int

    /// The time from a leader's last heartbeat to its next.
    public var heartbeat: Int

    /// Creates timeouts from values in ticks.
    public init(detection: Int? = nil, election: Int, jitter: Int, heartbeat: Int) {
        self.detection = detection
        self.election = election
        self.jitter = jitter
        self.heartbeat = heartbeat
    }

    /// The fixed timeouts of a configuration, without a detection timeout.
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
            detection: detection.map { bounded($0) }, election: bounded(election),
            jitter: bounded(jitter, from: 0), heartbeat: bounded(heartbeat))
    }

    /// The number of heartbeats per response that a leader requests from each follower, when nothing is pending.
    ///
    /// A follower then responds three times per election timeout, or to every second heartbeat if `detection` is set.
    var heartbeatsPerResponse: Int { detection == nil ? max(1, election / (3 * heartbeat)) : 2 }
}
