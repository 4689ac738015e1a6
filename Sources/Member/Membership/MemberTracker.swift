// MemberTracker.swift: the committed member table, and this member's contact with its peers.
// Belongs here: loading the table, and choosing learners to promote. Never here: proposing changes
// (Replica+Membership.swift), validating them (Executor+Cluster.swift).
// Source: Rules.md K3, K6, K9.

internal import Etcd
internal import Raft
internal import Storage

/// Owns the replica's view of the cluster's members.
final class MemberTracker: ReplicaPart {
    let context: ReplicaContext
    private let integrity: CorruptionMonitor
    private let saver: LogSaver
    private(set) var published: PublishedMembers

    init(_ context: ReplicaContext, integrity: CorruptionMonitor, saver: LogSaver) {
        self.context = context
        self.integrity = integrity
        self.saver = saver
        published = PublishedMembers(
            of: context.settings.identity.member, publishing: context.settings.member,
            correctsPeerURLs: context.settings.correctsPeerURLs)
    }

    /// Reloads the member table, which may have changed.
    func reload() throws(StorageError) {
        guard pages.committedState.pageCount > 0 else { return }
        let rows: [MemberRow]
        let removed: [MemberID]
        let declared: DeclaredMembers
        let votes: VoteRecord
        do throws(StorageError) {
            (rows, removed, declared, votes) = try store.read {
                (reader, _) throws(StorageError) in
                (
                    try MemberTable(connection: reader.connection).all(),
                    try RemovedMemberTable(connection: reader.connection).all().map(MemberID.init),
                    try DeclaredMembers(MetaTable(connection: reader.connection)),
                    try VoteRecord(MetaTable(connection: reader.connection))
                )
            }
        } catch {
            guard let corruption = Corruption(error) else { throw error }
            published.invalidate()
            return integrity.noteCorruption(corruption, because: error)
        }
        let endsSingleNode =
            settings.initialMembers.count <= 1 && published.gainsFirstPeer(in: rows)
        if endsSingleNode || published.hasMoved(in: rows) { try saver.saveCommit() }
        let isRemoved = published.update(rows, removed: removed, declared: declared)
        published.voteRecord = votes
        status.members.desiredSize = declared.count
        output.report(.membersChanged(rows, removed: removed))
        if isRemoved { output.report(.removed) }
    }

    /// Returns whether to persist this member's name and client URLs now, because the table has different ones.
    func beginPublishing() -> Bool { node.leader != nil && published.beginPublishing() }

    func endPublishing() { published.endPublishing() }

    // MARK: peers

    func connected(_ member: MemberID) { published.connected(member, now: now) }

    func disconnected(_ member: MemberID) { published.disconnected(member, now: now) }

    func note(_ format: StoreFormat, of member: MemberID) { published.note(format, of: member) }

    /// Returns whether a peer's data belongs to this cluster incarnation; true if either incarnation is still unknown.
    ///
    /// Members that lost their disks while the rest were down can bootstrap the cluster again, with the same ID.
    /// Without this check, Raft would merge the two clusters and discard the data of the one with the lower term.
    func isSameIncarnation(_ member: MemberID, _ incarnation: UInt64) -> Bool {
        if status.replica.isSameIncarnation(incarnation) { return true }
        if published.note(otherIncarnation: member) {
            output.report(.otherIncarnation(of: member))
        }
        return false
    }

    /// The state of the peers, for validating membership changes (K3, K6).
    var clusterView: ClusterView {
        var view = ClusterView(lastIndex: node.durable)
        for row in published.rows where row.member != node.id {
            let progress = node.role == .leader ? node.progress(of: row.member) : nil
            view.peers.append(
                ClusterView.Peer(
                    id: row.member,
                    contact: published.contact(
                        with: row.member, isResponsive: progress?.isActive ?? false, now: now),
                    match: progress?.match ?? .zero,
                    format: published.format(of: row.member)))
        }
        return view
    }

    /// How many other voters this member has no connection to.
    var unreachedVoterCount: Int {
        node.membership.voters.count { voter in
            voter != node.id
                && published.contact(with: voter, isResponsive: false, now: now) == .none
                && published.rows.contains { $0.member == voter }
        }
    }

    /// Chooses a caught-up learner: one that was added as a future voter, or any if automatic promotion is on.
    func learnerToPromote(where isEligible: (MemberID) -> Bool) -> MemberID? {
        let promotesAll = settings.promotesLearners || status.raft.learnersServe
        let ready = published.rows.filter { row in
            (row.role == .joining || row.isLearner && promotesAll) && isReadyToVote(row)
                && isEligible(row.member)
        }
        let joining = ready.first { settings.promotesLearners || $0.role == .joining }
        let learners = ready.filter { $0.role == .learner }.map(\.member)
        return joining?.member ?? published.desiredMembership.nextToPromote(among: learners)
    }

    /// Whether a learner responds and has caught up.
    func isReadyToVote(_ row: MemberRow) -> Bool {
        let mark = published.promotionMark(
            commit: node.commit, now: now, age: settings.electionTimeoutMilliseconds)
        guard node.isResponsive(row.member), let progress = node.progress(of: row.member) else {
            return false
        }
        // Skip promotions that would be refused: even a refused request costs a log entry.
        return progress.match >= mark && isPromotable(row)
    }

    /// Returns whether the executor would accept a promotion of the learner in `row` (Executor+Cluster.swift).
    private func isPromotable(_ row: MemberRow) -> Bool {
        let view = clusterView
        guard view.isCaughtUp(row.member), !row.clientURLs.isEmpty else { return false }
        guard settings.executor.strictReconfigCheck else { return true }
        do throws(EtcdError) {
            try ReconfigurationRules(
                members: published.rows, view: view, ownID: settings.identity.member
            ).checkPromoting()
            return true
        } catch {
            return false
        }
    }
}
