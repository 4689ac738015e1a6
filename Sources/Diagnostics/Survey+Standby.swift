// Survey+Standby.swift: the state of a standby, and findings about it.
// Belongs here: thresholds and advice. Never here: how a member measures its lag (Server/Standby).

package import Etcd
internal import Formatting

extension Survey {
    /// Longer than an election on either side, and the reconnection after it.
    private static let standbyLagMillisecondsMax: Int64 = 10_000

    /// The leader's view of the standby, or else the newest view; nil for an ordinary cluster.
    package var standby: (member: MemberReport, report: StandbyReport)? {
        guard let member = leader?.report ?? newest, let report = member.standby,
            report.record.phase != .none
        else {
            return nil
        }
        return (member, report)
    }

    /// The lag, which only the leader knows, and in revisions only once the source has responded to it.
    private var standbyLag: (seconds: Double, revisions: Int64?)? {
        guard let (member, report) = standby, member.leader == member.id,
            report.record.phase.hasSourceData
        else { return nil }
        let isKnown = report.sourceRevision > 0 && report.failure.isEmpty
        return (
            Double(report.lagMilliseconds) / 1000,
            isKnown ? max(0, report.sourceRevision - member.revision) : nil
        )
    }

    /// One line for `martlet status` and the status page.
    package var standbyText: String? {
        guard let (member, report) = standby else { return nil }
        let record = report.record
        switch record.phase {
        case .demoted: return "demoted at revision \(member.revision)"
        case .promoted: return "promoted at revision \(record.promotedRevision) of \(record.source)"
        case .copying: return "copying \(record.source)"
        default: break
        }
        var parts = [
            "\(record.phase == .stopped ? "stopped following" : "following") \(record.source)"
        ]
        if record.phase == .following, standbyLag?.revisions == nil {
            parts.append("interrupted")
        }
        if let (seconds, revisions) = standbyLag {
            let count = revisions.map { ", \(Units.count(Int($0), "revision"))" } ?? ""
            parts.append("lag at most \(Units.duration(seconds: seconds))\(count)")
        }
        let age = Units.duration(seconds: max(2, member.age(of: record.comparedSecond).rounded()))
        parts.append(
            record.comparedSecond > 0
                ? "equal at revision \(record.comparedRevision), \(age) ago" : "not compared yet")
        if record.gapEnd > 0 {
            parts.append(
                "gap between revisions \(record.gapStart) and \(record.gapEnd)"
                    + (record.gapBackup.isEmpty ? "" : ", after the backup in \(record.gapBackup)"))
        }
        return (parts + relayText).joined(separator: "; ")
    }

    var standbyJSON: JSON {
        guard let record = standby?.report.record else { return .null }
        return JSON([
            ("phase", JSON(record.phase.name)), ("source", JSON(record.source)),
            ("summary", JSON(standbyText)),
            ("lag_seconds", JSON(standbyLag?.seconds)),
            ("lag_revisions", JSON(standbyLag?.revisions)),
            ("compared_revision", JSON(record.comparedRevision.known)),
            ("compared", JSON(record.comparedSecond.timeText)),
            ("users_confirmed", JSON(record.usersSecond.timeText)),
            (
                "gap",
                record.gapEnd > 0 ? JSON([JSON(record.gapStart), JSON(record.gapEnd)]) : .null
            ),
            ("forwarding", relayJSON),
            ("gap_time", JSON(record.gapSecond.timeText)),
            ("gap_backup", record.gapBackup.isEmpty ? .null : JSON(record.gapBackup)),
        ])
    }

    var standbyFindings: [Finding] {
        [
            standbyPromoted ?? standbyPhase, closedPorts, sourceClients, standbyFlags,
            relayFinding,
            sourceFinding,
            rollbackFinding,
        ].compactMap { $0 }
    }

    private var standbyPromoted: Finding? {
        guard let report = leader?.report?.standby, report.isReplaced,
            !report.record.phase.isReadOnly
        else { return nil }
        return Finding(
            .standbyPromoted, impact: .critical,
            summary: "This cluster accepts writes, and so does its promoted standby (split brain).",
            evidence: ["The cluster in standby-of was promoted."],
            fix:
                "Run \"martlet demote\" on the site that clients should not use. Then \"martlet resync --replace\" "
                + "discards its data, and makes it the standby."
        )
    }

