// MemberTracker+ScaleDown.swift: decides when the leader removes members outside the desired cluster size.
// Belongs here: when a removal is possible. Never here: choosing the members (DesiredMembership.swift), the change
// (Executor+Cluster).

internal import Etcd
internal import Raft
internal import Storage

extension MemberTracker {
    enum ScaleDownStep {
        case remove(MemberID)
        /// The leader itself has to leave, so its successor will remove it.
        case transferLeadership(to: MemberID)
    }

    /// How to remove the next member beyond the desired cluster size; nil while the remaining members need it.
    ///
    /// - Parameter isEligible: whether a learner could be promoted, so that it is worth waiting for.
    func nextScaleDownStep(isEligible: (MemberID) -> Bool) -> ScaleDownStep? {
        guard settings.hasAutomaticMembership else { return nil }
        let own = settings.identity.member
        let view = clusterView
        let others = published.rows.map(\.member).filter { $0 != own }
        let down = others.filter { view.contact(with: $0) == .none }
        let responsive = others.filter { view.contact(with: $0).isResponsive && isEligible($0) }
        var next = published.desiredMembership.nextToRemove(
            down: down, responsive: responsive)
        #if SIMULATION
            if ServerBug.silentRemoved.isPlanted {
                next = published.rows.first { down.contains($0.member) }
            }
        #endif
        guard let leaving = next else { return nil }
        let voters = published.rows.filter { $0.role == .voter }
        let staying = voters.filter { $0.member != leaving.member }
        // Wait until every connected voter that stays has caught up: it may need entries from the leaving member.
        let isReady = staying.allSatisfy { row in
            row.member == own || view.contact(with: row.member) == .none
                || view.isCaughtUp(row.member)
        }
        // The remaining voters must also have a responsive quorum: a failed host can still look connected for a while.
        let isResponsive = { (row: MemberRow) in
            row.member == own || self.node.isResponsive(row.member)
        }
        guard isReady, staying.count(where: isResponsive) > staying.count / 2 else { return nil }
        guard leaving.member != own else {
            let successor = staying.first { view.contact(with: $0.member) == .steady }
            return successor.map { .transferLeadership(to: $0.member) }
        }
        do throws(EtcdError) {
            try ReconfigurationRules(members: published.rows, view: view, ownID: own)
                .checkRemoving(leaving.member)
        } catch {
            return nil
        }
        return .remove(leaving.member)
    }
}
