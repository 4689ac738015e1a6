// Survey+Relay.swift: the state of a standby that relays writes, and the finding about it.
// Belongs here: wording. Never here: attributing writes (Standby/Relay).

internal import Etcd
internal import Formatting

extension Survey {
    private var relay: (member: MemberReport, report: StandbyReport, direct: DirectWrites)? {
        guard let (member, report) = standby, report.record.relays else { return nil }
        return (member, report, directWrites ?? report.record.relay.directWrites)
    }

    /// Whether the leader would notice a direct write now.
    private var seesDirectWrites: Bool {
        guard let (member, report, direct) = relay else { return false }
        return member.leader == member.id && report.failure.isEmpty
            && report.unreportedMember.isEmpty && direct.observedSecond > 0
    }

    /// The parts that relaying adds to the standby's summary.
    var relayText: [String] {
        guard let (member, _, direct) = relay else { return [] }
        func age(_ second: Int64) -> String {
            Units.duration(seconds: max(2, member.age(of: second).rounded()))
        }
        var parts = ["forwarding writes"]
        parts += [sourceSizeText.map { "the source has \($0)" }].compactMap { $0 }
        if direct.revision > 0 {
            let keys = direct.keys.isEmpty ? "" : " to \(direct.keys.joined(separator: ", "))"
            parts.append(
                "last direct write \(age(direct.second)) ago\(keys), at revision \(direct.revision)"
            )
        }
        if !seesDirectWrites {
            parts.append("direct writes cannot be noticed now")
        } else if direct.second < direct.observedSecond {
            parts.append("no direct write in the last \(age(direct.observedSecond))")
        }
        return parts
    }

    var relayJSON: JSON {
        guard let direct = relay?.direct else { return .null }
        return JSON([
            ("observed_since", JSON(seesDirectWrites ? direct.observedSecond.timeText : nil)),
            ("last_direct_write", JSON(direct.second.timeText)),
            ("last_direct_revision", JSON(direct.revision.known)),
            ("last_direct_keys", JSON(strings: direct.keys)),
            ("source_alarms", JSON(strings: sourceAlarms)),
            ("source_bytes", JSON(sourceBytes.known)),
            ("source_quota_bytes", JSON(relay?.report.sourceQuotaBytes.known)),
        ])
    }

    private var relayStates: [RelayState] { reporting.compactMap { $0.report.standby?.relay } }
    private var sourceAlarms: [String] { Set(relayStates.flatMap(\.sourceAlarms)).sorted() }
    private var sourceBytes: Int64 { relayStates.map(\.sourceBytes).max() ?? 0 }

    private var sourceSizeText: String? {
        guard let quota = relay?.report.sourceQuotaBytes, sourceBytes > 0 else { return nil }
        return Units.size(sourceBytes) + (quota > 0 ? " of \(Units.size(quota))" : "")
    }

    var sourceFinding: Finding? {
        guard let report = relay?.report else { return nil }
        let evidence = [sourceSizeText.map { "Its database has \($0)." }].compactMap { $0 }
        let advice =
            "Delete keys and compact through the standby, and then run \"etcdctl defrag\" on the source's members"
        guard sourceAlarms.isEmpty else {
            return Finding(
                .sourceAlarm, impact: .critical,
                summary:
                    "The source has a \(sourceAlarms.joined(separator: " and a ")) alarm, so forwarded writes fail.",
                evidence: evidence,
                fix: (sourceAlarms.contains(AlarmType.corrupt.name)
                    ? "Replace the source's corrupt member" : advice)
                    + ". Finally, run \"etcdctl alarm disarm\" with the source's endpoints.")
        }
        guard report.sourceQuotaBytes > 0,
            Double(sourceBytes) >= Self.quotaShareMax * Double(report.sourceQuotaBytes)
        else { return nil }
        return Finding(
            .sourceQuota, impact: .risk, summary: "The source is close to its quota.",
            evidence: evidence,
            fix: "\(advice), or raise their --quota-backend-bytes.")
    }

    var rollbackFinding: Finding? {
        guard let rollback = (leader?.report ?? newest)?.standby?.record.rollback, rollback.isActive
        else { return nil }
        return Finding(
            .rollback, impact: .risk,
            summary:
                "A rollback to etcd is in progress, and keeps the history after revision \(rollback.keptAfter).",
            evidence: rollback.isVerified
                ? ["etcd has that revision, and gets the later ones."]
                : [rollback.reason].filter { !$0.isEmpty },
            fix:
                "Finish it with \"martlet rollback\", or end it with \"martlet rollback --cancel\"."
        )
    }

    var relayFinding: Finding? {
        guard relay != nil else { return nil }
        let evidence = reporting.compactMap { member -> String? in
            guard let relay = member.report.standby?.relay else {
                return "\(member.name) runs a release that cannot forward."
            }
            let reason = relay.misconfiguration.isEmpty ? relay.failure : relay.misconfiguration
            return reason.isEmpty ? nil : "\(member.name): \(reason)."
        }
        guard !evidence.isEmpty else { return nil }
        return Finding(
            .forwarding, impact: evidence.count < reporting.count ? .degradation : .critical,
            summary: "Writes through the standby fail.", evidence: evidence,
            fix:
                "Correct the cause. If the source serves, you can point the standby's clients at it."
        )
    }
}
