// Survey+Health.swift: which members the cluster can rely on, and findings about those that do not serve.
// Belongs here: the use of `ServiceState`. Never here: advice on each cause (Survey+Storage.swift and others).

internal import Etcd
internal import Member

extension Survey {
    /// A member's own state, or a worse one that the reports show; nil without a report.
    ///
    /// A member waits some seconds before it gives up on its leader, and older releases report only symptoms.
    func state(of member: Member) -> ServiceState? {
        guard let report = member.report else { return nil }
        if report.has(.hung) { return .hung }
        if !isFollowing(member) { return .noLeader }
        if let state = report.state, !state.serves { return state }
        if report.has(.corrupt) { return .corrupt }
        if isLagging(member) { return .lagging }
        if report.has(.diskFull) { return .diskFull }
        return report.diskWaitMilliseconds >= Self.diskWaitMillisecondsMax ? .slowDisk : .healthy
    }

    /// Drops the worst connected member until the rest can all reach each other; returns each with a peer it lacks.
    @discardableResult
    static func dropUnconnected(
        from members: inout [Member], by areConnected: (Member, Member) -> Bool
    ) -> [(dropped: Member, other: Member)] {
        var pairs: [(dropped: Member, other: Member)] = []
        while true {
            let missing = members.map { one in members.filter { !areConnected(one, $0) } }
            guard let worst = missing.indices.max(by: { missing[$0].count < missing[$1].count }),
                let other = missing[worst].first
            else { return pairs }
            pairs.append((members.remove(at: worst), other))
        }
    }

    /// Whether the reports may be from the moment of a leader change, so that it is worth asking again.
    package var mayBeChangingLeader: Bool {
        let serving = members.filter { $0.report?.state?.serves == true }
        return serving.count { !$0.row.isLearner } >= quorum && !serving.allSatisfy(isFollowing)
    }

    var healthFindings: [Finding] {
        reporting.filter { $0.report.has(.turnsClientsAway) }.map { name, report in
            // A member of 0.11.0 stays closed for a while after a relapse.
            let cause = report.state.flatMap { $0.serves ? nil : $0.text }
            return Finding(
                .turnsClientsAway, impact: .degradation,
                summary: "\(name) turns clients away, so that they use other members.",
                evidence: ["It \(cause ?? "has recovered, but failed repeatedly before")."],
                fix:
                    "Resolve the other findings; it then takes clients again automatically. Give clients the "
                    + "endpoints of all members.")
        }
    }
}
