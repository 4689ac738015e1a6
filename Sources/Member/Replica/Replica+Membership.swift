// Replica+Membership.swift: the replica's handling of cluster membership.
// Belongs here: reacting to membership changes. Never here: request validation (Executor+Cluster.swift), the
// reconfiguration protocol (Raft).
// Source: Raft paper §6, thesis §4.2; Rules.md K5, K9. The table `member` and Raft's configuration change in one entry,
// so they can't differ.

internal import Etcd
package import Raft
package import Storage

extension Replica {
    /// Publishes the recovered state at startup.
    func publishRecoveredState() throws(StorageError) {
        publication.advance(to: pages.committedState.header.revision)
        publishStatus()
        status.committed = node.commit
        status.isLearner = node.membership.learners.contains(node.id)
        try reloadMembers()
    }

    /// Handles a change of Raft's configuration, committed or not.
    func noteMembership(_ membership: Membership) {
        capacity.keepOnly(membership.members)
        status.isLearner = membership.learners.contains(node.id)
        regression.keep(only: membership.members)
        status.note(lost: regression.lost)
        if status.leadsAsSoleVoter, membership.voters != [node.id] {
            tip?.executor.leases.unshareAll()
            status.leadsAsSoleVoter = false
        }
    }

    package func connected(_ member: MemberID) {
        publishedMembers.connected(member, now: now)
    }

    /// Records that a member's Raft connection broke, which hints to Raft that the member has failed.
    package func disconnected(_ member: MemberID) {
        publishedMembers.disconnected(member, now: now)
        guarded { () throws(StorageError) in
            try perform(node.step(.peerDisconnected(member)))
        }
    }

    /// Lets Raft campaign as if the leader's connection had broken.
    ///
    /// An outage can delay the notice until that member leads again, so it counts only in its own term.
    func steppedDown(_ member: MemberID, in term: Term) {
        guard term == node.term else { return }
        guarded { () throws(StorageError) in
            try perform(node.step(.peerDisconnected(member)))
        }
    }

    /// Returns whether a peer's data belongs to this cluster incarnation; true if either incarnation is still unknown.
    ///
    /// Members that lost their disks while the rest were down can bootstrap the cluster again, with the same ID.
    /// Without this check, Raft would merge the two clusters and discard the data of the one with the lower term.
    func isSameIncarnation(_ member: MemberID, _ incarnation: UInt64) -> Bool {
        if status.isSameIncarnation(incarnation) { return true }
        if publishedMembers.note(otherIncarnation: member) {
            output.report(.otherIncarnation(of: member))
        }
        return false
    }

    /// Reloads the member table, which may have changed.
    func reloadMembers() throws(StorageError) {
        guard pages.committedState.pageCount > 0 else { return }
        let rows: [MemberRow]
        let removed: [MemberID]
        let declared: DeclaredMembers
        do throws(StorageError) {
            (rows, removed, declared) = try store.read { (reader, _) throws(StorageError) in
                (
                    try MemberTable(connection: reader.connection).all(),
                    try RemovedMemberTable(connection: reader.connection).all().map(MemberID.init),
                    try DeclaredMembers(MetaTable(connection: reader.connection))
                )
            }
        } catch {
            guard let corruption = Corruption(error) else { throw error }
            publishedMembers.invalidate()
            return noteCorruption(corruption, because: error)
        }
        let endsSingleNode =
            settings.initialMembers.count <= 1 && publishedMembers.gainsFirstPeer(in: rows)
        if endsSingleNode || publishedMembers.hasMoved(in: rows) { try saveCommit() }
        let isRemoved = publishedMembers.update(rows, removed: removed, declared: declared)
        status.desiredSize = declared.count
        output.report(.membersChanged(rows, removed: removed))
        if isRemoved { output.report(.removed) }
    }

    /// Persists the commit index now, instead of with the next log entry.
    ///
    /// A member whose peer URL was updated is about to restart at the new URL. Even if it is killed first, it must find
    /// that update committed in its own table. Otherwise, peers that missed the update would refuse it as a clone: a
    /// process that runs on a copy of the member's data (`CloneCheck`). Likewise, a member that restarts with the table
    /// of a single node could be stopped by a stale peer (`Supersession`).
    private func saveCommit() throws(StorageError) {
        let state = LogHardState(
            term: node.term.rawValue, vote: node.vote?.rawValue ?? 0, commit: node.commit.rawValue)
        do throws(StorageError) {
            _ = try log.append([], hardState: state)
        } catch .queueFull {
            // The log's write queue is full, so the commit index has to wait for the next entry after all.
        }
    }

