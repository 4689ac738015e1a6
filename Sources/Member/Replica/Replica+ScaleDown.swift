// Replica+ScaleDown.swift: the leader removes members outside the desired cluster size.
// Belongs here: when a removal is possible. Never here: choosing the members (DesiredMembership.swift), the change
// (Executor+Cluster).

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Removes the next member beyond the desired cluster size, once the remaining members no longer need it.
    func removeSurplusMember() {
        guard settings.hasAutomaticMembership, mayChangeMembers else { return }
        let own = settings.identity.member
        let view = clusterView
        let others = publishedMembers.rows.map(\.member).filter { $0 != own }
        let down = others.filter { view.contact(with: $0) == .none }
        let responsive = others.filter { view.contact(with: $0).isResponsive }
        var next = publishedMembers.desiredMembership.nextToRemove(
            down: down, responsive: responsive)
        #if SIMULATION
            if ServerBug.silentRemoved.isPlanted {
                next = publishedMembers.rows.first { down.contains($0.member) }
            }
        #endif
        guard let leaving = next else { return }
        let voters = publishedMembers.rows.filter { $0.role == .voter }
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
        guard isReady, staying.count(where: isResponsive) > staying.count / 2 else { return }
        guard leaving.member != own else {
            let successor = staying.first { view.contact(with: $0.member) == .steady }
            guard let successor, !transfers.isInProgress else { return }
            return beginTransfer(
                to: successor.member, for: [],
                reason: "this member is outside the desired cluster size"
            )
        }
        do throws(EtcdError) {
            try ReconfigurationRules(members: publishedMembers.rows, view: view, ownID: own)
                .checkRemoving(leaving.member)
        } catch {
            return
        }
        queue(
            ReplicaRequest(
                origin: .replica, body: .memberRemove(.with { $0.id = leaving.id }), byteCount: 64,
                principal: .member))
    }
}
