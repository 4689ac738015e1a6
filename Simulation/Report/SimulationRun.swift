// SimulationRun.swift: runs one seed of one scenario to completion.
// Belongs here: the entry point for harnesses. Never here: seed sweeps and output files (Run/).

/// The result of running one seed.
public struct RunResult {
    /// The seed.
    public let seed: UInt64
    /// The violation; nil if the run passed.
    public let failure: Failure?
    /// The hash of all events, equal for identical runs.
    public let traceHash: UInt64
    /// The number of events executed.
    public let steps: UInt64
    /// The elapsed virtual time.
    public let microseconds: UInt64
    /// The number of operations in the history, and how many of them succeeded.
    public let operationCounts: (begun: Int, completed: Int)
    /// The index of the newest committed entry.
    public let entries: UInt64
}

/// Runs seeds.
public enum SimulationRun {
    /// Runs one seed and returns its world for inspection.
    ///
    /// - Parameters:
    ///   - change: the parts of the run to keep.
    ///   - keepsLines: also records the trace as text, which is slow.
    ///   - prepare: adds clients and checks to the world before it runs.
    ///   - onLine: called with each trace line as it is produced.
    public static func world(
        _ scenario: Scenario, seed: UInt64, change: RunChange = RunChange(),
        keepsLines: Bool = false, prepare: (World) -> Void = { _ in },
        onLine: ((String) -> Void)? = nil
    ) -> World {
        var setup = Swarm.setup(scenario, seed: seed)
        change.apply(to: &setup)
        let world = World(setup: setup, change: change, keepsLines: keepsLines, onLine: onLine)
        world.bootstrap()
        prepare(world)
        world.runAll()
        return world
    }
}

extension World {
    /// The result of this world's run.
    public var result: RunResult {
        RunResult(
            seed: setup.seed, failure: failure, traceHash: trace.hash, steps: steps,
            microseconds: now.microseconds,
            operationCounts: (clients.history.operations.count, clients.completedCount),
            entries: invariants.newest)
    }
}
