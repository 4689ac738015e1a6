// CommandLineOptions.swift: the flags of `martlet-sim`.
// Belongs here: parsing the flags, and formatting replay commands. Never here: acting on them (SeedSweep.swift).

import Lab
import Simulation

struct OptionError: Error, CustomStringConvertible {
    let description: String
}

struct CommandLineOptions {
    /// The single seed to run; nil to run a batch of seeds.
    var seed: UInt64?
    /// The first seed of a batch; nil to derive it from the clock.
    var from: UInt64?
    /// The maximum number of seeds; nil to run until the time limit.
    var count: Int?
    /// The time limit of a batch, or of the search for each planted bug with `--ledger`.
    var seconds = 60.0
    /// Scenario files; empty means every scenario in `folder`.
    var scenarios: [String] = []
    var folder: String
    /// The output path for the trace; requires a single seed and scenario.
    var trace: String?
    /// The output path for the HTML timeline; requires a single seed and scenario.
    var picture: String?
    /// The directory for the files of a failing seed and the findings; `make sim-build` creates the default.
    var output = ".build-sim"
    /// Whether each run is shortened to a few virtual seconds.
    var isShort = false
    /// Selects the parts of the seed's run to keep (`--only`).
    var change = RunChange()
    /// Whether the batch continues after a failing seed.
    var keepsGoing = false
    /// Whether each seed runs twice, to check determinism.
    var runsTwice = false
    /// Whether one line is printed per seed.
    var isVerbose = false
    /// Whether fault and coverage counters are printed at the end.
    var showsCounters = false
    var skipsMinimization = false
    /// Whether to skip a failing seed's trace, timeline and minimization, and to leave the findings file alone.
    var writesNoFiles = false
    var plant: PlantedBug?
    /// The output path for the table of planted bugs.
    var ledger: String?
    var wantsBenchmarks = false
    var wantsHelp = false

    static let help = """
        : runs deterministic simulations of whole clusters and checks their invariants.
          --seed N          run only this seed
          --from N          first seed of a batch (default: derived from the clock)
          --count N         maximum number of seeds
          --time SECONDS    time limit of a batch, or per planted bug (default: 60; none with --count)
          --scenario FILE   scenario to run; repeatable (default: all in --folder)
          --folder DIR      directory of scenario files
          --trace FILE      write the trace, one line per event; needs --seed and one --scenario
          --picture FILE    write an HTML timeline; needs --seed and one --scenario
          --output DIR      directory for the files of a failing seed (default: .build-sim)
          --short           shorten runs to a few seconds and inject faults more often
          --only PARTS      run only these parts of the seed, as printed in a failure report:
                            "faults=isolate,power:2; operations=3,17-20; workloads=0; clients=1; ms=1200; calm"
          --keep-going      continue after a failing seed
          --twice           check determinism: run each seed twice and compare trace hashes
          --verbose         print one line per seed
          --counters        print fault and coverage counters at the end
          --no-minimise     do not minimize a failing run
          --no-files        do not write the trace and timeline of a failing seed
          --plant NAME      enable a planted bug to check that it is detected
          --ledger FILE     search for every planted bug and write the results table
          --figures         benchmark the simulator and its checkers
        """

