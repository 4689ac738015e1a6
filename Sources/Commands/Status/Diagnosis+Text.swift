// Diagnosis+Text.swift: the diagnosis for people at a terminal.
// Belongs here: the table and the lines below it. Never here: rules (Diagnostics).

internal import Diagnostics
internal import Formatting
internal import Host
internal import Member

extension Diagnosis {
    private static let leaderChangesMax = 5

    /// The output of `martlet status`, with control characters in members' names and messages escaped.
    var text: String {
        var lines =
            survey.members.isEmpty
            ? [] : TextTable.lines([Self.titles] + survey.members.map(row)) + [""]
        lines.append("Verdict: \(verdict)")
        if let standby = survey.standbyText { lines.append("Standby: \(standby)") }
        if let newest = survey.newest, let failureDetection {
            lines.append(
                "Desired size: \(newest.desiredSize > 0 ? "\(newest.desiredSize)" : "not set")")
            lines.append("Failure detection: \(failureDetection)")
            lines += setting("Leader priorities", usual: "0") { "\($0.leaderPriority)" }
            lines += setting("Failure domains", usual: "none") {
                $0.failureDomain.isEmpty ? "none" : $0.failureDomain
            }
            lines += leaderChanges
        }
        for finding in findings {
            lines += [
                "",
                "\(finding.severity.uppercased()) [\(finding.kind.rawValue)] \(finding.summary)",
            ]
            lines += finding.evidence.map { "  - \($0)" }
            if let since = finding.since, let age = survey.newest?.age(of: since) {
                lines.append(
                    "  Since: \(Units.time(seconds: since)) (\(Units.duration(seconds: max(2, age))))"
                )
            }
            lines.append("  Fix: \(finding.fix)")
        }
        return lines.map(RowText.line).joined(separator: "\n")
    }

    private static let titles = [
        "NAME", "ROLE", "STATE", "LAG", "RELEASE", "SIZE", "FSYNC", "PEER RTT", "ALARMS", "BACKUP",
        "CERT EXPIRY",
    ]

    private func row(_ member: Survey.Member) -> [String] {
        let start = [member.name, role(of: member), condition(of: member)]
        guard let report = member.report else { return start }
        func latency(_ microseconds: Int64) -> String {
            microseconds > 0 ? Units.duration(microseconds: microseconds) : "-"
        }
        let quota = report.quotaBytes > 0 ? " of \(Units.size(report.quotaBytes))" : ""
        let left = report.certificateExpiry.map { -report.age(of: $0) }
        let backupAge = max(2, report.age(of: report.lastBackup).rounded())
        let lag = survey.lag(of: member).map { "\($0)" } ?? "-"
        let expiry = left.map { $0 > 0 ? "in \(Units.duration(seconds: $0))" : "expired" } ?? "-"
        return start + [
            lag, report.release, "\(Units.size(report.quotaUse))\(quota)",
            latency(report.fsyncMicroseconds), latency(report.roundTripMicroseconds),
            report.alarms.isEmpty ? "-" : report.alarms.joined(separator: ","),
            report.lastBackup > 0 ? "\(Units.duration(seconds: backupAge)) ago" : "-", expiry,
        ]
    }

    /// A line with each member's value of a setting, unless all have the usual one.
    private func setting(_ title: String, usual: String, _ value: (MemberReport) -> String)
        -> [String]
    {
        let known = survey.reporting.filter { $0.report.state != nil }
        guard known.contains(where: { value($0.report) != usual }) else { return [] }
        let values = known.map { "\($0.name)=\(value($0.report))" }
        return ["\(title): \(values.joined(separator: ", "))"]
    }

    private var leaderChanges: [String] {
        let changes = survey.leaderChanges.prefix(Self.leaderChangesMax)
        guard !changes.isEmpty else {
            let uptime = survey.reporting.map(\.report.uptimeSeconds).max() ?? 0
            return [
                "Leader changes: none in the last \(Units.duration(seconds: Double(max(2, uptime))))"
            ]
        }
        return ["Leader changes:"]
            + TextTable.lines(
                changes.map { change in
                    [
                        "  " + Units.time(seconds: change.time / 1000),
                        "\(survey.name(of: change.former)) -> \(survey.name(of: change.leader))",
                        "outage \(Units.duration(seconds: Double(change.outageMilliseconds) / 1000))",
                        change.causeText(in: survey),
                    ]
                })
    }
}
