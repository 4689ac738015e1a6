// PhiAccrualDetector.swift: the phi accrual failure detector, as a Raft election timeout.
// Belongs here: the algorithm. Never here: its name in experiments (DetectorChoice.swift).
// Source: Hayashibara, Défago, Yared and Katayama, "The φ Accrual Failure Detector" (SRDS 2004).

import Glibc
import Raft

/// Times out when the current heartbeat gap becomes improbable under a normal distribution fitted to recent gaps.
///
/// The paper's phi is `-log10` of the probability of a longer gap. A threshold on phi therefore equals a timeout of the
/// mean gap plus a fixed number of standard deviations. The jitter of half a timeout is our addition, because the paper
/// has no elections.
struct PhiAccrualDetector: FailureDetector {
    private let fixed: Timeouts
    private let deviations: Double
    private var gaps = SampleWindow(capacity: 1000)

    private static let samplesMin = 10
    /// A floor on the standard deviation; gaps are rounded to ticks, so equal gaps do not prove zero variance.
    private static let deviationMin = 1.0

    init(_ configuration: Configuration, threshold: Double) {
        fixed = Timeouts(configuration)
        deviations = Self.deviations(forPhi: threshold)
    }

    /// Returns the number of standard deviations above the mean at which a gap reaches `phi`.
    static func deviations(forPhi phi: Double) -> Double {
        var (low, high) = (0.0, 30.0)
        for _ in 0..<50 {
            let middle = (low + high) / 2
            let probability = erfc(middle / 2.0.squareRoot()) / 2
            if -log10(probability) < phi { low = middle } else { high = middle }
        }
        return high
    }

    mutating func observe(_ event: DetectorEvent) {
        if case .leaderHeard(let ticks) = event { gaps.add(Double(ticks)) }
    }

    func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        guard situation != .leading, gaps.count >= Self.samplesMin else { return fixed }
        let timeout = gaps.mean + deviations * max(gaps.deviation, Self.deviationMin)
        let ticks = Int(timeout.rounded(.up))
        return Timeouts(election: ticks, jitter: ticks / 2, heartbeat: fixed.heartbeat)
    }
}
