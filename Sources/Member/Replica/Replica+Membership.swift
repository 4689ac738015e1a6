// Replica+Membership.swift: who the members are.
// Belongs here: what the replica does when that changes. Never here: checks on requests
// (Executor+Cluster.swift), the rules of the change itself (Raft).
// Source: Raft paper §6, thesis §4.2; Rules.md K5, K9. The table `member` and Raft's
// configuration change in one entry, so they can't differ.

internal import Etcd
internal import Raft
package import Storage

extension Replica {
    /// At the start: the state as recovery left it.
    func noteRestored() throws(StorageError) {
        publication.advance(to: pages.committedState.header.revision)
        publishStatus()
        status.committed = node.commit.rawValue
        status.isLearner = node.membership.learners.contains(node.id)
        try noteMembers()
    }

    /// Raft's configuration changed, committed or not.
    func noteMembership(_ membership: Membership) {
        capacity.keep(membership.members)
        status.isLearner = membership.learners.contains(node.id)
        regression.keep(only: membership.members)
        status.note(lost: regression.lost)
        if status.readsLocally, membership.voters != [node.id] {
            tip?.executor.leases.unshareAll()
            status.readsLocally = false
        }
    }

    /// A connection for a member's messages stands.
    package func connected(_ member: UInt64) {
        publishedMembers.connected(member, now: now)
    }

    /// A connection for a member's messages broke: a hint that it is gone.
    package func disconnected(_ member: UInt64) {
        publishedMembers.disconnected(member, now: now)
        guarded { () throws(StorageError) in
            try perform(node.step(.peerDisconnected(MemberID(member))))
        }
    }

    /// Whether what a member says may be believed: its data began with this member's, or not yet.
    ///
    /// Members that lost their disks while the others were down can begin the cluster anew, for nobody tells them of
    /// it. Raft would make the two one, and the data of whoever has the older term would be gone.
    func isSameIncarnation(_ member: MemberID, _ incarnation: UInt64) -> Bool {
        if status.isSameIncarnation(incarnation) { return true }
        if publishedMembers.note(otherIncarnation: member) {
            output.report(.otherIncarnation(of: member.rawValue))
        }
        return false
    }

    /// The table of members changed, or may have.
    func noteMembers() throws(StorageError) {
        guard pages.committedState.pageCount > 0 else { return }
        let rows: [MemberRow]
        let removed: [UInt64]
        let declared: DeclaredMembers
        do throws(StorageError) {
            (rows, removed, declared) = try store.read { (reader, _) throws(StorageError) in
                (
                    try MemberTable(connection: reader.connection).all(),
                    try RemovedMemberTable.all(on: reader.connection),
                    try DeclaredMembers(MetaTable(connection: reader.connection))
                )
            }
        } catch {
            guard let corruption = Corruption(error) else { throw error }
            publishedMembers.invalidate()
            return noteCorruption(corruption, because: error)
        }
        if publishedMembers.hasMoved(in: rows) { try saveCommit() }
        let isRemoved = publishedMembers.update(rows, removed: removed, declared: declared)
        status.desiredSize = declared.count
        output.report(.membersChanged(rows, removed: removed))
        if isRemoved { output.report(.removed) }
    }

    /// Persists the commit index, which otherwise waits for the next entry.
    ///
    /// A member whose peer URL was updated is about to be restarted there. It has to find that URL in its own table,
    /// even after a kill: peers that missed the update tell it from a clone by that (`CloneCheck`).
    private func saveCommit() throws(StorageError) {
        let state = LogHardState(
            term: node.term.rawValue, vote: node.vote?.rawValue ?? 0, commit: node.commit.rawValue)
        do throws(StorageError) {
            _ = try log.append([], hardState: state)
        } catch .queueFull {
            // The queue is full of entries, and the next one carries the commit index.
        }
    }

