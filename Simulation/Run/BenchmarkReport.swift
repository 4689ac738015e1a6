// BenchmarkReport.swift: measures the simulator's speed and prints it as a table.
// Belongs here: measuring time and memory. Never here: the benchmark workloads (library Simulation).

import Lab
import Simulation

enum BenchmarkReport {
    private static let serverSeeds: UInt64 = 10
    private static let idleSeconds: UInt64 = 500_000
    private static let checkedOperations = 1_000_000

    /// Runs the benchmarks and prints the table; returns false if a benchmark violated an invariant.
    static func run() throws -> Bool {
        System.printLine(
            """
            | benchmark | measured | target |
            |---|---|---|
            """)
        guard try wholeServer(), raftOnly() else { return false }
        return checkers()
    }

    private static func wholeServer() throws -> Bool {
        var microseconds: UInt64 = 0
        var completed = 0
        let began = System.cpuSeconds
        for seed in 1...serverSeeds {
            let result = try Benchmarks.wholeServer(seed: seed)
            if let failure = result.failure {
                System.printError("seed \(seed): \(failure.rule): \(failure.text)")
                return false
            }
            microseconds += result.microseconds
            completed += result.operationCounts.completed
        }
        let virtual = Double(microseconds) / 1e6
        let speed = Int(virtual / (System.cpuSeconds - began))
        System.printLine(
            "| whole server, 3 members, faults, \(Int(Double(completed) / virtual)) responses per virtual second "
                + "| \(speed) x real time | 1,000 x |")
        return true
    }

    private static func raftOnly() -> Bool {
        let began = System.cpuSeconds
        guard let steps = Benchmarks.raftOnly(virtualSeconds: idleSeconds) else {
            System.printError("three idle Raft nodes elected no leader")
            return false
        }
        let seconds = System.cpuSeconds - began
        System.printLine(
            "| Raft alone, 3 idle members, heartbeats every 100 ms | \(Int(Double(idleSeconds) / seconds)) x "
                + "real time, \(Int(Double(steps) / seconds / 1000)) thousand steps/s | 20,000 x |"
        )
        return true
    }

    private static func checkers() -> Bool {
        let history = Benchmarks.history(operations: checkedOperations)
        let made = System.peakMegabytes
        let began = System.cpuSeconds
        let found = history.check()
        guard found.isEmpty else {
            System.printError("the checkers rejected a valid history: \(found[0])")
            return false
        }
        System.printLine(
            "| checkers, \(checkedOperations) operations | \(tenths(System.cpuSeconds - began)) s, "
                + "\(System.peakMegabytes) MB peak, \(made) MB before checking | 60 s, 2,000 MB |")
        return true
    }

    private static func tenths(_ seconds: Double) -> String {
        let tenths = Int(seconds * 10)
        return "\(tenths / 10).\(tenths % 10)"
    }
}
