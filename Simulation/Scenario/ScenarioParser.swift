// ScenarioParser.swift: parses scenario files; every error reports its line number.
// Belongs here: the file format. Never here: the effect of each keyword.
//
//   # a comment                                     a range is `a..b`, or `a` alone
//   members 3..5                                    times: 100us 5ms 2s 3m; rates: 5% 0.1%; sizes: 1500 64k 1M
//   duration 10s..30s
//   election 300ms..1s
//   network delay=100us..5ms loss=0%..5% duplicate=0%..5% reset=0%..0.1% reorder=0%..10%
//   disk sync=100us..5ms stall=0%..1% slow=5ms..300ms
//   clock drift=0%..1%
//   log retention=16k..512k
//   store quota=200k..500k history=1s..5s           a quota, and automatic compaction
//   memory limit=2M..4M unread=1s..3s               each member's limit; how long clients leave responses unread
//   buggify 0%..10%                                 at points in the code, see World/Buggify.swift
//   upgrade 50%                                     of the seeds begin on the first release
//   etcd 100%                                       of the seeds begin with an etcd cluster's data
//   automatic-membership 100%                       of the seeds bootstrap on request and join automatically
//   quota-rules 20%                                 of the seeds have an operator who changes quota rules
//   detector random                                 failure detectors give random verdicts
//   priorities 0..2                                 each member has a leader priority in this range
//   spares 1s..3s                                   a spare replaces a voter that is unfit for this long
//   require responses                               no running member may return Unavailable
//   workload kv clients=4 keys=8 put=40 get=40 txn=12 delete=8 think=20ms
//   fault partition every 2s..10s last 1s..5s
//   fault transfer every 2s..10s                    instantaneous faults have no `last`
//   faults all                                      every seed uses every listed fault

/// Parses the text of a scenario file.
public struct ScenarioParser {
    private var line = ScenarioLine(file: "")
    private var scenario = Scenario()

    /// Former keywords that are still accepted, each with its documented name.
    private static let aliases: [Substring: String] = [
        "chance": "buggify", "organised": "automatic-membership", "deaf": "asymmetric",
        "move": "transfer", "rush": "concurrent-churn",
    ]

    /// Former names of the repository's scenario files, which old replay commands still use.
    private static let fileAliases: [Substring: Substring] = [
        "founders.txt": "bootstrap.txt", "organised.txt": "automatic-membership.txt",
        "mending.txt": "repair.txt",
    ]

    /// Resolves a scenario path that uses a former file name; returns nil for any other path.
    package static func renamedFile(_ path: String) -> String? {
        guard let name = path.split(separator: "/").last, let current = fileAliases[name] else {
            return nil
        }
        return String(path.dropLast(name.count) + current)
    }

    /// The documented name of a keyword, which may be an alias.
    static func keyword(_ word: Substring) -> String { aliases[word] ?? String(word) }

    private init() {}

    /// Parses a scenario; `file` supplies its name and appears in errors.
    public static func parse(
        _ text: String, file: String
    ) throws(ScenarioError) -> Scenario {
        var parser = ScenarioParser()
        let name = file.split(separator: "/").last ?? ""
        parser.scenario.name = String(name.prefix { $0 != "." })
        for line in ScenarioLine.all(of: text, file: file) {
            parser.line = line
            if !line.words.isEmpty { try parser.parseLine(line.words) }
        }
        guard !parser.scenario.workloads.isEmpty else {
            throw parser.error("no workload: add a line such as `workload kv`")
        }
        return parser.scenario
    }

    private func error(_ text: String) -> ScenarioError { line.error(text) }

    private mutating func parseLine(_ words: [Substring]) throws(ScenarioError) {
        let rest = words.dropFirst()
        switch Self.keyword(words[0]) {
        case "members": scenario.members = try line.range(try line.only(rest), .count)
        case "duration": scenario.duration = try line.range(try line.only(rest), .time)
        case "election": scenario.election = try line.range(try line.only(rest), .time)
        case "buggify": scenario.buggify = try line.range(try line.only(rest), .percentage)
        case "upgrade": scenario.upgrade = try line.range(try line.only(rest), .percentage)
        case "etcd": scenario.etcd = try line.range(try line.only(rest), .percentage)
        case "network": try settings(rest, Self.network)
        case "disk": try settings(rest, Self.disk)
        case "automatic-membership":
            scenario.automaticMembership = try line.range(try line.only(rest), .percentage)
        case "quota-rules": scenario.quotaRules = try line.range(try line.only(rest), .percentage)
        case "clock": try settings(rest, [("drift", \.drift, .percentage)])
        case "log": try settings(rest, [("retention", \.retention, .size)])
        case "store":
            try settings(rest, [("quota", \.quota, .size), ("history", \.history, .time)])
        case "memory":
            try settings(rest, [("limit", \.memory, .size), ("unread", \.unread, .time)])
        case "workload": try workload(rest)
        case "fault": try fault(Array(rest))
        case "faults":
            guard try line.only(rest) == "all" else { throw error("`faults` takes the word `all`") }
            scenario.keepsAllRules = true
        case "priorities": scenario.priorities = try line.range(try line.only(rest), .count)
        case "spares": scenario.spares = try line.range(try line.only(rest), .time)
        case "detector":
            guard try line.only(rest) == "random" else {
                throw error("`detector` takes the word `random`")
            }
            scenario.hasRandomDetector = true
        case "require":
            guard try line.only(rest) == "responses" else {
                throw error("`require` takes the word `responses`")
            }
            scenario.requiresResponses = true
        default:
            throw error(
                "unknown keyword `\(words[0])`: use members, duration, election, network, disk, clock, "
                    + "log, store, memory, buggify, upgrade, etcd, automatic-membership, detector, require, "
                    + "priorities, spares, quota-rules, workload, fault or faults"
            )
        }
        guard (1...9).contains(scenario.members.lowerBound), scenario.members.upperBound <= 9 else {
            throw error("a cluster has 1 to 9 members")
        }
        guard scenario.drift.upperBound <= 500_000 else {
            throw error("clock drift must be 50% at most")
        }
    }

