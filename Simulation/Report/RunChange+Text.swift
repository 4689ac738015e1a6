// RunChange+Text.swift: the `--only` syntax of a `RunChange`, and a readable summary.
// Belongs here: the format. Never here: the effect of each part (RunChange.swift).
//
//   faults=isolate,power:2,power:5-7   keep every `isolate` and the 2nd and 5th to 7th `power`; omit other faults
//   operations=3,17-20                 client operations to keep, numbered from 0 in start order
//   workloads=0,2                      workloads to keep, by index in the scenario
//   clients=1                          maximum number of clients per workload
//   ms=1200                            length of the fault phase
//   calm                               no random message faults and no buggify points
//
// Parts are separated by `;`, and spaces are ignored. A missing part keeps everything. `none` is an empty list.

/// A syntax error in a `RunChange`, or a mismatch with its scenario.
public struct RunChangeError: Error, Equatable, CustomStringConvertible {
    /// The error message.
    public let description: String
}

extension RunChange {
    private static let numberMax = 1_000_000_000

    /// The text form, which `init(_:)` parses.
    public var description: String {
        var parts: [String] = []
        if let faults { parts.append("faults=" + Self.list(faults.map(\.text))) }
        if let operations { parts.append("operations=" + Self.list(operations.map(\.text))) }
        if let workloads { parts.append("workloads=" + Self.list(workloads.map { "\($0)" })) }
        if let clientsMax { parts.append("clients=\(clientsMax)") }
        if let safetyMilliseconds { parts.append("ms=\(safetyMilliseconds)") }
        if hasCalmNetwork { parts.append("calm") }
        return parts.joined(separator: "; ")
    }

    private static func list(_ items: [String]) -> String {
        items.isEmpty ? "none" : items.joined(separator: ",")
    }

    /// A readable summary of what the run keeps.
    public func summary(of scenario: Scenario) -> String {
        var parts: [String] = []
        if let faults {
            let names = faults.map(\.text).joined(separator: ", ")
            parts.append(faults.isEmpty ? "no faults" : "faults \(names)")
        }
        if let operations {
            let count = operations.reduce(0) { $0 + $1.count }
            parts.append("\(count) of the clients' operations")
        }
        if let workloads {
            let kept = scenario.workloads.indices.filter { workloads.contains($0) }
            let names = kept.map { scenario.workloads[$0].kind.rawValue }.joined(separator: ", ")
            parts.append(kept.isEmpty ? "no workload" : "workload \(names)")
        }
        if let clientsMax { parts.append("at most \(clientsMax) clients per workload") }
        if let safetyMilliseconds { parts.append("\(safetyMilliseconds) ms of faults") }
        if hasCalmNetwork { parts.append("a calm network and no buggify points") }
        return parts.isEmpty ? "everything" : parts.joined(separator: "; ")
    }

    /// Throws if the change names a fault or workload that the scenario lacks.
    public func check(_ scenario: Scenario) throws(RunChangeError) {
        for choice in faults ?? [] {
            guard !scenario.rules.contains(where: { $0.keyword == choice.keyword }) else {
                continue
            }
            throw RunChangeError(
                description: "scenario \(scenario.name) has no fault `\(choice.keyword.rawValue)`")
        }
        for position in workloads ?? [] where !scenario.workloads.indices.contains(position) {
            throw RunChangeError(
                description: "scenario \(scenario.name) has no workload \(position): the first is 0"
            )
        }
    }

    // MARK: parsing

    /// Parses the format of `description`.
    public init(_ text: String) throws(RunChangeError) {
        self.init()
        let plain = text.filter { $0 != " " }
        for part in plain.split(separator: ";") { try parse(part) }
    }

    private mutating func parse(_ part: Substring) throws(RunChangeError) {
        if part == "calm" {
            hasCalmNetwork = true
            return
        }
        let sides = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard sides.count == 2 else {
            throw RunChangeError(description: "`\(part)` should be name=value, or `calm`")
        }
        switch sides[0] {
        case "faults": faults = try Self.choices(sides[1])
        case "operations": operations = try Self.ranges(sides[1])
        case "workloads": workloads = try Self.positions(sides[1])
        case "clients": clientsMax = UInt64(try Self.number(sides[1], from: 0))
        case "ms": safetyMilliseconds = UInt64(try Self.number(sides[1], from: 0))
        default:
            throw RunChangeError(
                description: "unknown part `\(sides[0])`: use faults, operations, workloads, "
                    + "clients, ms or calm")
        }
    }

    private static func items(_ text: Substring) -> [Substring] {
        text == "none" ? [] : text.split(separator: ",", omittingEmptySubsequences: false)
    }

    private static func choices(_ text: Substring) throws(RunChangeError) -> [FaultChoice] {
        var choices: [FaultChoice] = []
        for item in items(text) {
            let sides = item.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            guard let keyword = FaultKeyword(rawValue: ScenarioParser.keyword(sides[0])) else {
                let names = FaultKeyword.allCases.map(\.rawValue).joined(separator: ", ")
                throw RunChangeError(description: "unknown fault `\(sides[0])`: use \(names)")
            }
            var choice = FaultChoice(keyword: keyword)
            if sides.count > 1 { choice.numbers = try range(sides[1], from: 1) }
            choices.append(choice)
        }
        return choices
    }

    private static func ranges(_ text: Substring) throws(RunChangeError) -> [ClosedRange<Int>] {
        var ranges: [ClosedRange<Int>] = []
        for item in items(text) { ranges.append(try range(item, from: 0)) }
        return ranges
    }

    private static func positions(_ text: Substring) throws(RunChangeError) -> [Int] {
        var positions: [Int] = []
        for item in items(text) { positions.append(try number(item, from: 0)) }
        return positions
    }

    /// Parses `3` or `17-20`.
    private static func range(
        _ text: Substring, from minimum: Int
    ) throws(RunChangeError) -> ClosedRange<Int> {
        let ends = text.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        let first = try number(ends[0], from: minimum)
        guard ends.count > 1 else { return first...first }
        let last = try number(ends[1], from: minimum)
        guard first <= last else {
            throw RunChangeError(description: "`\(text)` ends before it begins")
        }
        return first...last
    }

    private static func number(_ text: Substring, from minimum: Int) throws(RunChangeError) -> Int {
        guard let number = Int(text), (minimum...numberMax).contains(number) else {
            throw RunChangeError(
                description: "`\(text)` is not an integer from \(minimum) to \(numberMax)")
        }
        return number
    }
}

extension FaultChoice {
    fileprivate var text: String {
        guard let numbers else { return keyword.rawValue }
        return "\(keyword.rawValue):\(numbers.text)"
    }
}

extension ClosedRange<Int> {
    fileprivate var text: String {
        lowerBound == upperBound ? "\(lowerBound)" : "\(lowerBound)-\(upperBound)"
    }
}
