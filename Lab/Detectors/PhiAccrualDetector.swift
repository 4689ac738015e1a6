// PhiAccrualDetector.swift: the phi accrual failure detector, as a Raft election timeout.
// Belongs here: the algorithm. Never here: its name in experiments (DetectorChoice.swift).
// Source: Hayashibara, Défago, Yared and Katayama, "The φ Accrual Failure Detector" (SRDS 2004).

import Glibc
import Raft

/// Times out when the current heartbeat gap becomes improbable under a normal distribution fitted to recent gaps.
struct PhiAccrualDetector: FailureDetector {
    private let fixed: Timeouts
    private let deviations: Double
    private var gaps = SampleWindow(capacity: 1000)

    private static let samplesMin = 10
    /// A floor on the standard deviation; gaps are rounded to ticks, so equal gaps do not prove zero variance.
    private static let deviationMin = 1.0

    init(_ configuration: Configuration, threshold: Double) {
        fixed = Timeouts(configuration)
        deviations = Accrual.deviations(forPhi: threshold) { erfc($0 / 2.0.squareRoot()) / 2 }
    }

    mutating func observe(_ event: DetectorEvent) {
        if case .leaderHeard(let ticks) = event { gaps.add(Double(ticks)) }
    }

    func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        guard gaps.count >= Self.samplesMin else { return fixed }
        let timeout = gaps.mean + deviations * max(gaps.deviation, Self.deviationMin)
        return Accrual.timeouts(timeout, while: situation, fixed)
    }
}
