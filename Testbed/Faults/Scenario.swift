// Scenario.swift: which faults a run injects, and when.
// Belongs here: the keywords of scenario files. Never here: their syntax (ScenarioLine.swift).
//
//   fault KIND [after EVENT [COUNT]] [wait TIME] [last TIME]     numbers can be ranges, as in 2..4 or 100ms..2s
//   faults any                                                   one fault that hits is enough
//   coverage on
//   grace 15s
//   auth on
//   endpoints all

import SimulationShared

struct Scenario {
    var rules: [FaultRule] = []
    /// How long a client may take to recover once the cluster is healthy.
    var grace = UInt64.seconds(15)
    /// How long the program needs to start, and a copy to rejoin the others.
    var warmup: UInt64 = 0
    var hasAuthentication = false
    /// Whether the program is known to have the endpoints of all members.
    var hasAllEndpoints = false
    /// Whether the run passes only if each feature that the program uses was tested.
    var needsCoverage = false
    /// Whether the faults are shuffled, and the run passes if at least one of them affects a client.
    var acceptsAnyFault = false

    init(_ text: String, file: String) throws(ScenarioError) {
        for line in ScenarioLine.all(of: text, file: file) {
            let rest = line.words.dropFirst()
            func expect(_ word: String) throws(ScenarioError) -> Bool {
                guard try line.only(rest) == word else {
                    throw line.error("`\(line.words[0])` takes the word `\(word)`")
                }
                return true
            }
            switch line.words.first {
            case nil: break
            case "fault": rules.append(try FaultRule(rest, in: line))
            case "faults": acceptsAnyFault = try expect("any")
            case "auth": hasAuthentication = try expect("on")
            case "endpoints": hasAllEndpoints = try expect("all")
            case "coverage": needsCoverage = try expect("on")
            case "grace": grace = try line.number(try line.only(rest), .time)
            case let word?:
                throw line.error(
                    "unknown keyword `\(word)`: use fault, faults, coverage, grace, auth or endpoints"
                )
            }
            if rules.last?.kind == .token { hasAuthentication = true }
        }
    }
}

/// One `fault` line.
struct FaultRule {
    let kind: FaultKind
    /// The triggering event and which occurrence of it; nil uses the kind's default event.
    var trigger: (event: Event, count: ClosedRange<UInt64>)?
    var wait: ClosedRange<UInt64> = 0...0
    var duration: ClosedRange<UInt64>?
    var amount: ClosedRange<UInt64>?
    var jitter: UInt64 = 0
    var isOptional = false

    /// Reads the words after `fault`.
    init(_ words: ArraySlice<Substring>, in line: ScenarioLine) throws(ScenarioError) {
        var rest = words.filter { $0 != "optional" }[...]
        isOptional = rest.count < words.count
        kind = try Self.choice(rest.popFirst(), "fault", line)
        if kind == .latency || kind == .bandwidth {
            let (unit, minimum): (ScenarioUnit, UInt64) =
                kind == .latency ? (.time, 1000) : (.size, 1)
            if rest.first?.first?.isNumber == true {
                amount = try line.range(rest.removeFirst(), unit)
            }
            guard amount?.lowerBound ?? 0 >= minimum else {
                let example =
                    kind == .latency ? "a time of 1ms or more" : "bytes per second, such as 64k"
                throw line.error("fault \(kind.rawValue) needs \(example)")
            }
        }
        while let key = rest.popFirst() {
            guard let value = rest.popFirst() else { throw line.error("`\(key)` needs a value") }
            switch key {
            case "after":
                let event: Event = try Self.choice(value, "event", line)
                let count = rest.first?.first?.isNumber == true ? rest.removeFirst() : "1"
                trigger = (event, try line.range(count, .count))
                guard trigger?.count.lowerBound != 0 else {
                    throw line.error("events are counted from 1")
                }
            case "jitter" where kind == .latency: jitter = try line.number(value, .time)
            case "wait": wait = try line.range(value, .time)
            case "last" where kind.hasDuration: duration = try line.range(value, .time)
            case "last": throw line.error("fault \(kind.rawValue) is instantaneous: remove `last`")
            default: throw line.error("unknown keyword `\(key)`: use after, wait, last or optional")
            }
        }
    }

    private static func choice<Choice: CaseIterable & RawRepresentable<String>>(
        _ word: Substring?, _ what: String, _ line: ScenarioLine
    ) throws(ScenarioError) -> Choice {
        guard let choice = Choice(rawValue: String(word ?? "")) else {
            let names = Choice.allCases.map { $0.rawValue }.joined(separator: ", ")
            throw line.error("unknown \(what) `\(word ?? "")`: use \(names)")
        }
        return choice
    }
}