    /// - Parameter folder: the default scenario directory, which `--folder` overrides.
    init(_ arguments: [String], folder: String) throws(OptionError) {
        self.folder = folder
        var rest = arguments[...]
        var hasTime = false
        while let flag = rest.popFirst() {
            switch flag {
            case "--seed": seed = try Self.number(flag, &rest)
            case "--from": from = try Self.number(flag, &rest)
            case "--count":
                count = Int(clamping: try Self.number(flag, &rest))
                guard count != 0 else {
                    throw OptionError(description: "--count 0 would run nothing: use 1 or more")
                }
                if !hasTime { seconds = .infinity }
            case "--time":
                seconds = Double(try Self.number(flag, &rest))
                hasTime = true
            case "--scenario": scenarios.append(try Self.value(flag, &rest))
            case "--folder": self.folder = try Self.value(flag, &rest)
            case "--trace": trace = try Self.value(flag, &rest)
            case "--picture": picture = try Self.value(flag, &rest)
            case "--output": output = try Self.value(flag, &rest)
            case "--twice": runsTwice = true
            case "--short": isShort = true
            case "--only": change = try Self.parts(try Self.value(flag, &rest))
            case "--keep-going": keepsGoing = true
            case "--verbose": isVerbose = true
            case "--counters": showsCounters = true
            case "--no-minimise": skipsMinimization = true
            case "--no-files": writesNoFiles = true
            case "--plant": plant = try Self.bug(try Self.value(flag, &rest))
            case "--ledger": ledger = try Self.value(flag, &rest)
            case "--figures": wantsBenchmarks = true
            case "--help", "-h": wantsHelp = true
            default:
                throw OptionError(description: "unknown flag \(flag): see --help")
            }
        }
        if seed != nil, from != nil || count != nil {
            throw OptionError(
                description: "--seed runs one seed: --from and --count are for batches")
        }
        let ofOneSeed = [
            ("--trace", trace != nil), ("--picture", picture != nil),
            ("--only", change != RunChange()),
        ]
        for (flag, isGiven) in ofOneSeed where isGiven && seed == nil {
            throw OptionError(description: "\(flag) applies to one seed: select it with --seed")
        }
        // With several scenarios, each run would overwrite the previous run's file.
        for (flag, file) in [("--trace", trace), ("--picture", picture)]
        where file != nil && scenarios.count != 1 {
            throw OptionError(
                description: "\(flag) applies to one scenario: pass exactly one --scenario")
        }
    }

    private static func parts(_ text: String) throws(OptionError) -> RunChange {
        do throws(RunChangeError) {
            return try RunChange(text)
        } catch {
            throw OptionError(description: "--only: \(error)")
        }
    }

    private static func bug(_ name: String) throws(OptionError) -> PlantedBug {
        guard let bug = PlantedBug.all.first(where: { $0.name == name }) else {
            let names = PlantedBug.all.map(\.name).joined(separator: ", ")
            throw OptionError(
                description: "no bug `\(name)` can be planted in this build; available: \(names)")
        }
        return bug
    }

    private static func value(
        _ flag: String, _ rest: inout ArraySlice<String>
    ) throws(OptionError) -> String {
        guard let value = rest.popFirst() else {
            throw OptionError(description: "\(flag) needs a value")
        }
        return value
    }

    private static func number(
        _ flag: String, _ rest: inout ArraySlice<String>
    ) throws(OptionError) -> UInt64 {
        let text = try value(flag, &rest)
        guard let number = UInt64(text) else {
            throw OptionError(
                description: "\(flag) needs a whole number from 0 to \(UInt64.max), not `\(text)`")
        }
        return number
    }
}

extension CommandLineOptions {
    var scenariosOfFolder: [String] {
        System.list(folder, ending: ".txt").map { "\(folder)/\($0)" }
    }

    /// Returns the replay command, including every option that affects a run.
    ///
    /// - Parameters:
    ///   - choice: the flags that select seeds and scenarios.
    ///   - change: selects the parts of the run to keep, and becomes `--only`.
    func command(_ choice: [String], leavingOut change: RunChange = RunChange()) -> String {
        var words = Array(CommandLine.arguments.prefix(1)) + choice
        if isShort { words.append("--short") }
        if let plant { words += ["--plant", plant.name] }
        if change != RunChange() { words += ["--only", change.description] }
        return words.map(Self.quoted).joined(separator: " ")
    }

    /// Quotes a word for a POSIX shell, if necessary.
    private static func quoted(_ word: String) -> String {
        let isPlain = word.allSatisfy { $0.isLetter || $0.isNumber || "-_./=:,+".contains($0) }
        if isPlain, !word.isEmpty { return word }
        // Escape each single quote: close the quoted string, add a literal quote, and reopen the string.
        let inner = word.replacing("'", with: "'\\''")
        return "'\(inner)'"
    }
}
