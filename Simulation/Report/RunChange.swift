// RunChange.swift: the parts to omit from a seed's run, to test whether it still fails.
// Belongs here: the removable parts. Elsewhere: the text format (RunChange+Text.swift), the search (Minimizer.swift).
// Never here: drawing random settings (Swarm.swift).

/// The occurrences of one fault keyword to keep.
struct FaultChoice: Equatable {
    let keyword: FaultKeyword
    /// A range of `FaultOccurrence.number`; nil for all occurrences.
    var numbers: ClosedRange<Int>?
}

/// Selects the parts of a run to keep.
public struct RunChange: Equatable, CustomStringConvertible {
    /// The faults to keep; nil for all.
    var faults: [FaultChoice]?
    /// The client operations to keep, numbered from 0 in start order; nil for all.
    ///
    /// The trace shows an operation's number as `operations=N`.
    var operations: [ClosedRange<Int>]?
    /// The workloads to keep, by index in the scenario; nil for all.
    var workloads: [Int]?
    /// The maximum number of clients per workload.
    var clientsMax: UInt64?
    /// The length of the fault phase; nil keeps the length that the seed drew.
    var safetyMilliseconds: UInt64?
    /// Disables random message loss, duplication, reordering, connection resets and buggify points.
    var hasCalmNetwork = false

    /// Creates a change that keeps everything.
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

    mutating func keepOnly(_ kept: [FaultOccurrence]) {
        var choices: [FaultChoice] = []
        for keyword in FaultKeyword.allCases {
            let numbers = kept.filter { $0.keyword == keyword }.map(\.number)
            choices += Self.ranges(numbers).map { FaultChoice(keyword: keyword, numbers: $0) }
        }
        faults = choices
    }

    /// `numbers` must be in ascending order.
    mutating func keepOnly(operations numbers: [Int]) { operations = Self.ranges(numbers) }

    /// Merges consecutive ascending numbers into ranges.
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

    /// Applies the parts that affect the setup; the world filters faults and operations as they occur.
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
