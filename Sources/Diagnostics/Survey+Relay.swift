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
        ])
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
            .forwarding, evidence.count < reporting.count ? .degradation : .critical,
            "Writes through the standby fail.", evidence: evidence,
            fix: "Correct the cause, or point the standby's clients at the source.")
    }
}
