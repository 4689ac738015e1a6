// CommandLineOptions.swift: the flags of `martlet-sim`.
// Belongs here: reading them, and writing them as a command again. Never here: acting on them (SeedSweep.swift).

import Lab
import Simulation

/// What is wrong with the command line.
struct OptionError: Error, CustomStringConvertible {
    let description: String
}

/// What was asked for.
struct CommandLineOptions {
    /// The one seed to run; nil for a batch of fresh ones.
    var seed: UInt64?
    /// The first seed of a batch; nil for one by the clock.
    var from: UInt64?
    /// Seeds to run at most; nil for as many as fit into the time.
    var count: Int?
    /// Seconds that a batch may take.
    var seconds = 60.0
    /// Scenario files; all of the folder if none are given.
    var scenarios: [String] = []
    var folder: String
    /// Where the trace of a single seed and scenario goes.
    var trace: String?
    /// Where its picture goes.
    var picture: String?
    /// Where the files of a failing seed go; the folder is there wherever this was built as the Makefile does.
    var output = ".build-sim"
    /// Worlds last a few seconds only.
    var isShort = false
    /// What is left out of the seed's run.
    var change = RunChange()
    /// A failing seed does not end the batch.
    var keepsGoing = false
    /// Each seed runs twice, and both runs have to agree.
    var runsTwice = false
    /// Prints one line for each seed.
    var isVerbose = false
    /// A batch also says what happened how often, and what never did.
    var showsCounters = false
    /// A failing seed is reported as it is.
    var skipsMinimization = false
    /// A failing seed leaves no files.
    var writesNoFiles = false
    /// The mistake to plant.
    var plant: PlantedBug?
    /// Where the table of planted bugs goes.
    var ledger: String?
    /// Measures the simulator's own speed.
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

    /// - Parameter folder: where scenarios are unless the arguments say otherwise.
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
        // Each run would write over the file of the one before.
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
    /// The files of all scenarios in the folder.
    var scenariosOfFolder: [String] {
        System.list(folder, ending: ".txt").map { "\(folder)/\($0)" }
    }

    /// The command that makes the same worlds again: whatever changes a world is in it.
    ///
    /// - Parameters:
    ///   - choice: the flags that say which seeds of which scenarios.
    ///   - change: what is left out.
    func command(_ choice: [String], leavingOut change: RunChange = RunChange()) -> String {
        var words = Array(CommandLine.arguments.prefix(1)) + choice
        if isShort { words.append("--short") }
        if let plant { words += ["--plant", plant.name] }
        if change != RunChange() { words += ["--only", change.description] }
        return words.map(Self.quoted).joined(separator: " ")
    }

    /// A word as shells take it.
    private static func quoted(_ word: String) -> String {
        let isPlain = word.allSatisfy { $0.isLetter || $0.isNumber || "-_./=:,+".contains($0) }
        if isPlain, !word.isEmpty { return word }
        // A quote ends the quoted part, stands for itself, and begins the next.
        let inner = word.replacing("'", with: "'\\''")
        return "'\(inner)'"
    }
}
