// Report.swift: the result of a run, its exit status and its summary.
// Belongs here: the verdict, and the human-readable summary. Never here: files (Report+Files.swift).

import Etcd
import Formatting

struct Report {
    /// The cases are in the order of their precedence.
    enum Verdict: String {
        case incomplete, findings
        case programFailed = "program-failed"
        case faultMissed = "fault-missed"
        case notTested = "not-tested"
        case passed

        var exitStatus: Int32 {
            switch self {
            case .passed: 0
            case .findings: 1
            case .incomplete: 2
            case .faultMissed, .notTested: 3
            case .programFailed: 4
            }
        }
    }

    enum RuleResult: String {
        case failed, suspected, ignored, passed, undecided
        case notExercised = "not-exercised"
    }

    let options: Options
    let journal: Journal
    /// The whole run, or one test.
    let tests: [TestRecord]
    var needsCoverage = false

    /// The program's exit status; nil while it runs, or if the testbed stopped it.
    var programStatus: Int32?
    /// Why the run ended early; nil if it completed.
    var interruption: String?
    /// The time limit, if it has ended the run.
    var expiredTimeout: UInt64?

    /// Whether the program exited with an error, or, with `--stop`, exited before the testbed stopped it.
    var hasProgramFailed: Bool { programStatus.map { $0 != 0 || options.stopsProgram } ?? false }

    func fails(_ finding: Finding) -> Bool { options.isStrict || !finding.isSuspicion }

    var faults: [Fault] { tests.flatMap { $0.faults }.sorted { $0.id < $1.id } }
    var findings: [Finding] { tests.flatMap { $0.findings } }

    var remarks: [String] { tests.flatMap { $0.remarks } }

    func only(_ test: TestRecord) -> Report {
        Report(options: options, journal: journal, tests: [test], needsCoverage: needsCoverage)
    }

    func result(of rule: Rule) -> RuleResult {
        let violations = findings.filter { $0.rule == rule }
        if !violations.isEmpty { return violations.contains(where: fails) ? .failed : .suspected }
        if tests.contains(where: { $0.ignored.contains(rule) }) { return .ignored }
        if tests.contains(where: { $0.undecided[rule] != nil }) { return .undecided }
        return tests.contains { $0.passed.contains(rule) } ? .passed : .notExercised
    }

    /// Why the run cannot pass, even if its faults hit and nothing failed.
    var doubts: [String] {
        var doubts = Rule.allCases.compactMap { rule -> String? in
            switch result(of: rule) {
            case .suspected:
                "\(rule.rawValue) is suspected; if the program is right, pass --ignore \(rule.rawValue)"
            case .undecided: tests.lazy.compactMap { $0.undecided[rule] }.first
            default: nil
            }
        }
        if expiredTimeout != nil { doubts.append("the run timed out") }
        // An optional `race` alone does not show what the other faults were meant to test.
        let hits = faults.filter { $0.proof != nil && ($0.isRequired || $0.kind != .race) }
        if hits.isEmpty { doubts.append("no fault tested the program") }
        let isAnyJudged = hits.contains { $0.isJudged }
        if let fault = hits.first(where: { $0.lacksJudgment || !isAnyJudged }) {
            doubts.append(
                "the program showed no recovery from `\(fault.text)` that a rule could judge")
        }
        for feature in Feature.allCases
        where needsCoverage && tests.contains(where: { $0.features.contains(feature) }) {
            guard
                feature.rules.allSatisfy({
                    result(of: $0) == .notExercised && !options.ignoredRules.contains($0)
                })
            else { continue }
            doubts.append(
                "the program uses \(feature.rawValue), but \(feature.rules[0].rawValue) was not exercised"
            )
        }
        for test in tests where tests.count > 1 && test.hasVerdict && !test.faults.isEmpty {
            if only(test).verdict == .notTested {
                doubts.append("\(test.name ?? "a test") was not judged")
            }
        }
        return doubts
    }

