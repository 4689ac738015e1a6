// Options.swift: the command line of `martlet-testbed run` and `serve`.
// Belongs here: flags, their defaults and the help text. Never here: what a run does (Run.swift).

import Glibc
import Lab
import Machine
import SimulationShared

struct Options {
    static let usage = """
        Usage: martlet-testbed run [FLAGS] -- PROGRAM [ARGUMENT...]
               martlet-testbed serve [FLAGS] [--copies N -- PROGRAM [ARGUMENT...]]
               martlet-testbed scenarios [NAME]

        Starts a three-member cluster on loopback, runs PROGRAM with the members' URLs in ETCD_ENDPOINTS, injects
        faults, and reports the program's mistakes. `serve` prints the variables as one line of JSON instead, and
        runs until its standard input closes. `scenarios` lists the built-in scenarios, or prints one.

          --scenario NAME|FILE  The faults to inject (default: mixed; with --copies, leaders; for `serve`, none).
          --seed NUMBER         Fixes the faults and their triggers, but not the program's timing (default: random).
          --stop                Stop the program when the faults are over. Use it for programs that do not exit.
          --warmup TIME         Start no fault before the program has run this long (default: 0s).
          --grace TIME          How long a client may take to recover (default: the scenario's, usually 15s).
          --timeout TIME        End a run, or a test of a suite, that takes longer (default: 60m plus the faults' time).
          --strict              Count suspicions as findings.
          --tls                 Serve TLS, and require the client certificate that ETCDCTL_CERT names.
          --ignore RULE,...     Do not report these rules.
          --out DIRECTORY       Write report.json, junit.xml, timeline.html and the members' logs there.
          --port PORT           Serve clients on PORT and the next two ports (default: free ports).
          --server PROGRAM      The server to run, such as etcd, to confirm a finding (default: martlet).

        To judge what the program believes (each COMMAND is run by the shell, with the program's variables):
          --view COMMAND        Prints the program's copy of the keys, as JSON or as lines of KEY=VALUE.
          --values COMMAND      Prints a valid value for a key that the testbed writes, if the program parses values.
          --copies N            Run 2 to 5 copies, each with its own ports and MARTLET_TESTBED_COPY. It implies --stop.
          --leads COMMAND       Exits with 0 if the copy MARTLET_TESTBED_COPY acts as the leader.
          --trials N            Repeat the scenario's faults in turn until N have run; --out gets the failover times.

        Exit status: 0 passed, 1 findings, 2 the testbed could not run, 3 not tested, 4 the program failed.
        """

    private static let trialsMax = 10_000

    let isServing: Bool
    private var namedScenario: String?
    private(set) var viewCommand: String?
    private(set) var valuesCommand: String?
    private(set) var leadsCommand: String?
    /// 0 without `--copies`.
    private(set) var copyCount = 0
    private var trialCount: Int?
    var seed = UInt64.random(in: 1...999_999)
    var stopsProgram = false
    var warmup: UInt64 = 0
    var grace: UInt64?
    var timeout: UInt64?
    var isStrict = false
    var usesTLS = false
    var ignoredRules: Set<Rule> = []
    var outputDirectory: String?
    var firstPort = 0
    var server = Self.defaultServer
    /// Empty for `serve`, unless it has to run the copies.
    private(set) var program: [String] = []
    /// The flags as they were given, without the seed.
    private var flags: [String] = []

    var scenarioName: String {
        namedScenario ?? (isServing ? "none" : copyCount > 0 ? "leaders" : "mixed")
    }

    init(_ arguments: ArraySlice<String>, isServing: Bool = false) throws {
        self.isServing = isServing
        var rest = arguments
        while rest.first?.hasPrefix("-") == true, let word = rest.popFirst(), word != "--" {
            let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            switch word {
            case "--stop" where !isServing:
                stopsProgram = true
                flags = flags + [word]
            case "--strict":
                isStrict = true
                flags = flags + [word]
            case "--tls":
                usesTLS = true
                flags = flags + [word]
            default:
                let flag = String(parts[0])
                let value = parts.count == 2 ? String(parts[1]) : rest.popFirst() ?? ""
                try parseFlag(flag, value == "--" ? "" : value)
                if flag != "--seed" { flags += [flag, value] }
            }
        }
        program = Array(rest)
        guard program.isEmpty == isServing || isServing && copyCount > 0 else {
            let problem =
                isServing ? "`serve` takes no program without --copies" : "no program to run"
            throw TestbedError("\(problem): martlet-testbed run [FLAGS] -- PROGRAM")
        }
        guard copyCount > 0 else {
            if leadsCommand != nil { throw TestbedError("--leads needs --copies") }
            return
        }
        guard firstPort == 0 else {
            throw TestbedError("each copy has its own ports in ETCD_ENDPOINTS: remove --port")
        }
        guard isServing || leadsCommand != nil || viewCommand != nil || scenarioName != "leaders"
        else {
            throw TestbedError("--copies needs --leads or --view, or another --scenario")
        }
        stopsProgram = !isServing
    }