    /// Whether a change of members could be proposed now.
    var mayChangeMembers: Bool {
        #if SIMULATION
            // The core's own guard is left out by the same mistake.
            if RaftBug.planted == .changeUnderway { return hasCommittedInTerm }
        #endif
        return hasCommittedInTerm && node.commit >= node.membershipIndex
    }

    /// Whether this member leads, and an entry of its term is committed: then all before that is.
    var hasCommittedInTerm: Bool {
        guard let start = role.leadership?.termStart else { return false }
        return node.commit >= start
    }

    /// What checks on membership changes go by (K3, K6).
    var clusterView: ClusterView {
        var view = ClusterView(lastIndex: node.durable.rawValue)
        for row in publishedMembers.rows where row.id != settings.identity.memberID {
            let progress = node.progress(of: MemberID(row.id))
            view.peers.append(
                ClusterView.Peer(
                    id: row.id,
                    contact: publishedMembers.contact(
                        with: row.id, isResponsive: progress?.isActive ?? false, now: now),
                    match: progress?.match.rawValue ?? 0, format: publishedMembers.format(of: row.id)))
        }
        return view
    }

    /// Proposes the batch that changed the table of members.
    func proposeMembers(_ payload: [UInt8], _ rows: [MemberRow]) -> Effects {
        let next = node.membership.next(toward: Membership(rows))
        precondition(!next.isJoint, "one request changed more than one voter: \(rows)")
        return node.step(.proposeMembership(next, payload: payload))
    }

    /// Writes down this member's name and client URLs if the table has others (K9).
    func publishSelf() {
        guard node.leader != nil, publishedMembers.beginPublishing() else { return }
        queue(
            ReplicaRequest(
                origin: .replica,
                body: .publishMember(
                    .with {
                        ($0.id, $0.name) = (settings.identity.memberID, settings.member.name)
                        $0.clientURLs = settings.member.clientURLs
                    }),
                byteCount: 256, principal: .member))
    }

    /// Whether the executor would take the request (Executor+Cluster.swift).
    private func isPromotable(_ row: MemberRow) -> Bool {
        let view = clusterView
        guard view.isCaughtUp(row.id), !row.clientURLs.isEmpty else { return false }
        guard settings.executor.strictReconfigCheck else { return true }
        do throws(EtcdError) {
            try ReconfigurationRules(
                members: publishedMembers.rows, view: view, ownID: settings.identity.memberID
            ).checkPromoting()
            return true
        } catch {
            return false
        }
    }

    /// Makes learners voters that have caught up, where the operator wants that.
    func promoteLearners() {
        guard mayChangeMembers else { return }
        let mark = publishedMembers.promotionMark(
            commit: node.commit, now: now, age: settings.electionTimeoutMilliseconds)
        let promotesAll = settings.promotesLearners || settings.hasAutomaticMembership
        let ready = publishedMembers.rows.filter { row in
            guard row.role == .joining || row.isLearner && promotesAll else { return false }
            // What would be refused is not asked for: a batch costs an entry whatever comes of it.
            let id = MemberID(row.id)
            guard node.isResponsive(id), let progress = node.progress(of: id) else { return false }
            return progress.match >= mark && isPromotable(row)
        }
        let joining = ready.first { settings.promotesLearners || $0.role == .joining }
        let learners = ready.filter { $0.role == .learner }.map(\.id)
        guard let next = joining?.id ?? publishedMembers.desiredMembership.nextToPromote(among: learners) else { return }
        queue(
            ReplicaRequest(
                origin: .replica, body: .memberPromote(.with { $0.id = next }), byteCount: 64,
                principal: .member))
    }
}

extension MemberRow {
    /// Whether the table already has what `member` writes down at its start (K9).
    package func isPublished(as member: MemberRow) -> Bool {
        name == member.name && clientURLs == member.clientURLs
    }
}

extension Membership {
    /// The configuration that the table of members stands for.
    init(_ rows: [MemberRow]) {
        self.init(
            voters: rows.filter { !$0.isLearner }.map { MemberID($0.id) },
            learners: rows.filter(\.isLearner).map { MemberID($0.id) })
    }
}
