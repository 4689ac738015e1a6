// Search.swift: a breadth-first search of one scenario, so the first failing trace is a shortest one.
// Belongs here: the order, and the trace. Never here: events (StateSpace.swift), what must hold (SafetyChecker.swift).

final class Search {
    let scenario: Scenario
    let bounds: Bounds
    let space: StateSpace
    private var seen: Set<StateSpace.State>
    /// The states that `depth` events reach and no fewer, each with its position in `origins`.
    private var frontier: [(state: StateSpace.State, number: UInt32)]
    /// How each state was first reached.
    private var origins: [(parent: UInt32, event: StateSpace.Event)?] = [nil]
    private var current: (parent: UInt32, event: StateSpace.Event)?

    /// Every sequence of up to this many events has been tried.
    private(set) var depth = 0

    init(_ scenario: Scenario, within bounds: Bounds) {
        self.scenario = scenario
        self.bounds = bounds
        space = StateSpace(scenario)
        let state = space.initialState(bounds)
        seen = [state]
        frontier = [(state, 0)]
    }

    var stateCount: Int { origins.count }

    /// Whether no longer sequence reaches a new state.
    var isComplete: Bool { frontier.isEmpty }

    /// Tries one more event after every sequence so far, and returns the first violation.
    func deepen() -> String? {
        let level = frontier
        frontier = []
        depth += 1
        for (state, number) in level {
            let context = space.context(of: state)
            for event in space.events(in: state) {
                current = (number, event)
                guard let next = space.successor(of: state, context: context, after: event),
                    seen.insert(next).inserted
                else { continue }
                if let violation = space.violations(in: next).first { return violation }
                frontier.append((next, UInt32(origins.count)))
                origins.append(current)
            }
        }
        return nil
    }

    /// The commands of each event, through the one that ran last.
    var path: [[String]] {
        let steps = current.map { Array(sequence(first: $0) { self.origins[Int($0.parent)] }) }
        return (steps ?? []).reversed().map { space.commands(for: $0.event) }
    }
}
