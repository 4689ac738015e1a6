// Findings.swift: what earlier runs here have found, so that each finding can be called new, known or gone.
// Belongs here: the file, and comparing. Never here: running seeds (SeedSweep.swift).
// A line each: rule, scenario file, seed, and `short` or `whole`, with tabs between. One rule in one scenario is one
// finding, whatever the seed. The file may be deleted at any time: then all is new again.

import Lab

/// A rule that a seed of a scenario has broken.
struct Finding: Equatable {
    let rule: String
    let scenario: String
    let seed: UInt64
    let isShort: Bool

    var line: String {
        "\(rule)\t\(scenario)\t\(seed)\t\(isShort ? Self.short : Self.whole)"
    }

    private static let short = "short"
    private static let whole = "whole"

    init(rule: String, scenario: String, seed: UInt64, isShort: Bool) {
        self.rule = rule
        self.scenario = scenario
        self.seed = seed
        self.isShort = isShort
    }

    /// Reads a line; nil if it is none.
    init?(_ line: Substring) {
        let parts = line.split(separator: "\t", omittingEmptySubsequences: false)
        guard parts.count == 4, let seed = UInt64(parts[2]) else { return nil }
        self.init(
            rule: String(parts[0]), scenario: String(parts[1]), seed: seed,
            isShort: parts[3] == Self.short)
    }

    /// Whether both are the same mistake, as far as a program can tell.
    func matches(_ other: Finding) -> Bool { rule == other.rule && scenario == other.scenario }

    /// As reports show it.
    var text: String { "`\(rule)` in \(scenario), seed \(seed)" }
}

/// All findings that are not known to be gone.
struct Findings {
    private let path: String
    private(set) var all: [Finding] = []

    /// - Parameter folder: where the file lies; there need not be any.
    init(in folder: String) {
        path = "\(folder)/findings.txt"
        for line in (System.contents(path) ?? "").split(separator: "\n") {
            // A run that trapped adds its line whatever is there.
            guard let finding = Finding(line), !all.contains(where: finding.matches) else {
                continue
            }
            all.append(finding)
        }
    }

    /// What a run adds to the file that ends by a trap.
    func entry(for finding: Finding) -> (path: String, line: String) { (path, finding.line + "\n") }

    /// Takes a finding; says whether it is new.
    mutating func record(_ finding: Finding) -> String {
        if let known = all.first(where: finding.matches) {
            return known.seed == finding.seed
                ? "known: this seed violated the same rule before"
                : "known: seed \(known.seed) violated the same rule in this scenario"
        }
        all.append(finding)
        save()
        return "new: first violation of this rule in this scenario"
    }

    /// Forgets a finding that is no more.
    mutating func remove(_ finding: Finding) {
        all.removeAll { $0 == finding }
        save()
    }

    private func save() {
        // Without it the next run takes for new what is not: no reason to end this one.
        _ = System.didWrite(all.map { $0.line + "\n" }.joined(), toFile: path)
    }
}
