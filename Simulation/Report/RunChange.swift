// RunChange.swift: what is left out of a seed's run, to see whether it still fails.
// Belongs here: the parts that can go. Elsewhere: RunChange+Text.swift (as a flag takes it), Minimizer.swift (which
// go). Never here: drawing (Swarm.swift).

/// Faults of one word that still happen.
struct FaultChoice: Equatable {
    let keyword: FaultKeyword
    /// Which of them, by `FaultOccurrence.number`; nil for each.
    var numbers: ClosedRange<Int>?
}

/// A run with parts left out.
public struct RunChange: Equatable, CustomStringConvertible {
    /// Faults that still happen; nil for all.
    var faults: [FaultChoice]?
    /// Operations that clients still send, by the order in which they begin them, from 0; nil for all.
    ///
    /// While nothing is left out these are the numbers that traces name, until the faults are over.
    var operations: [ClosedRange<Int>]?
    /// Workloads that stay, by their place in the scenario; nil for all.
    var workloads: [Int]?
    /// Clients of each workload at most.
    var clientsMax: UInt64?
    /// How long the first phase lasts; nil for as long as was drawn.
    var safetyMilliseconds: UInt64?
    /// No loss, repetition, reordering or reset of single messages, and no chance inside the code.
    var hasCalmNetwork = false

    /// Nothing left out.
    public init() {}

    func keeps(_ fault: FaultOccurrence) -> Bool {
        guard let faults else { return true }
        return faults.contains { choice in
            choice.keyword == fault.keyword && choice.numbers?.contains(fault.number) ?? true
        }
    }

    func keepsOperation(_ number: Int) -> Bool {
        guard let operations else { return true }
        return operations.contains { $0.contains(number) }
    }

    /// Leaves out all other faults.
    mutating func keepOnly(_ kept: [FaultOccurrence]) {
        var choices: [FaultChoice] = []
        for keyword in FaultKeyword.allCases {
            let numbers = kept.filter { $0.keyword == keyword }.map(\.number)
            choices += Self.ranges(numbers).map { FaultChoice(keyword: keyword, numbers: $0) }
        }
        faults = choices
    }

    /// Leaves out all other operations; the numbers ascend.
    mutating func keepOnly(operations numbers: [Int]) { operations = Self.ranges(numbers) }

    /// Ascending numbers, those together that follow each other.
    private static func ranges(_ numbers: [Int]) -> [ClosedRange<Int>] {
        var ranges: [ClosedRange<Int>] = []
        for number in numbers {
            if let last = ranges.last, last.upperBound + 1 == number {
                ranges[ranges.count - 1] = last.lowerBound...number
            } else {
                ranges.append(number...number)
            }
        }
        return ranges
    }

    /// Leaves out what the setup decides; the world asks for faults and operations as they come.
    func apply(to setup: inout WorldSetup) {
        if let workloads {
            let all = setup.workloads
            setup.workloads = all.indices.filter { workloads.contains($0) }.map { all[$0] }
        }
        if let clientsMax {
            for position in setup.workloads.indices
            where setup.workloads[position].options.contains(where: { $0.name == "clients" }) {
                setup.workloads[position]["clients"] = min(
                    clientsMax, setup.workloads[position]["clients"])
            }
        }
        if let safetyMilliseconds { setup.safetyMicroseconds = .milliseconds(safetyMilliseconds) }
        if hasCalmNetwork {
            setup.network.losses = 0
            setup.network.duplicates = 0
            setup.network.resets = 0
            setup.network.reorders = 0
            setup.buggifyPoints = []
        }
    }
}
