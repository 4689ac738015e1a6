// QuorumDetector.swift: fast failover with a fixed detection timeout, for links that lose packets.
// Belongs here: its timeouts. Never here: probing the leader and polling the voters (RaftNode+Detection.swift).
// Source: Documentation/reference/Benchmarks.md, "Comparison of failure detectors".

/// Replaces a leader as soon as a quorum has missed it for a fixed time.
///
/// A gap on one link cannot cause an election, so this detector does not adapt to gaps. A leader waits a whole election
/// timeout before it steps down, because lost responses also lengthen the gaps that it sees.
public struct QuorumDetector: FailureDetector {
    private let fixed: Timeouts
    private let detectionTicks: Int

    /// Shortens the configuration's heartbeat interval if `detectionTicks` is less than 2.5 of them.
    public init(_ configuration: Configuration, detectionTicks: Int) {
        var timeouts = Timeouts(configuration)
        self.detectionTicks = min(detectionTicks, timeouts.election)
        timeouts.heartbeat = min(timeouts.heartbeat, self.detectionTicks * 2 / 5)
        fixed = timeouts
    }

    /// Ignores the event.
    public mutating func observe(_ event: DetectorEvent) {}

    /// The configured timeouts plus a detection timeout; the election timeout is shorter while there is no leader.
    public func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        var timeouts = fixed
        timeouts.detection = situation == .leading ? fixed.election : detectionTicks
        if situation == .leaderless {
            timeouts.election = detectionTicks
            timeouts.jitter = detectionTicks
        }
        return timeouts
    }
}
