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
    var keepsFailure = false
    /// A failing seed leaves no files.
    var leavesNoFiles = false
    /// The mistake to plant.
    var plant: PlantedBug?
    /// Where the table of planted bugs goes.
    var ledger: String?
    /// Measures the simulator's own speed.
    var wantsFigures = false
    var wantsHelp = false

    static let help = """
        : runs whole clusters under virtual time, looking for broken promises.
          --seed N          run this seed alone
          --from N          the first seed of a batch (by the clock if left out)
          --count N         run so many seeds at most
          --time SECONDS    how long a batch, or the search for a planted bug, may take (60)
          --scenario FILE   a scenario; may be given more than once (all of --folder if left out)
          --folder DIR      where scenarios are
          --trace FILE      write the trace of the seed, one line for each event; of one scenario
          --picture FILE    draw the seed's run as HTML; of one scenario
          --output DIR      where the files of a failing seed go (.build-sim)
          --short           worlds of a few seconds, with as many faults
          --only PARTS      leave all else out of the seed's run, as the report of a failure names it:
                            "faults=isolate,power:2; operations=3,17-20; workloads=0; clients=1; ms=1200; calm"
          --keep-going      go on after a failing seed
          --twice           run each seed twice and compare the hashes of the traces
          --verbose         a line for each seed
          --counters        say in the end what happened how often, and what never did
          --no-minimise     report a failing seed as it is
          --no-files        leave no files of a failing seed
          --plant NAME      plant a mistake, to see it found
          --ledger FILE     look for every planted mistake and write the table
          --figures         measure how fast the simulator and its checkers are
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
                    throw OptionError(description: "--count 0 would run nothing: 1 or more")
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
            case "--no-minimise": keepsFailure = true
            case "--no-files": leavesNoFiles = true
            case "--plant": plant = try Self.bug(try Self.value(flag, &rest))
            case "--ledger": ledger = try Self.value(flag, &rest)
            case "--figures": wantsFigures = true
            case "--help", "-h": wantsHelp = true
            default:
                throw OptionError(description: "unknown flag \(flag): --help lists those there are")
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
            throw OptionError(description: "\(flag) is of one seed: name it with --seed")
        }
        // Each run would write over the file of the one before.
        for (flag, file) in [("--trace", trace), ("--picture", picture)]
        where file != nil && scenarios.count != 1 {
            throw OptionError(
                description: "\(flag) is of one scenario: name just that one with --scenario")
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
                description: "no bug `\(name)` can be planted in this build; there are: \(names)")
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
