// Report+Files.swift: a report as JSON, as JUnit XML and as a timeline.
// Belongs here: these formats. Never here: the verdict (Report.swift).

import Formatting
import Lab
import SimulationShared

extension Report {
    func write(to directory: String) throws {
        try System.write(json + "\n", toFile: "\(directory)/report.json")
        try System.write(junit, toFile: "\(directory)/junit.xml")
        try System.write(timeline.html, toFile: "\(directory)/timeline.html")
        if options.copyCount > 0 { try writeTrials(to: directory) }
    }

    // MARK: JSON

    private static func object(_ members: KeyValuePairs<String, String>) -> String {
        var json = JSONWriter()
        json.beginObject()
        for (name, value) in members {
            json.key(name)
            json.literal(value)
        }
        json.endObject()
        return String(decoding: json.bytes, as: UTF8.self)
    }

    private static func list(_ elements: [String]) -> String {
        var json = JSONWriter()
        json.array(of: elements) { $0.literal($1) }
        return String(decoding: json.bytes, as: UTF8.self)
    }

    func json(of fault: Fault) -> String {
        Self.object([
            "id": "\(fault.id)", "fault": JSONText.quoted(fault.text),
            "hit": "\(fault.proof != nil)",
            "outcome": JSONText.quoted(fault.outcome), "judged": "\(fault.isJudged)",
            "findings": findingsJSON { $0.fault === fault },
        ])
    }

    private func findingsJSON(where isIncluded: (Finding) -> Bool) -> String {
        let quoted = JSONText.quoted
        let objects = tests.flatMap { test in
            test.findings.filter(isIncluded).map {
                Self.object([
                    "rule": quoted($0.rule.rawValue), "suspicion": "\($0.isSuspicion)",
                    "client": quoted($0.client.name), "fault": quoted($0.faultText),
                    "fault_id": $0.fault?.id.description ?? "null",
                    "test": test.name.map(quoted) ?? "null",
                    "evidence": Self.list($0.evidence.map(quoted)),
                    "consequence": quoted($0.rule.consequence), "fix": quoted($0.rule.fix),
                ])
            }
        }
        return Self.list(objects)
    }

    var json: String {
        let quoted = JSONText.quoted
        let rules = Rule.allCases.map { ($0.rawValue, JSON(result(of: $0).rawValue)) }
        return Self.object([
            "verdict": quoted(verdict.rawValue), "scenario": quoted(options.scenarioName),
            // The seed is a string, because many JSON parsers round large numbers.
            "seed": quoted("\(options.seed)"), "command": quoted(options.command),
            "program_status": programStatus.map { "\($0)" } ?? "null",
            "faults": Self.list(faults.map { json(of: $0) }),
            "findings": findingsJSON { _ in true },
            "rules": JSON(rules).text, "remarks": Self.list(remarks.map(quoted)),
            "summary": quoted(summary),
        ])
    }

    // MARK: JUnit

    private static func attribute(_ text: String) -> String {
        "\"\(TimelinePage.escaped(printable(text)).replacing("\"", with: "&quot;"))\""
    }

    /// One test case for the program, and one for each fault, rule, finding and remark.
    private var junit: String {
        typealias Case = (name: String, result: String?, message: String, details: String)
        let failed = hasProgramFailed || interruption != nil || verdict == .notTested
        let faults = faults
        var cases: [Case] = [("program", failed ? "failure" : nil, conclusion, "")]
        cases += faults.map {
            let result = $0.isMissed(among: faults) ? "failure" : $0.proof == nil ? "skipped" : nil
            return ("fault \($0.text)", result, "did not hit: \($0.outcome)", "")
        }
        for rule in Rule.allCases where result(of: rule) != .failed {
            let result = result(of: rule)
            cases.append(
                ("rule \(rule.rawValue)", result == .passed ? nil : "skipped", result.rawValue, ""))
        }
        for test in tests {
            cases += test.findings.map {
                (
                    "\($0.rule.rawValue) in \($0.client.name)", fails($0) ? "failure" : "skipped",
                    ($0.isSuspicion ? "suspicion: " : "") + $0.rule.consequence,
                    "\(text(of: $0, in: test))\nRepeat: \(printable(options.command))"
                )
            }
        }
        cases += remarks.map { ($0, "skipped", $0, "") }
        let suite = Self.attribute("martlet-testbed.\(options.scenarioName)")
        let elements = cases.map { test in
            let content = test.result.map {
                "<\($0) message=\(Self.attribute(test.message))>\(TimelinePage.escaped(test.details))</\($0)>"
            }
            return
                "<testcase classname=\(suite) name=\(Self.attribute(test.name))>\(content ?? "")</testcase>"
        }
        return """
            <?xml version="1.0" encoding="UTF-8"?>
            <testsuites><testsuite name=\(suite) tests="\(cases.count)" errors="0" \
            failures="\(cases.count { $0.result == "failure" })" skipped="\(cases.count { $0.result == "skipped" })">
            \(elements.joined(separator: "\n"))
            </testsuite></testsuites>

            """
    }

    // MARK: timeline

    private var timeline: TimelinePage {
        var lines = journal.lines
        // The timeline inserts the first violation itself, and ends soon after it.
        let first = lines.firstIndex { $0.kind == .broken }.map { lines.remove(at: $0) }
        var timeline = TimelinePage(
            title: "\(options.scenarioName), seed \(options.seed)", verdict: conclusion,
            lanes: journal.lanes, lines: lines, bands: journal.bands)
        timeline.violation = first
        timeline.explanation = "The first three lanes are the members, and the others are clients."
        return timeline
    }
}