    var verdict: Verdict {
        if interruption != nil { return .incomplete }
        if findings.contains(where: fails) { return .findings }
        if hasProgramFailed { return .programFailed }
        let faults = faults
        if faults.contains(where: { $0.isMissed(among: faults) }) { return .faultMissed }
        return doubts.isEmpty ? .passed : .notTested
    }

    var conclusion: String {
        let suspicions = findings.count { $0.isSuspicion }
        let counts = [
            "\(faults.count { $0.proof != nil }) of \(Units.count(faults.count, "fault")) hit",
            "\(Rule.allCases.count { result(of: $0) == .passed }) of \(Rule.allCases.count) rules passed",
            Units.count(findings.count - suspicions, "finding"),
            Units.count(suspicions, "suspicion"),
        ].joined(separator: ", ")
        switch verdict {
        case .incomplete: return "INCOMPLETE: \(interruption ?? ""); \(counts)"
        case .findings:
            let failed = Rule.allCases.filter { result(of: $0) == .failed }.map { $0.rawValue }
            return "FAILED: \(failed.joined(separator: ", ")); \(counts)"
        case .programFailed:
            let early = options.stopsProgram ? " before it was stopped" : ""
            return "FAILED: the program exited with status \(programStatus ?? 0)\(early); \(counts)"
        case .faultMissed: return "NOT TESTED: \(counts)"
        case .notTested:
            let title = findings.isEmpty ? "NOT TESTED" : "IN DOUBT"
            return "\(title): \(doubts.joined(separator: "; ")); \(counts)"
        case .passed: return "PASSED: \(counts)"
        }
    }

    func text(of finding: Finding, in test: TestRecord) -> String {
        let place = test.name.map { ", test: \($0)" } ?? ""
        let title = "\(finding.isSuspicion ? "SUSPICION" : "FINDING") \(finding.rule.rawValue)"
        let lines =
            finding.evidence + [
                "Consequence: \(finding.rule.consequence)", "Fix: \(finding.rule.fix)",
            ]
        return (["\(title) in \(finding.client.name), fault: \(finding.faultText)\(place)"] + lines)
            .joined(separator: "\n  ")
    }

    private func line(for rule: Rule) -> String {
        let result = result(of: rule)
        let label = result.rawValue.replacing("-", with: " ")
        let hint = result == .notExercised ? rule.scenario.map { " (scenario \($0))" } : nil
        return
            "  \(label)\(String(repeating: " ", count: 14 - label.count))\(rule.rawValue)\(hint ?? "")"
    }

    var summary: String {
        var lines = ["", "martlet-testbed: scenario \(options.scenarioName), seed \(options.seed)"]
        lines += faults.map {
            "  \($0.proof == nil ? "missed" : "hit   ") \($0.text): \($0.outcome)"
        }
        lines += [""] + Rule.allCases.map(line)
        lines += tests.flatMap { test in test.findings.map { "\n" + text(of: $0, in: test) } }
        lines += [""] + remarks
        if verdict != .passed, let key = tests.compactMap({ $0.inventedKey }).last?.text {
            lines.append(
                "The testbed created \(key) with the value \"testbed\". If the program cannot parse that, use --values."
            )
        }
        if let expiredTimeout {
            let advice =
                options.stopsProgram ? "" : ", or use --stop if the program is not meant to exit"
            lines.append(
                "The run timed out after \(durationText(expiredTimeout)). Raise --timeout\(advice)."
            )
        }
        if journal.requestCount == 0 {
            lines.append("The program sent no v3 request. It finds the cluster in ETCD_ENDPOINTS.")
        }
        if verdict == .findings, !options.stopsProgram, tests.count == 1, !tests[0].hasVerdict {
            lines.append(
                "A test suite should call POST $MARTLET_TESTBED_URL/verdict at the end of each test."
            )
        }
        if verdict != .passed, !options.isServing {
            lines.append("Repeat: \(options.command)")
        }
        return (lines + [conclusion]).joined(separator: "\n")
    }
}
