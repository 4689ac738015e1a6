// Report.swift: the result of a run, its exit status and its summary.
// Belongs here: the verdict, and the human-readable summary. Never here: files (Report+Files.swift).

import Formatting

struct Report {
    /// The cases are in the order of their precedence, and their values are the exit statuses.
    enum Verdict: Int32 {
        case incomplete = 2
        case findings = 1
        case programFailed = 4
        case faultMissed = 3
        case passed = 0

        var name: String {
            switch self {
            case .incomplete: "incomplete"
            case .findings: "findings"
            case .programFailed: "program-failed"
            case .faultMissed: "fault-missed"
            case .passed: "passed"
            }
        }
    }

    let options: Options
    let journal: Journal
    let faults: [Fault]
    /// The program's exit status; nil while it runs, or if the testbed stopped it.
    var programStatus: Int32?
    /// Why the run ended early; nil if it completed.
    var interruption: String?

    /// Whether the program exited with an error, or, with `--stop`, exited before the testbed stopped it.
    var hasProgramFailed: Bool { programStatus.map { $0 != 0 || options.stopsProgram } ?? false }

    func fails(_ finding: Finding) -> Bool { options.isStrict || !finding.isSuspicion }

    /// Whether a fault fails the run by affecting no client: it was required, or no other fault affected one either.
    func isMissed(_ fault: Fault) -> Bool {
        fault.proof == nil && (fault.isRequired || faults.allSatisfy { $0.proof == nil })
    }

    var verdict: Verdict {
        if interruption != nil { return .incomplete }
        if journal.findings.contains(where: fails) { return .findings }
        if hasProgramFailed { return .programFailed }
        return faults.contains(where: isMissed) ? .faultMissed : .passed
    }

    var conclusion: String {
        let suspicions = journal.findings.count { $0.isSuspicion }
        let counts = [
            "\(faults.count { $0.proof != nil }) of \(Units.count(faults.count, "fault")) hit",
            Units.count(journal.findings.count - suspicions, "finding"),
            Units.count(suspicions, "suspicion"),
        ].joined(separator: ", ")
        switch verdict {
        case .incomplete: return "INCOMPLETE: \(interruption ?? ""); \(counts)"
        case .findings: return "FAILED: \(counts)"
        case .programFailed:
            let early = options.stopsProgram ? " before it was stopped" : ""
            return "FAILED: the program exited with status \(programStatus ?? 0)\(early); \(counts)"
        case .faultMissed: return "NOT TESTED: \(counts)"
        case .passed: return "PASSED: \(counts)"
        }
    }

    func text(of finding: Finding) -> String {
        let title = "\(finding.isSuspicion ? "SUSPICION" : "FINDING") \(finding.rule.rawValue)"
        let lines =
            finding.evidence + [
                "Consequence: \(finding.rule.consequence)", "Fix: \(finding.rule.fix)",
            ]
        return (["\(title) in \(finding.client), fault: \(finding.fault)"] + lines)
            .joined(separator: "\n  ")
    }

    var summary: String {
        var lines = ["", "martlet-testbed: scenario \(options.scenarioName), seed \(options.seed)"]
        lines += faults.map {
            "  \($0.proof == nil ? "missed" : "hit   ") \($0.text): \($0.outcome)"
        }
        lines += journal.findings.map { "\n" + text(of: $0) } + [""] + journal.remarks
        if journal.requestCount == 0 {
            lines.append("The program sent no v3 request. It finds the cluster in ETCD_ENDPOINTS.")
        }
        if verdict == .findings, !options.stopsProgram {
            lines.append(
                "A test suite should call POST $MARTLET_TESTBED_URL/forget after each test.")
        }
        if verdict != .passed || !journal.findings.isEmpty {
            lines.append("Repeat: \(options.command)")
        }
        return (lines + [conclusion]).joined(separator: "\n")
    }
}
