// Accrual.swift: what the phi accrual detectors share.
// Belongs here: turning a threshold on phi into a timeout. Never here: their distributions.

import Glibc
import Raft

enum Accrual {
    /// Returns the number of standard deviations above the mean at which a gap reaches `phi`.
    ///
    /// - Parameter tail: the probability of a gap that is longer by that many deviations; phi is `-log10` of it.
    static func deviations(forPhi phi: Double, tail: (Double) -> Double) -> Double {
        var low = 0.0
        var high = 30.0
        for _ in 0..<50 {
            let middle = (low + high) / 2
            if -log10(tail(middle)) < phi { low = middle } else { high = middle }
        }
        return high
    }

    /// Adds a jitter of half a timeout, which elections need and the original detectors lack.
    static func timeouts(_ timeout: Double, while situation: Timeouts.Situation, _ fixed: Timeouts)
        -> Timeouts
    {
        guard situation != .leading else { return fixed }
        let ticks = Int(timeout.rounded(.up))
        return Timeouts(election: ticks, jitter: ticks / 2, heartbeat: fixed.heartbeat)
    }
}
