// FixedTimeoutDetector.swift: the failure detector of the Raft paper and of etcd.
// Belongs here: fixed timeouts. Never here: handling a timeout (RaftNode+Election.swift).

/// Waits for a randomized election timeout, whatever it observes.
public struct FixedTimeoutDetector: FailureDetector {
    private let fixed: Timeouts

    /// Takes the election timeout, its jitter and the heartbeat interval from a configuration.
    public init(_ configuration: Configuration) { fixed = Timeouts(configuration) }

    /// Ignores the event.
    public mutating func observe(_ event: DetectorEvent) {}

    /// The configured timeouts.
    public func timeouts(while situation: Timeouts.Situation) -> Timeouts { fixed }
}
