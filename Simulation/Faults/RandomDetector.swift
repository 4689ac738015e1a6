// RandomDetector.swift: a failure detector with random timeouts, to show that safety does not depend on timing.
// Belongs here: drawing the timeouts. Never here: which worlds use it (Swarm.swift).

import Synchronization

@testable import Raft

/// Draws new timeouts, including absurd ones, on random events until the world's faults are healed.
struct RandomDetector: FailureDetector {
    /// Shared by the detectors of one world.
    final class Switch: Sendable {
        let isHealed = Atomic(false)
    }

    private let healing: Switch
    private let defaults: Timeouts
    private var realDetector: any FailureDetector
    private var random: SeededGenerator
    private var drawn: Timeouts

    init(_ configuration: Configuration, until healing: Switch) {
        self.healing = healing
        defaults = Timeouts(configuration)
        drawn = defaults
        random = SeededGenerator(seed: ~configuration.seed)
        realDetector = DetectorHost(configuration).detector
    }

    mutating func observe(_ event: DetectorEvent) {
        realDetector.observe(event)
        // Timeouts must sometimes stay unchanged, or no leader would ever commit anything.
        guard random.next(below: 4) == 0 else { return }
        drawn = Timeouts(
            detection: random.next(below: 2) == 0 ? nil : draw(around: defaults.election / 2),
            election: draw(around: defaults.election), jitter: draw(around: defaults.jitter),
            heartbeat: draw(around: defaults.heartbeat))
    }

    func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        healing.isHealed.load(ordering: .relaxed) ? realDetector.timeouts(while: situation) : drawn
    }

    private mutating func draw(around ticks: Int) -> Int {
        guard random.next(below: 50) == 0 else {
            return Int(random.next(below: UInt64(2 * ticks + 1)))
        }
        return [.min, -1, 0, 1, .max][Int(random.next(below: 5))]
    }
}