    private typealias Setting = (
        name: String, path: WritableKeyPath<Scenario, ClosedRange<UInt64>>, unit: ScenarioUnit
    )

    private static var network: [Setting] {
        [
            ("delay", \.delay, .time), ("loss", \.loss, .percentage),
            ("duplicate", \.duplicate, .percentage),
            ("reset", \.reset, .percentage), ("reorder", \.reorder, .percentage),
        ]
    }

    private static var disk: [Setting] {
        [("sync", \.sync, .time), ("stall", \.stall, .percentage), ("slow", \.slow, .time)]
    }

    private mutating func settings(
        _ words: ArraySlice<Substring>, _ known: [Setting]
    ) throws(ScenarioError) {
        for word in words {
            let (name, value) = try pair(word)
            guard let setting = known.first(where: { $0.name == name }) else {
                let names = known.map(\.name).joined(separator: ", ")
                throw error("unknown setting `\(name)`: use \(names)")
            }
            scenario[keyPath: setting.path] = try line.range(value, setting.unit)
        }
    }

    private func pair(_ word: Substring) throws(ScenarioError) -> (Substring, Substring) {
        let parts = word.split(separator: "=", omittingEmptySubsequences: false)
        guard parts.count == 2 else { throw error("`\(word)` should be name=value") }
        return (parts[0], parts[1])
    }

    private static let clientsMax = 1000

    private mutating func workload(_ words: ArraySlice<Substring>) throws(ScenarioError) {
        guard let name = words.first, let kind = Workload.Kind(rawValue: String(name)) else {
            let kinds = Workload.Kind.allCases.map(\.rawValue).joined(separator: ", ")
            throw error("unknown workload `\(words.first ?? "")`: use \(kinds)")
        }
        var workload = Workload(kind)
        for word in words.dropFirst() {
            let (name, value) = try pair(word)
            guard workload.options.contains(where: { $0.name == name }) else {
                let names = workload.options.map(\.name).joined(separator: ", ")
                throw error("workload \(kind) has no option `\(name)`: use \(names)")
            }
            workload[String(name)] = try line.number(value, Workload.unit(of: String(name)))
        }
        for (name, value) in workload.options {
            guard let minimum = workload.minimum(name), value < minimum.value else { continue }
            throw error("workload \(kind) needs `\(name)=\(minimum.text)` or more")
        }
        guard !workload.isIdle else {
            throw error("workload \(kind) does nothing: set put, get, txn or delete above 0")
        }
        let clients = workload.options.first { $0.name == "clients" || $0.name == "users" }
        if let clients, clients.value > Self.clientsMax {
            throw error("a workload can have \(Self.clientsMax) \(clients.name) at most")
        }
        scenario.workloads.append(workload)
    }

    private mutating func fault(_ words: [Substring]) throws(ScenarioError) {
        guard let name = words.first, let keyword = FaultKeyword(rawValue: Self.keyword(name))
        else {
            let names = FaultKeyword.allCases.map(\.rawValue).joined(separator: ", ")
            throw error("unknown fault `\(words.first ?? "")`: use \(names)")
        }
        var rule = FaultRule(keyword: keyword, every: 0...0, duration: 0...0)
        var rest = words.dropFirst()
        while let key = rest.popFirst() {
            guard let value = rest.popFirst() else { throw error("`\(key)` needs a value") }
            switch key {
            case "every": rule.every = try line.range(value, .time)
            case "last":
                guard keyword.hasDuration else {
                    throw error("fault \(name) is instantaneous: remove `last`")
                }
                rule.duration = try line.range(value, .time)
            default: throw error("unknown keyword `\(key)`: use every or last")
            }
        }
        guard rule.every.lowerBound > 0 else {
            throw error("fault \(name) needs an interval: `every 2s..10s`")
        }
        guard !keyword.hasDuration || rule.duration.upperBound > 0 else {
            let what = keyword == .jump ? "how far the clock jumps" : "a duration"
            throw error("fault \(name) needs \(what): `last 500ms..5s`")
        }
        scenario.rules.append(rule)
    }
}
