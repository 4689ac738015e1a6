// CassandraDetector.swift: Cassandra's phi accrual failure detector, as a Raft election timeout.
// Belongs here: the algorithm. Never here: its name in experiments (DetectorChoice.swift).
// Source: apache/cassandra, `interpret` and `ArrivalWindow` in gms/FailureDetector.java. The experiment's heartbeat
// interval stands for its gossip interval.

import Glibc
import Raft

/// Times out when the heartbeat gap is improbable under an exponential distribution with the mean of recent gaps.
struct CassandraDetector: FailureDetector {
    private let fixed: Timeouts
    /// The timeout as a multiple of the mean gap.
    private let factor: Double
    private var gaps = SampleWindow(capacity: 1000)

    init(_ configuration: Configuration, threshold: Double) {
        fixed = Timeouts(configuration)
        factor = threshold * log(10)
        gaps.add(Double(gapMax))
    }

    /// The initial estimate, and the longest gap that is recorded.
    private var gapMax: Int { 2 * fixed.heartbeat }

    mutating func observe(_ event: DetectorEvent) {
        if case .leaderHeard(let ticks) = event, ticks <= gapMax { gaps.add(Double(ticks)) }
    }

    func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        Accrual.timeouts(factor * gaps.mean, while: situation, fixed)
    }
}
