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
        let own = settings.identity.memberID
        let view = clusterView
        let others = publishedMembers.rows.map(\.id).filter { $0 != own }
        let down = others.filter { view.contact(with: $0) == .none }
        let responsive = others.filter { view.contact(with: $0).isResponsive }
        var next = publishedMembers.desiredMembership.nextToRemove(
            down: down, responsive: responsive)
        #if SIMULATION
            if ServerBug.silentRemoved.isPlanted {
                next = publishedMembers.rows.first { down.contains($0.id) }
            }
        #endif
        guard let leaving = next else { return }
        let voters = publishedMembers.rows.filter { $0.role == .voter }
        let staying = voters.filter { $0.id != leaving.id }
        // Wait until every connected voter that stays has caught up, as it may need entries from the leaving member.
        let isReady = staying.allSatisfy { row in
            row.id == own || view.contact(with: row.id) == .none || view.isCaughtUp(row.id)
        }
        // The remaining voters must also have a responsive quorum: a failed host can still look connected for a while.
        let isResponsive = { (row: MemberRow) in
            row.id == own || self.node.isResponsive(row.member)
        }
        guard isReady, staying.count(where: isResponsive) > staying.count / 2 else { return }
        guard leaving.id != own else {
            let successor = staying.first { view.contact(with: $0.id) == .steady }
            guard let successor, !transfers.isInProgress else { return }
            return beginTransfer(
                to: successor.member, for: [],
                reason: "this member is outside the desired cluster size"
            )
        }
        do throws(EtcdError) {
            try ReconfigurationRules(members: publishedMembers.rows, view: view, ownID: own)
                .checkRemoving(leaving.id)
        } catch {
            return
        }
        queue(
            ReplicaRequest(
                origin: .replica, body: .memberRemove(.with { $0.id = leaving.id }), byteCount: 64,
                principal: .member))
    }
}
