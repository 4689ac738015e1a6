// Exploration.swift: searches all scenarios, and prints their table or the shortest failing trace.
// Belongs here: the schedule and the output. Never here: the scenarios (Scenario.swift).
// It handles the signals of failed preconditions and ends its process, so it needs a process of its own.
import Glibc
import Raft

enum Exploration {
    /// The exit status after a violation; a crash of the search itself ends with a signal instead.
    static let violationStatus: Int32 = 3

    // Only the searching thread uses it, also in its signal handler.
    nonisolated(unsafe) private static var running: Search?

    /// Searches each scenario in turn, and prints a row for it.
    ///
    /// - Parameter statesMax: a search that has this many states does not begin another depth.
    static func run(adding extra: Bounds = Bounds(), statesMax: Int) {
        write("| Scenario | Timeouts | Crashes | Duplicates | Events | States |")
        write("|---|---:|---:|---:|---:|---:|")
        for scenario in Scenario.all {
            let search = Search(scenario, within: scenario.bounds + extra)
            while !search.isComplete, search.stateCount < statesMax { deepen(search) }
            // More faults leave less depth.
            precondition(
                search.space.hasReachedGoal || extra != Bounds(),
                "\(scenario.name): no state reaches the goal")
            let bounds = search.bounds
            write(
                "| \(scenario.name) | \(bounds.timeouts) | \(bounds.crashes) | \(bounds.duplicates) "
                    + "| \(search.isComplete ? "any" : "\(search.depth)") | \(search.stateCount) |")
        }
    }

    /// Searches the same states as `run`, but always deepens the smallest search, so that a bug shows early.
    ///
    /// - Parameter plant: is called after the scripts have run, so only the search can find what it plants.
    static func hunt(statesMax: Int, plant: () -> Void) {
        let searches = Scenario.all.map { Search($0, within: $0.bounds) }
        plant()
        while let search = searches.filter({ !$0.isComplete }).min(by: {
            $0.stateCount < $1.stateCount
        }),
            search.stateCount < statesMax
        { deepen(search) }
    }

    private static func deepen(_ search: Search) {
        running = search
        // A failed precondition is an illegal instruction on amd64, and a breakpoint on arm64.
        for number in [SIGILL, SIGTRAP] {
            signal(number) { _ in Exploration.fail("a precondition failed") }
        }
        if let violation = search.deepen() { fail(violation) }
        for number in [SIGILL, SIGTRAP] { signal(number, SIG_DFL) }
        running = nil
    }

    /// Prints the trace in the language of the golden tests, so that it can become one.
    private static func fail(_ violation: String) -> Never {
        guard let search = running else { abort() }
        let path = search.path
        write("# \(search.scenario.name), after \(path.count) events: \(violation)")
        for command in search.scenario.commands { write("silent " + command) }
        for command in path.joined() { write(command) }
        _exit(violationStatus)
    }

    private static func write(_ line: String) {
        puts(line)
        fflush(nil)
    }
}
