// FastFailoverDetector.swift: Martlet's default failure detector.
// Belongs here: its thresholds. Never here: probing the leader and polling the voters (RaftNode+Detection.swift).
// Source: Documentation/reference/FailureDetection.md.

/// Suspects a leader early, and waits longer after heartbeat gaps that turned out to be harmless.
public struct FastFailoverDetector: FailureDetector {
    private let fixed: Timeouts
    private let detectionTicksMin: Int
    private var gaps: HeartbeatGapHistory

    /// Makes a detector whose detection timeout never exceeds the configuration's election timeout.
    ///
    /// - Parameters:
    ///   - configuration: gives the election timeout, its jitter and the heartbeat interval.
    ///   - detectionTicks: the minimum detection timeout.
    ///   - memoryTicks: a gap counts for one to two of these periods; the default is a minute of 25 ms ticks.
    public init(_ configuration: Configuration, detectionTicks: Int, memoryTicks: Int = 2_400) {
        fixed = Timeouts(configuration)
        detectionTicksMin = detectionTicks
        gaps = HeartbeatGapHistory(periodTicks: memoryTicks)
    }

    /// Records completed heartbeat gaps and expires old ones.
    public mutating func observe(_ event: DetectorEvent) {
        switch event {
        case .ticksPassed(let ticks): gaps.advance(ticks: ticks)
        case .leaderHeard(let ticks): gaps.record(ticks, usual: ticks)
        case .quorumHeard(let ticks, let age): gaps.record(ticks, usual: age)
        // The round trip may exceed the timeout, so give the next leader more time.
        case .quorumNeverHeard(let ticks): gaps.record(ticks, usual: gaps.usual)
        case .roundTrip, .leaderChanged: break
        }
    }

    /// The configured timeouts plus a detection timeout; the election timeout is shorter while there is no leader.
    public func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        var timeouts = fixed
        // Add half a heartbeat interval for an idle leader: on average it fails that long after its last message.
        timeouts.detection = threshold(adding: min(gaps.usual, fixed.heartbeat) / 2)
        if situation == .leaderless {
            timeouts.election = threshold(adding: 0)
            timeouts.jitter = timeouts.election
        }
        return timeouts
    }

    private func threshold(adding expected: Int) -> Int {
        min(max(detectionTicksMin + expected, gaps.longest * 3 / 2), fixed.election)
    }
}