    private mutating func parseFlag(_ flag: String, _ value: String) throws {
        func valid<Value>(_ parsed: Value?, _ expected: String) throws -> Value {
            guard let parsed, !value.isEmpty else {
                throw TestbedError("\(flag) needs \(expected), not \"\(printable(value))\"")
            }
            return parsed
        }
        func number(in range: ClosedRange<Int>) -> Int? {
            Int(value).flatMap { range.contains($0) ? $0 : nil }
        }
        switch flag {
        case "--scenario": namedScenario = try valid(value, "a name or a file")
        case "--view": viewCommand = try valid(value, "a shell command")
        case "--values": valuesCommand = try valid(value, "a shell command")
        case "--leads": leadsCommand = try valid(value, "a shell command")
        case "--copies": copyCount = try valid(number(in: 2...5), "a number from 2 to 5")
        case "--trials":
            trialCount = try valid(
                number(in: 1...Self.trialsMax), "a number from 1 to \(Self.trialsMax)")
        case "--seed": seed = try valid(UInt64(value), "a number")
        case "--grace":
            grace = try valid(ScenarioUnit.time.value(of: value[...]), "a time such as 15s")
        case "--warmup":
            warmup = try valid(ScenarioUnit.time.value(of: value[...]), "a time such as 15s")
        case "--timeout":
            timeout = try valid(ScenarioUnit.time.value(of: value[...]), "a time such as 10m")
        case "--ignore":
            let names = Rule.allCases.map { $0.rawValue }.joined(separator: ", ")
            for name in value.split(separator: ",", omittingEmptySubsequences: false) {
                ignoredRules.insert(try valid(Rule(rawValue: String(name)), "rules from \(names)"))
            }
        case "--out": outputDirectory = try valid(value, "a directory")
        case "--server": server = try valid(value, "a program")
        case "--port": firstPort = try valid(number(in: 1...65_533), "a port from 1 to 65533")
        default: throw TestbedError("unknown flag \(printable(flag)); see martlet-testbed --help")
        }
    }

    /// The `martlet` beside this program, or else the one in PATH.
    private static var defaultServer: String {
        guard ProcessArguments.program.contains("/"),
            let resolved = realpath(ProcessArguments.program, nil)
        else { return "martlet" }
        defer { free(resolved) }
        let path = String(cString: resolved)
        let sibling = path[...(path.lastIndex(of: "/") ?? path.startIndex)] + "martlet"
        return access(String(sibling), X_OK) == 0 ? String(sibling) : "martlet"
    }

    /// The shell command that repeats the run.
    var command: String {
        let words =
            [ProcessArguments.program, isServing ? "serve" : "run", "--seed", "\(seed)"]
            + flags + (program.isEmpty ? [] : ["--"] + program)
        return words.map { word in
            let isPlain = word.allSatisfy { $0.isLetter || $0.isNumber || "-_./:=,+@".contains($0) }
            let quoted = "'\(word.replacing("'", with: #"'\''"#))'"
            return isPlain && !word.isEmpty ? word : quoted
        }.joined(separator: " ")
    }

    /// Loads the built-in scenario named `scenarioName`, or else the file at that path.
    func loadScenario() throws -> Scenario {
        let builtIn = builtInScenarios.first { $0.key == scenarioName }?.value
        guard let text = builtIn ?? System.contents(scenarioName) else {
            let reason = String(cString: strerror(errno))
            let names = builtInScenarios.map { $0.key }.joined(separator: ", ")
            throw TestbedError(
                "cannot read the scenario \(scenarioName): \(reason). The built-in scenarios are \(names)"
            )
        }
        let isEmpty = ScenarioLine.all(of: text, file: scenarioName).allSatisfy { $0.words.isEmpty }
        if isEmpty, builtIn == nil {
            throw TestbedError(
                "\(scenarioName) is empty. For a run without faults, use --scenario none")
        }
        let extra = scenarioName == "mixed" && viewCommand != nil ? "\nfault busy\nfault stale" : ""
        var scenario = try Scenario(text + extra, file: scenarioName)
        if let trialCount, case let rules = scenario.rules, !rules.isEmpty {
            scenario.rules = (0..<trialCount).map { rules[$0 % rules.count] }
        }
        scenario.warmup = warmup
        scenario.grace = grace ?? scenario.grace
        guard scenario.grace >= .seconds(1) else {
            throw TestbedError("the grace period must be 1s or more")
        }
        return scenario
    }
}
