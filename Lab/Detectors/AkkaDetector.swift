// AkkaDetector.swift: Akka's phi accrual failure detector, as a Raft election timeout.
// Belongs here: the algorithm. Never here: its name in experiments (DetectorChoice.swift).
// Source: akka/akka at 9892c5e415, PhiAccrualFailureDetector.scala and akka-cluster's reference.conf. Its defaults are
// for one heartbeat per second, and are scaled to the experiment's interval.

import Glibc
import Raft

/// Times out when the heartbeat gap, less an acceptable pause, is improbable under a normal distribution.
struct AkkaDetector: FailureDetector {
    private let fixed: Timeouts
    private let deviations: Double
    private let pause: Double
    private var gaps = SampleWindow(capacity: 1000)

    /// - Parameter pause: the acceptable pause in ticks; nil for three heartbeat intervals.
    init(_ configuration: Configuration, threshold: Double? = nil, pause: Double? = nil) {
        fixed = Timeouts(configuration)
        // Akka approximates the normal distribution's tail with a logistic function.
        deviations = Accrual.deviations(forPhi: threshold ?? 8) {
            1 / (1 + exp(1.5976 * $0 + 0.070566 * $0 * $0 * $0))
        }
        self.pause = pause ?? Double(3 * fixed.heartbeat)
        for share in [0.75, 1.25] { gaps.add(share * Double(fixed.heartbeat)) }
    }

    private var timeout: Double {
        gaps.mean + pause + deviations * max(gaps.deviation, Double(fixed.heartbeat) / 10)
    }

    mutating func observe(_ event: DetectorEvent) {
        if case .leaderHeard(let ticks) = event, Double(ticks) < timeout { gaps.add(Double(ticks)) }
    }

    func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        Accrual.timeouts(timeout, while: situation, fixed)
    }
}