    /// Whether a membership change can be proposed now.
    var mayChangeMembers: Bool {
        #if SIMULATION
            // The planted bug allows a change while another is uncommitted, and disables the same check in Raft.
            if RaftBug.planted == .changeUnderway { return hasCommittedInTerm }
        #endif
        return hasCommittedInTerm && node.commit >= node.membershipIndex
    }

    /// Whether this member leads and has committed an entry of its term, and therefore all earlier entries.
    var hasCommittedInTerm: Bool {
        guard let start = role.leadership?.termStart else { return false }
        return node.commit >= start
    }

    /// The state of the peers, for validating membership changes (K3, K6).
    var clusterView: ClusterView {
        var view = ClusterView(lastIndex: node.durable)
        for row in publishedMembers.rows where row.member != node.id {
            let progress = node.progress(of: row.member)
            view.peers.append(
                ClusterView.Peer(
                    id: row.member,
                    contact: publishedMembers.contact(
                        with: row.member, isResponsive: progress?.isActive ?? false, now: now),
                    match: progress?.match ?? .zero,
                    format: publishedMembers.format(of: row.member)))
        }
        return view
    }

    /// Proposes a batch that changed the member table, together with the matching Raft configuration.
    func proposeMembers(_ payload: [UInt8], _ rows: [MemberRow]) -> Effects {
        let next = node.membership.next(toward: Membership(rows))
        precondition(!next.isJoint, "one request changed more than one voter: \(rows)")
        return node.step(.proposeMembership(next, payload: payload))
    }

    /// Persists this member's name and client URLs if the member table has different ones (K9).
    func publishSelf() {
        guard node.leader != nil, publishedMembers.beginPublishing() else { return }
        queue(
            ReplicaRequest(
                origin: .replica,
                body: .publishMember(
                    .with {
                        ($0.id, $0.name) = (settings.identity.member.rawValue, settings.member.name)
                        $0.clientURLs = settings.member.clientURLs
                    }),
                byteCount: 256, principal: .member))
    }

    /// Returns whether the executor would accept a promotion of the learner in `row` (Executor+Cluster.swift).
    private func isPromotable(_ row: MemberRow) -> Bool {
        let view = clusterView
        guard view.isCaughtUp(row.member), !row.clientURLs.isEmpty else { return false }
        guard settings.executor.strictReconfigCheck else { return true }
        do throws(EtcdError) {
            try ReconfigurationRules(
                members: publishedMembers.rows, view: view, ownID: settings.identity.member
            ).checkPromoting()
            return true
        } catch {
            return false
        }
    }

    /// Promotes one caught-up learner: one that was added as a future voter, or any if automatic promotion is on.
    func promoteLearners() {
        guard mayChangeMembers else { return }
        let mark = publishedMembers.promotionMark(
            commit: node.commit, now: now, age: settings.electionTimeoutMilliseconds)
        let promotesAll = settings.promotesLearners || settings.hasAutomaticMembership
        let ready = publishedMembers.rows.filter { row in
            guard row.role == .joining || row.isLearner && promotesAll else { return false }
            // Skip promotions that would be refused: even a refused request costs a log entry.
            let id = row.member
            guard node.isResponsive(id), let progress = node.progress(of: id) else { return false }
            return progress.match >= mark && isPromotable(row)
        }
        let joining = ready.first { settings.promotesLearners || $0.role == .joining }
        let learners = ready.filter { $0.role == .learner }.map(\.member)
        guard
            let next = joining?.member
                ?? publishedMembers.desiredMembership.nextToPromote(among: learners)
        else { return }
        queue(
            ReplicaRequest(
                origin: .replica, body: .memberPromote(.with { $0.id = next.rawValue }),
                byteCount: 64,
                principal: .member))
    }
}

extension MemberRow {
    /// Returns whether this row already has the name and client URLs that `member` publishes at startup (K9).
    package func isPublished(as member: MemberRow) -> Bool {
        name == member.name && clientURLs == member.clientURLs
    }
}

extension Membership {
    /// Creates the Raft configuration that corresponds to the member table.
    init(_ rows: [MemberRow]) {
        self.init(
            voters: rows.filter { !$0.isLearner }.map(\.member),
            learners: rows.filter(\.isLearner).map(\.member))
    }
}
