// DetectorHost.swift: holds a node's failure detector and caches its timeouts.
// Belongs here: querying the detector after each event. Never here: detection rules, or handling timeouts.
// Why: `RaftNode` compares timeouts between steps, so they must be within bounds and change only on an event.

/// A failure detector behind sanitized, cached timeouts.
struct DetectorHost: Sendable {
    private(set) var detector: any FailureDetector
    private let allowsDetection: Bool
    private(set) var following: Timeouts
    private(set) var leaderless: Timeouts
    private(set) var leading: Timeouts

    init(_ configuration: Configuration) {
        if let custom = configuration.failureDetector {
            detector = custom
        } else if let ticks = configuration.detectionTicks {
            detector = FastFailoverDetector(configuration, detectionTicks: ticks)
        } else {
            detector = FixedTimeoutDetector(configuration)
        }
        allowsDetection = configuration.preVote && configuration.checkQuorum
        let fixed = Timeouts(configuration)
        following = fixed
        leaderless = fixed
        leading = fixed
        refresh()
    }

    mutating func observe(_ event: DetectorEvent) {
        detector.observe(event)
        refresh()
    }

    private mutating func refresh() {
        following = clampedTimeouts(.following)
        leaderless = clampedTimeouts(.leaderless)
        leading = clampedTimeouts(.leading)
    }

    private func clampedTimeouts(_ situation: Timeouts.Situation) -> Timeouts {
        var timeouts = detector.timeouts(while: situation).clamped
        if !allowsDetection { timeouts.detection = nil }
        return timeouts
    }
}
