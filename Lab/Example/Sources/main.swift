// main.swift: an example of a failure detector in a package of its own.
// Belongs here: your detector. Elsewhere: Documentation/internals/Lab.md explains how to run it.

import Lab
import Raft

#if canImport(SimulationCommand)
    import SimulationCommand
#endif

/// Suspects the leader after a multiple of the moving average of its heartbeat gaps.
struct AverageGapDetector: FailureDetector {
    let fixed: Timeouts
    let factor: Double
    var averageGap: Double

    init(_ setup: DetectorSetup) {
        fixed = Timeouts(setup.configuration)
        factor = setup.parameter ?? 3
        averageGap = Double(fixed.heartbeat)
    }

    mutating func observe(_ event: DetectorEvent) {
        guard case .leaderHeard(let ticks) = event else { return }
        averageGap += (Double(max(ticks, fixed.heartbeat)) - averageGap) / 8
    }

    func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        var timeouts = fixed
        timeouts.detection = Int(min(max(factor * averageGap, 1), Double(fixed.election)))
        return timeouts
    }
}

#if canImport(SimulationCommand)
    SimulationProgram.runLab(detectors: ["average": { AverageGapDetector($0) }])
#else
    FailoverLab.run(detectors: ["average": { AverageGapDetector($0) }])
#endif
