// Minimizer.swift: removes from a failing run everything that the failure does not need.
// Belongs here: the search. Never here: the removable parts of a run (RunChange.swift).
// Source: delta debugging (Zeller, Hildebrandt 2002): remove everything, then halves, down to single items.
//
// Removing a fault leaves the other faults unchanged (FaultPlan.swift). Removing an operation changes all later ones,
// because clients share one PRNG. Earlier operations are unaffected, so the search removes from the end first.

/// Shrinks failing runs.
public enum Minimizer {
    /// The default limit on the number of variants to try.
    public static let runsMax = 200

    /// Returns the smallest variant found in which the seed still violates the same rule.
    ///
    /// - Parameters:
    ///   - runsMax: the maximum number of variants to try.
    ///   - prepare: as for `SimulationRun.world`; called for each world, and must create new clients each time.
    public static func minimize(
        _ scenario: Scenario, seed: UInt64, runsMax: Int = Minimizer.runsMax,
        prepare: @escaping (World) -> Void = { _ in }
    ) -> RunChange {
        let first = SimulationRun.world(scenario, seed: seed, prepare: prepare)
        defer { first.discard() }
        guard let rule = first.failure?.rule else { return RunChange() }
        var search = Search(
            scenario: scenario, seed: seed, rule: rule, prepare: prepare, runsLeft: runsMax)
        search.learn(from: first)
        let length = min(first.setup.safetyMicroseconds, first.now.microseconds)
        search.shorten(from: (length + 999) / 1000)
        let keywords = FaultKeyword.allCases.filter { keyword in
            search.faults.contains { $0.keyword == keyword }
        }
        search.reduce(keywords) { $0.faults = $1.map { FaultChoice(keyword: $0) } }
        search.reduce(Array(scenario.workloads.indices)) { $0.workloads = $1 }
        search.attempt { $0.clientsMax = 1 }
        search.attempt { $0.hasCalmNetwork = true }
        search.reduce(search.faults) { $0.keepOnly($1) }
        search.reduce(Array(0..<search.operations)) { $0.keepOnly(operations: $1) }
        return search.best
    }

    private struct Search {
        let scenario: Scenario
        let seed: UInt64
        let rule: String
        let prepare: (World) -> Void
        var runsLeft: Int
        var best = RunChange()
        /// The faults injected in the best run so far.
        var faults: [FaultOccurrence] = []
        /// The number of client operations started in the best run so far.
        var operations = 0
        var tried = [RunChange()]

        mutating func learn(from world: World) {
            faults = world.plan.occurrences.filter { world.change.keeps($0) }
            operations = world.clients.startedCount
        }

        /// Tries an edit and keeps it if the run still violates the same rule.
        @discardableResult
        mutating func attempt(_ edit: (inout RunChange) -> Void) -> Bool {
            var changed = best
            edit(&changed)
            guard runsLeft > 0, !tried.contains(changed) else { return false }
            runsLeft -= 1
            tried.append(changed)
            let world = SimulationRun.world(scenario, seed: seed, change: changed, prepare: prepare)
            defer { world.discard() }
            guard world.failure?.rule == rule else { return false }
            best = changed
            learn(from: world)
            return true
        }

        /// Shortens the fault phase by binary search.
        mutating func shorten(from milliseconds: UInt64) {
            guard attempt({ $0.safetyMilliseconds = milliseconds }) else { return }
            var shortest = milliseconds
            var step = milliseconds / 2
            while step > 100 {
                let shorter = shortest - step
                if attempt({ $0.safetyMilliseconds = shorter }) { shortest = shorter }
                step /= 2
            }
        }

        /// Removes the items that the failure does not need; `edit` restricts a `RunChange` to the given items.
        mutating func reduce<Item>(
            _ items: [Item], _ edit: (inout RunChange, [Item]) -> Void
        ) {
            var kept = items
            var size = kept.count
            while size > 0, runsLeft > 0 {
                let before = kept.count
                var end = kept.count
                while end > 0 {
                    let start = max(0, end - size)
                    let fewer = Array(kept[..<start] + kept[end...])
                    if attempt({ edit(&$0, fewer) }) { kept = fewer }
                    end = start
                }
                // At size 1, repeat until a pass removes nothing.
                if size > 1 || kept.count == before { size /= 2 }
            }
        }
    }
}
