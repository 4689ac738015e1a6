// Diagnosis+JSON.swift: the diagnosis for programs: `martlet status --format=json`, and the status page.
// Belongs here: the field names, which are a stable interface for scripts. Never here: human-readable output.

internal import Calls
internal import Etcd
package import Formatting
internal import Member

extension JSON {
    /// A number with at most three decimals.
    package init(_ value: Double?) {
        guard let value, (value * 1000).isFinite else {
            self = .null
            return
        }
        self.init(literal: Units.exact((value * 1000).rounded() / 1000))
    }
}

extension Diagnosis {
    /// The fields of the JSON document; unknown values are null.
    package var jsonFields: [(String, JSON)] {
        [
            ("state", JSON(state.rawValue)), ("verdict", JSON(verdict)),
            ("tolerated_failures", JSON(state == .unknown ? nil : max(0, survey.tolerance))),
            ("cluster_id", JSON(survey.newest?.clusterID.idText)),
            ("leader", JSON(survey.leader?.name)),
            ("revision", JSON(survey.newest?.revision)),
            ("desired_size", JSON(survey.newest?.desiredSize.known)),
            ("failure_detection", JSON(failureDetection)),
            ("standby", survey.standbyJSON),
            ("members", JSON(survey.members.map(json))),
            ("leader_changes", JSON(survey.leaderChanges.map(json))),
            ("findings", JSON(findings.map(json))),
        ]
    }

    private func json(_ member: Survey.Member) -> JSON {
        let report = member.report
        let identity: [(String, JSON)] = [
            ("name", JSON(member.name)), ("id", JSON(member.row.id.idText)),
            ("role", JSON(role(of: member))),
            ("condition", JSON(condition(of: member))),
            ("working", JSON(survey.isWorking(member))),
            ("peer_urls", JSON(strings: member.row.peerURLs)),
            ("client_urls", JSON(strings: member.row.clientURLs)),
        ]
        let statistics: [(String, JSON)] = [
            ("release", JSON(report?.release)), ("term", JSON(report?.term)),
            ("applied_index", JSON(report?.applied)),
            ("lag", JSON(survey.lag(of: member))), ("database_bytes", JSON(report?.databaseBytes)),
            ("used_bytes", JSON(report?.bytesInUse)),
            ("quota_bytes", JSON(report?.quotaBytes.known)),
            ("fsync_ms", JSON(report?.fsyncMicroseconds.milliseconds)),
            ("alarms", JSON(strings: report?.alarms ?? [])),
            ("last_backup", JSON(report?.lastBackup.timeText)),
            ("archive", report?.archive.map(json) ?? .null),
            ("certificate_expiry", JSON(report?.certificateExpiry?.timeText)),
            ("links", JSON((report?.links ?? []).map(json))),
        ]
        let current = report?.state == nil ? nil : report
        let service: [(String, JSON)] = [
            ("service_state", JSON(survey.state(of: member)?.rawValue)),
            ("turns_clients_away", JSON(report?.has(.turnsClientsAway) == true)),
            ("leader_priority", JSON(current.map { Int64($0.leaderPriority) })),
            ("failure_domain", JSON(current?.failureDomain == "" ? nil : current?.failureDomain)),
            ("never_votes", JSON(report?.has(.neverVotes) == true)),
        ]
        return JSON(identity + statistics + service)
    }

    private func json(_ archive: ArchiveProgress) -> JSON {
        JSON([
            ("writer", JSON(archive.writer == 0 ? nil : survey.name(of: archive.writer))),
            ("chain", JSON(archive.chain.isEmpty ? nil : archive.chain)),
            ("revision", JSON(archive.revision.known)),
            ("lag_seconds", JSON(Double(archive.lagMilliseconds) / 1000)),
            ("conflict", JSON(archive.hasConflict)),
        ])
    }

    private func json(_ link: LinkReport) -> JSON {
        JSON([
            ("to", JSON(link.member.idText)), ("connected", JSON(link.isWorking)),
            (
                "round_trip_ms",
                JSON(link.isWorking ? link.roundTripMicroseconds.milliseconds : nil)
            ),
            ("error", JSON(link.failure?.description)),
        ])
    }

    private func json(_ change: LeaderChange) -> JSON {
        JSON([
            ("time", JSON((change.time / 1000).timeText)), ("term", JSON(change.term)),
            ("from", JSON(survey.name(of: change.former))),
            ("to", JSON(survey.name(of: change.leader))),
            ("cause", JSON(change.cause)), ("description", JSON(change.causeText(in: survey))),
            ("outage_ms", JSON(change.outageMilliseconds)),
        ])
    }

    private func json(_ finding: Finding) -> JSON {
        JSON([
            ("id", JSON(finding.kind.rawValue)), ("severity", JSON(finding.severity)),
            ("summary", JSON(finding.summary)), ("evidence", JSON(strings: finding.evidence)),
            ("fix", JSON(finding.fix)), ("since", JSON(finding.since?.timeText)),
        ])
    }
}

extension Int64 {
    /// Nil for 0, which means "unknown" in a report.
    var known: Int64? { self > 0 ? self : nil }

    fileprivate var milliseconds: Double? { known.map { Double($0) / 1000 } }

    var timeText: String? { known.map { Units.time(seconds: $0) } }
}
