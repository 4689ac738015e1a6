// Minimizer.swift: leaves out of a failing run whatever the failure does not need.
// Belongs here: the search. Never here: what can be left out (RunChange.swift).
// Source: delta debugging (Zeller, Hildebrandt 2002): all, halves, ever smaller parts, then one by one.
//
// Faults come as before when others are left out (FaultPlan.swift). Operations do not: all clients share one stream of
// chance. But what happened before the first one that is left out stays as it was, so parts are tried from the end.

/// Makes failing runs smaller.
public enum Minimizer {
    /// Runs that are tried at most, beside the first one: some seconds, or a minute if few of them fail.
    public static let runsMax = 200

    /// The smallest change found under which the seed still breaks the same rule.
    ///
    /// - Parameters:
    ///   - runsMax: runs that are tried at most.
    ///   - prepare: the same as for `SimulationRun.world`. It gets each world that is tried, and makes its clients
    ///     anew for each.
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
        /// Faults that happened in the best run.
        var faults: [FaultOccurrence] = []
        /// Operations that clients began in it.
        var operations = 0
        var tried = [RunChange()]

        mutating func learn(from world: World) {
            faults = world.plan.occurrences.filter { world.change.keeps($0) }
            operations = world.clients.startedCount
        }

        /// Keeps a change if the failure stays.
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

        /// Lets faults happen for a shorter time.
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

        /// Leaves out of a list what the failure does not need; `edit` lets a change keep some of it.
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
                // One by one again, as long as that helps.
                if size > 1 || kept.count == before { size /= 2 }
            }
        }
    }
}
