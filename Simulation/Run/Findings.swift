// Findings.swift: failures from earlier local runs, used to report each failure as new, known or gone.
// Belongs here: the findings file and matching. Never here: running seeds (SeedSweep.swift).
// Each line is tab-separated: rule, scenario file, seed, and `short` or `whole`. Failures of the same rule in the same
// scenario are one finding, regardless of the seed. The file is safe to delete; every failure is then new again.

import Lab

/// A rule violation by one seed of a scenario.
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

    /// Parses a line of the findings file; returns nil if it is malformed.
    init?(_ line: Substring) {
        let parts = line.split(separator: "\t", omittingEmptySubsequences: false)
        guard parts.count == 4, let seed = UInt64(parts[2]) else { return nil }
        self.init(
            rule: String(parts[0]), scenario: String(parts[1]), seed: seed,
            isShort: parts[3] == Self.short)
    }

    /// Whether both findings presumably come from the same bug.
    func matches(_ other: Finding) -> Bool { rule == other.rule && scenario == other.scenario }

    var text: String { "`\(rule)` in \(scenario), seed \(seed)" }
}

/// The findings that are not known to be fixed.
struct Findings {
    private let path: String
    private(set) var all: [Finding] = []

    /// - Parameter folder: the directory of the findings file; a missing file means no findings.
    init(in folder: String) {
        path = "\(folder)/findings.txt"
        for line in (System.contents(path) ?? "").split(separator: "\n") {
            // Skip duplicates: a run that traps appends its line without reading the file.
            guard let finding = Finding(line), !all.contains(where: finding.matches) else {
                continue
            }
            all.append(finding)
        }
    }

    /// Returns the file path and the line that the signal handler appends if the run traps.
    func entry(for finding: Finding) -> (path: String, line: String) { (path, finding.line + "\n") }

    /// Stores a finding if it is new, and returns a report line that says whether it is new or known.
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

    mutating func remove(_ finding: Finding) {
        all.removeAll { $0 == finding }
        save()
    }

    private func save() {
        // A failed write is not fatal: the next run merely reports known findings as new.
        _ = System.didWrite(all.map { $0.line + "\n" }.joined(), toFile: path)
    }
}
