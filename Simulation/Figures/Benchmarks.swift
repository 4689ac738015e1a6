// Benchmarks.swift: workloads that measure the simulator's speed.
// Belongs here: the three workloads. Never here: timing and output (Run/BenchmarkReport.swift).
// Results: Benchmarks/README.md, "Simulator".

/// Benchmark workloads; the caller times them.
public enum Benchmarks {
    /// A fixed scenario, comparable across hosts: three members, 200 operations per virtual second, and faults.
    static let text = """
        members 3
        duration 60s
        election 1s
        network delay=300us loss=0%..1%
        workload kv clients=4 keys=16 put=40 get=40 txn=12 delete=8 think=8ms
        fault isolate every 5s..15s last 1s..3s
        fault crash every 5s..15s last 100ms..3s
        fault power every 5s..15s last 100ms..3s
        fault pause every 5s..15s last 500ms..2s
        fault clog every 5s..15s last 500ms..2s
        fault move every 10s..20s
        faults all
        """

    /// Runs one seed of the fixed scenario, in which each member runs the whole server.
    public static func wholeServer(seed: UInt64) throws(ScenarioError) -> RunResult {
        SimulationRun.world(try ScenarioParser.parse(text, file: "figures"), seed: seed).result
    }

    /// Runs three idle `RaftNode`s; returns the number of inputs processed, or nil if there is no leader at the end.
    public static func raftOnly(virtualSeconds: UInt64) -> Int? {
        var cluster = RaftOnlyCluster(seed: 1)
        return cluster.run(seconds: virtualSeconds) ? cluster.steps : nil
    }

    /// Generates a valid history with three watches, to benchmark the checkers.
    public static func history(operations: Int) -> BenchmarkHistory {
        var options = HistoryGenerator.Options()
        options.operations = operations
        options.clients = 10
        options.keys = 100
        options.unknownPercent = 1
        options.hasLeases = false
        options.window = 100
        var generator = HistoryGenerator(seed: 7, options: options)
        generator.run()
        generator.addLiveWatches(3)
        return BenchmarkHistory(
            history: generator.history, terms: generator.terms, contents: generator.contents)
    }
}

/// A history with the other inputs of the checkers.
public struct BenchmarkHistory {
    let history: History
    let terms: LeaseTerms
    let contents: [FinalContent]

    /// Runs the checkers and returns the violations as text.
    public func check() -> [String] {
        HistoryChecker.check(history, terms: terms, contents: contents).map { "\($0)" }
    }
}
