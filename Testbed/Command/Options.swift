// Options.swift: the command line of `martlet-testbed run` and `serve`.
// Belongs here: flags, their defaults and the help text. Never here: what a run does (Run.swift).

import Glibc
import Lab
import Machine
import SimulationShared

struct Options {
    static let usage = """
        Usage: martlet-testbed run [FLAGS] -- PROGRAM [ARGUMENT...]
               martlet-testbed serve [FLAGS]
               martlet-testbed scenarios [NAME]

        Starts a three-member cluster on loopback, runs PROGRAM with the members' URLs in ETCD_ENDPOINTS, injects
        faults, and reports the program's mistakes. `serve` prints the variables as one line of JSON instead, and
        runs until its standard input closes. `scenarios` lists the built-in scenarios, or prints one.

          --scenario NAME|FILE  The faults to inject (default: mixed; for `serve`, none).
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

        Exit status: 0 passed, 1 findings, 2 the testbed could not run, 3 not tested, 4 the program failed.
        """

    var scenarioName = "mixed"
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
    /// Empty for `serve`.
    private(set) var program: [String] = []
    /// The flags as they were given, without the seed.
    private var flags: [String] = []

    init(_ arguments: ArraySlice<String>, hasProgram: Bool = true) throws {
        if !hasProgram { scenarioName = "none" }
        var rest = arguments
        while rest.first?.hasPrefix("-") == true, let word = rest.popFirst(), word != "--" {
            let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            switch word {
            case "--stop" where hasProgram:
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
        guard program.isEmpty != hasProgram else {
            let problem = hasProgram ? "no program to run" : "`serve` takes no program"
            throw TestbedError("\(problem): martlet-testbed run [FLAGS] -- PROGRAM")
        }
    }

    private mutating func parseFlag(_ flag: String, _ value: String) throws {
        func valid<Value>(_ parsed: Value?, _ expected: String) throws -> Value {
            guard let parsed, !value.isEmpty else {
                throw TestbedError("\(flag) needs \(expected), not \"\(printable(value))\"")
            }
            return parsed
        }
        switch flag {
        case "--scenario": scenarioName = try valid(value, "a name or a file")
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
        case "--port":
            let port = Int(value).flatMap { (1...65_533).contains($0) ? $0 : nil }
            firstPort = try valid(port, "a port from 1 to 65533")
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
            [ProcessArguments.program, program.isEmpty ? "serve" : "run", "--seed", "\(seed)"]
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
        var scenario = try Scenario(text, file: scenarioName)
        scenario.grace = grace ?? scenario.grace
        guard scenario.grace >= .seconds(1) else {
            throw TestbedError("the grace period must be 1s or more")
        }
        return scenario
    }
}
