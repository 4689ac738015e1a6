// SweepTotals.swift: the totals of a batch of seeds.
// Belongs here: the sums and their formatting. Never here: running seeds (SeedSweep.swift).

import Simulation

struct SweepTotals {
    private var seeds = 0
    private var microseconds: UInt64 = 0
    private var steps: UInt64 = 0
    private var operations = 0
    private var failures = 0
    private var reruns = (runs: 0, differences: 0)
    private let faults = FaultCounter()
    private let marks = Marks()
    private let buggify = Buggify()

    mutating func add(_ world: World) {
        let result = world.result
        seeds += 1
        microseconds += result.microseconds
        steps += result.steps
        operations += result.operationCounts.completed
        if result.failure != nil { failures += 1 }
        faults.add(world.faults)
        marks.add(world.marks)
        buggify.add(world.buggify)
    }

    mutating func countRerun(differs: Bool) {
        reruns.runs += 1
        if differs { reruns.differences += 1 }
    }

    /// Returns the summary of the batch: violations, virtual time simulated, and speed.
    func verdict(seconds: Double, cpuSeconds: Double) -> String {
        let virtual = Double(microseconds) / 1e6
        let verdict =
            failures == 0
            ? "no violation in \(seedCount)"
            : "a violation in \(failures) of \(seedCount)"
        return """
            \(verdict): \(Int(virtual)) s of virtual time in \(rounded(seconds)) s, \
            \(Int(virtual / max(seconds, 0.001))) x real time \
            (\(Int(virtual / max(cpuSeconds, 0.001))) x by CPU time)
            """ + (reruns.runs == 0 ? "" : "\n\(rerunSummary)")
    }

    var progress: String {
        "\(seedCount), \(microseconds / 1_000_000) s of virtual time, "
            + (failures == 0 ? "no violation" : "\(failures) failed")
    }

    /// The fault, buggify and coverage counters, including the marks that were never reached.
    var counters: String {
        let virtual = Double(microseconds) / 1e6
        let happened = FaultKind.allCases.map { "\($0.name) \(faults.counts[$0.rawValue])" }
        let reached = marks.named.filter { $0.count > 0 }.map { "\($0.name) \($0.count)" }
        let points = BuggifyPoint.allCases.map {
            "\($0.name) \(buggify.hits[$0.rawValue]) of \(buggify.visits[$0.rawValue])"
        }
        let missed = marks.named.filter { $0.count == 0 }.map(\.name)
        return """
            events \(steps), completed operations \(operations) \
            (\(Int(Double(operations) / max(virtual, 0.001))) per virtual second)
            faults: \(happened.joined(separator: ", "))
            buggify points: \(points.joined(separator: ", "))
            marks: \(reached.joined(separator: ", "))
            marks never reached: \(missed.isEmpty ? "none" : missed.joined(separator: ", "))
            """
    }

    private var seedCount: String { seeds == 1 ? "1 seed" : "\(seeds) seeds" }

    private var rerunSummary: String {
        "double runs \(reruns.runs), differences \(reruns.differences)"
    }

    private func rounded(_ seconds: Double) -> String {
        let tenths = Int(seconds * 10)
        return "\(tenths / 10).\(tenths % 10)"
    }
}

extension RunResult {
    func line(_ scenario: String) -> String {
        "seed \(seed) \(scenario): hash \(String(traceHash, radix: 16)), \(steps) events, "
            + "\(microseconds / 1_000_000) s, \(operationCounts.completed) of \(operationCounts.begun) completed, "
            + "\(entries) entries: \(failure.map { "\($0.rule)" } ?? "ok")"
    }
}