    private var standbyPhase: Finding? {
        guard let (member, report) = standby else { return nil }
        let record = report.record
        let failure = report.failure.isEmpty ? [] : [report.failure]
        switch record.phase {
        case .copying:
            return Finding(
                .standbyLag, impact: .critical,
                summary: "The standby has not finished copying its source, and serves no keys.",
                evidence: failure,
                fix: failure.isEmpty
                    ? "Wait for the copy."
                    : "Correct that error; the copy is retried automatically.")
        case .following
        where report.lagMilliseconds > Self.standbyLagMillisecondsMax || !failure.isEmpty
            || !report.isConfigured:
            return Finding(
                .standbyLag, impact: .degradation,
                summary: "The standby may lack recent changes of its source.",
                evidence: failure,
                fix:
                    "Correct the cause; if the source compacts those changes first, the history gets a gap. If "
                    + "the source is permanently lost, run \"martlet promote --force\".")
        case .stopped:
            return Finding(
                .standbyStopped, impact: .critical,
                summary:
                    "The standby has stopped following its source, and keeps its data of revision \(member.revision).",
                evidence: [record.stopReason],
                fix:
                    "If the source has lost data, revert it with \"martlet undo PREFIX --to=\(member.revision) "
                    + "--from=STANDBY_URL\", which also undoes its later writes, or run \"martlet promote --force\". "
                    + "If the source is right, or once you have corrected its endpoints, run \"martlet resync\"."
            )
        case .demoted:
            return Finding(
                .demoted, impact: .critical, summary: "The cluster is demoted, and refuses writes.",
                evidence: failure,
                fix:
                    "Promote its standby, and name that in standby-of here. If no standby was promoted, "
                    + "\"martlet demote --cancel\" accepts writes again. If the sites differ, run "
                    + "\"martlet resync\" here, and follow its advice.")
        case .promoted where record.strayRevision > 0:
            return Finding(
                .formerSourceWritten, impact: .critical,
                summary: "The former source has writes that this cluster lacks (split brain).",
                evidence: [
                    "This cluster was promoted at revision \(record.promotedRevision), and a client wrote revision "
                        + "\(record.strayRevision) to \(record.source)."
                ],
                fix:
                    "Move the remaining clients, copy the keys that you need, and stop the former source. This check "
                    + "ends when that follows this cluster, or with \"martlet config set standby-of=off\"."
            )
        default: return nil
        }
    }

    private var standbyFlags: Finding? {
        let configured = reporting.filter { $0.report.standby?.isConfigured == true }
        guard let phase = standby?.report.record.phase else {
            guard leader != nil, rollbackFinding == nil,
                configured.contains(where: {
                    $0.report.standby?.record.phase == StandbyRecord.Phase.none
                })
            else { return nil }
            return Finding(
                .standbyFlags, impact: .risk,
                summary: "This cluster is not a standby: it follows no source, and accepts writes.",
                evidence: configured.map {
                    "\($0.name) has a source in standby-of or --martlet-standby-of."
                },
                fix:
                    "Before a switch between sites, this is expected until \"martlet demote\". Otherwise run "
                    + "\"martlet config set standby-of=off\": only a new cluster starts as a standby."
            )
        }
        let lacking = reporting.filter { $0.report.standby?.isConfigured != true }
        guard phase.isReadOnly, phase != .demoted, !lacking.isEmpty else { return nil }
        return Finding(
            .standbyFlags, impact: .risk,
            summary:
                "The standby does not follow its source while a member that has none leads.",
            evidence: lacking.map { name, report in
                "\(name): \(report.standby?.relay?.misconfiguration ?? "it lacks --martlet-standby-of")."
            },
            fix:
                "Upgrade any older member, and run \"martlet config set standby-of=URL\", as is also needed after a "
                + "recovery. Or give all members the same --martlet-standby flags. Only \"martlet promote\" ends a "
                + "standby."
        )
    }
}
