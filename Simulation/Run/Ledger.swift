// Ledger.swift: which planted bugs are found, and after how many seeds.
// Belongs here: running a batch for each bug, the table. Never here: the bugs (library Simulation).
// Each search runs in a child process, because some bugs are detected by a precondition failure.

import Glibc
import Lab
import Simulation

private struct LedgerLine {
    let bug: PlantedBug
    /// The number of seeds needed to detect the bug; nil if it was not detected.
    let seeds: UInt64?
    /// The rule whose violation revealed the bug.
    let rule: String

    var searchedScenarios: String {
        let names = bug.scenarios.map { "`\($0)`" }
        return names.isEmpty ? "all" : names.joined(separator: ", ")
    }
}

struct Ledger {
    private let options: CommandLineOptions
    private static let firstSeed: UInt64 = 1

    init(_ options: CommandLineOptions) throws(OptionError) {
        guard !PlantedBug.all.isEmpty else {
            throw OptionError(
                description: "this build has no planted bugs: build with `make sim-build`")
        }
        self.options = options
        guard System.didWrite("", toFile: output) else {
            throw OptionError(
                description: "\(output) cannot be written: choose a directory with --output")
        }
    }

    /// Writes the table; true if every bug was found.
    func run(to path: String) -> Bool {
        var lines: [LedgerLine] = []
        for bug in PlantedBug.all {
            let line = detect(for: bug)
            lines.append(line)
            System.printLine(
                "\(bug.name): \(line.seeds.map { "seed \($0), \(line.rule)" } ?? "not found")")
        }
        guard
            System.didWrite(
                Self.table(lines, seconds: Int(options.seconds)), toFile: path)
        else {
            System.printError("\(path): cannot be written")
            return false
        }
        System.printLine("wrote \(path)")
        return lines.allSatisfy { $0.seeds != nil }
    }

    /// Runs seeds until one detects the bug or the time limit expires.
    private func detect(for bug: PlantedBug) -> LedgerLine {
        let focus = bug.scenarios.map { "\(options.folder)/\($0).txt" }
        var files = options.scenarios.isEmpty ? focus : options.scenarios
        if files.isEmpty { files = options.scenariosOfFolder }
        let end = System.monotonicSeconds + options.seconds
        var next = Self.firstSeed
        while !files.isEmpty, System.monotonicSeconds < end {
            let seconds = Int(end - System.monotonicSeconds) + 1
            guard let found = search(for: bug, from: next, in: files, seconds: seconds) else {
                break
            }
            let offset = Int(found.seed - next) % files.count
            let file = files[offset]
            if isClean(found.seed, file) {
                return LedgerLine(
                    bug: bug, seeds: found.seed - Self.firstSeed + 1, rule: found.rule)
            }
            System.printError("seed \(found.seed) of \(file) also fails without \(bug.name)")
            // Rotate the files so that the following seeds map to the same scenarios as before.
            files = Array(files[(offset + 1)...] + files[...offset])
            next = found.seed + 1
        }
        return LedgerLine(bug: bug, seeds: nil, rule: "")
    }

    /// Returns the first seed that fails with the bug planted, and the violated rule; nil if none fails in time.
    private func search(
        for bug: PlantedBug, from first: UInt64, in files: [String], seconds: Int
    ) -> (seed: UInt64, rule: String)? {
        let arguments = [
            "--plant", bug.name, "--from", "\(first)", "--count", "1000000", "--time",
            "\(seconds)", "--no-minimise", "--no-files",
        ]
        _ = System.runSelf(arguments + files.flatMap { ["--scenario", $0] }, output: output)
        for line in (System.contents(output) ?? "").split(separator: "\n")
        where line.hasPrefix("seed ") {
            let words = line.split(separator: " ", maxSplits: 2)
            guard let seed = UInt64(words[1].prefix { $0 != ":" }) else { continue }
            let rest = words.count > 2 ? words[2] : ""
            // "was stopped" means that SIGINT or SIGTERM interrupted the search.
            return rest.hasPrefix("was stopped") ? nil : (seed, Self.rule(rest))
        }
        return nil
    }

    /// Whether a seed passes without the planted bug; only then can its failure be attributed to the bug.
    private func isClean(_ seed: UInt64, _ file: String) -> Bool {
        System.runSelf(
            ["--seed", "\(seed)", "--scenario", file, "--no-files"], output: output)
    }

    /// The file that captures the output of child processes.
    private var output: String { "\(options.output)/ledger.txt" }

    /// Extracts the violated rule from a failing seed's output; a trap or a timeout maps to a pseudo-rule.
    private static func rule(_ text: Substring) -> String {
        if text.hasPrefix("trapped") { return "precondition" }
        if text.hasPrefix("did not end") { return "no end" }
        return String(text.prefix { $0 != ":" })
    }

    private static func table(_ lines: [LedgerLine], seconds: Int) -> String {
        let found = lines.compactMap(\.seeds).sorted()
        let median = found.isEmpty ? 0 : found[found.count / 2]
        let rows = lines.map { line in
            "| `\(line.bug.name)` | \(line.bug.summary) | \(line.seeds.map(String.init) ?? "not found") "
                + "| `\(line.rule)` | \(line.searchedScenarios) |"
        }
        return """
            # Ledger of planted bugs

            A planted bug is a deliberate defect that a simulation build can enable (`martlet-sim --plant NAME`) to test
            the [simulator](../Documentation/internals/Simulation.md). \
            Each row gives the number of seeds needed to detect the bug, the rule that
            detected it and the scenarios searched. Seeds start at \(firstSeed) and cycle through those scenarios.
            A seed that also fails without the bug is not counted.

            `make sim-ledger` generates this file; `TIME` sets the time limit per bug. An undetected bug needs more
            seeds or a new targeted fault.

            With at most \(seconds) seconds per bug: \(found.count) of \(lines.count) detected. \
            Median number of seeds: \(median).

            | Bug | Description | Seeds | Detected by | Scenarios |
            |---|---|---|---|---|
            \(rows.joined(separator: "\n"))

            ## Historical etcd bugs

            etcd's robustness tests list these bugs (`tests/robustness/README.md` in its repository). Each is planted \
            here in the form that it would take in Martlet.

            | Issue | Bug in etcd | Planted as | Seeds to detect |
            |---|---|---|---|
            \(etcdRows(lines).joined(separator: "\n"))

            """
    }

    private static func etcdRows(_ lines: [LedgerLine]) -> [String] {
        EtcdBug.all.map { etcdBug in
            let seeds = etcdBug.bugs.map { name in
                lines.first { $0.bug.name == name }?.seeds.map(String.init) ?? "not found"
            }
            let bugs = etcdBug.bugs.map { "`\($0)`" }.joined(separator: ", ")
            return "| [#\(etcdBug.issue)](https://github.com/etcd-io/etcd/issues/\(etcdBug.issue)) "
                + "| \(etcdBug.summary) | \(bugs.isEmpty ? "not applicable: \(etcdBug.reason)" : bugs) "
                + "| \(seeds.joined(separator: ", ")) |"
        }
    }
}
