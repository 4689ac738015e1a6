// RandomDetector.swift: a failure detector that answers at random, to show that safety depends on none.
// Belongs here: its answers. Never here: which worlds have it (Swarm.swift).

import Raft
import Synchronization

/// Draws new timeouts at random events, including absurd ones, until the faults of its world are healed.
struct RandomDetector: FailureDetector {
    /// Shared by the detectors of one world.
    final class Switch: Sendable {
        let isHealed = Atomic(false)
    }

    private let healing: Switch
    private let usual: Timeouts
    private var sensible: any FailureDetector
    private var dice: SeededGenerator
    private var drawn: Timeouts

    init(_ configuration: Configuration, until healing: Switch) {
        self.healing = healing
        usual = Timeouts(configuration)
        drawn = usual
        dice = SeededGenerator(seed: ~configuration.seed)
        sensible =
            configuration.suspicionTicks.map {
                FastFailoverDetector(configuration, suspicionTicks: $0)
            }
            ?? FixedTimeoutDetector(configuration)
    }

    mutating func observe(_ event: DetectorEvent) {
        sensible.observe(event)
        // Some answers have to last, or no leader would ever commit anything.
        guard dice.next(below: 4) == 0 else { return }
        drawn = Timeouts(
            suspicion: dice.next(below: 2) == 0 ? nil : draw(around: usual.election / 2),
            election: draw(around: usual.election), jitter: draw(around: usual.jitter),
            heartbeat: draw(around: usual.heartbeat))
    }

    func timeouts(while situation: Timeouts.Situation) -> Timeouts {
        healing.isHealed.load(ordering: .relaxed) ? sensible.timeouts(while: situation) : drawn
    }

    private mutating func draw(around ticks: Int) -> Int {
        guard dice.next(below: 50) == 0 else { return Int(dice.next(below: UInt64(2 * ticks + 1))) }
        return [.min, -1, 0, 1, .max][Int(dice.next(below: 5))]
    }
}
