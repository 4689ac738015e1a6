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
        publisher.adoptCommittedRevision()
        publisher.publishStatus()
        status.raft.committed = node.commit
        status.raft.note(node.membership, of: node.id)
        try members.reload()
    }

    /// Handles a change of Raft's configuration, committed or not.
    func noteMembership(_ membership: Membership) {
        resources.keepOnly(membership.members)
        status.raft.note(membership, of: node.id)
        regression.keepOnly(membership.members)
        if status.raft.leadsAsSoleVoter, membership.voters != [node.id] {
            tip?.executor.leases.unshareAll()
            status.raft.leadsAsSoleVoter = false
        }
    }

    package func connected(_ member: MemberID) {
        members.connected(member)
    }

    /// Records that a member's Raft connection broke, which hints to Raft that the member has failed.
    package func disconnected(_ member: MemberID) {
        members.disconnected(member)
        monitor.disconnected(member)
        stepOrStop(.peerDisconnected(member))
    }

    /// Lets Raft campaign as if the leader's connection had broken.
    ///
    /// An outage can delay the notice until that member leads again, so it counts only in its own term.
    func steppedDown(_ member: MemberID, in term: Term) {
        guard term == node.term else { return }
        stepOrStop(.peerDisconnected(member))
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
        guard let start = leadership?.termStart else { return false }
        return node.commit >= start
    }

    /// Takes the membership change that may be executed now; a joint change has to end before another begins.
    func takeMembershipChange() -> ReplicaRequest? {
        guard mayChangeMembers else { return nil }
        if leadership?.isVoteChangeDue == true {
            leadership?.isVoteChangeDue = false
            return ownRequest(.assignVotes, byteCount: 64)
        }
        return node.membership.isJoint ? nil : leadership?.takePostponed()
    }

    /// Proposes a batch that changed the member table, together with the matching Raft configuration.
    func proposeMembers(_ payload: [UInt8], _ rows: [MemberRow]) -> Effects {
        let target = Membership(rows)
        let next = node.membership.next(toward: target)
        precondition(next.left == target, "the members changed during a joint change: \(rows)")
        return raft.step(.proposeMembership(next, payload: payload))
    }

    /// Persists this member's name and client URLs if the member table has different ones (K9).
    func publishSelf() {
        guard members.beginPublishing() else { return }
        let request = PublishMemberRequest.with {
            $0.id = settings.identity.member.rawValue
            $0.name = settings.member.name
            $0.clientURLs = settings.member.clientURLs
            if members.published.correctsPeerURLs { $0.peerURLs = settings.member.peerURLs }
        }
        queueOwn(.publishMember(request), byteCount: 256)
    }

    /// Starts the move of a vote, the promotion of a learner and the removal of a surplus member, if they are due.
    func adjustMembers() {
        guard mayChangeMembers else { return }
        if let change = nextVoteChange() {
            guard case .step(let step) = change, step.member == node.id else {
                leadership?.isVoteChangeDue = true
                return
            }
            return transferLeadershipToBest(reason: "this member must never vote", cause: .routine)
        }
        if let learner = members.learnerToPromote(where: votes.isEligible) {
            switch votes.checkGrowth(by: learner) {
            case .passed:
                queueOwn(.memberPromote(.with { $0.id = learner.rawValue }), byteCount: 64)
            case .needsEntry: leadership?.isVoteChangeDue = true
            case .pending: break
            }
        }
        switch members.nextScaleDownStep(isEligible: votes.isEligible) {
        case .remove(let member):
            queueOwn(.memberRemove(.with { $0.id = member.rawValue }), byteCount: 64)
        case .transferLeadership(let successor) where !transfer.isInProgress:
            stepOrStop(
                transfer.begin(
                    to: successor, reason: "this member is outside the desired cluster size",
                    cause: .routine))
        case .transferLeadership, nil: break
        }
    }

    private func nextVoteChange() -> VoteChange? {
        votes.nextChange { transfer.preference.candidacy(of: $0).priority }
    }

    /// Returns the change for the executor to make, and reports it.
    func takeVoteChange() -> VoteChange? {
        let change = nextVoteChange()
        guard case .step(let step) = change else { return change }
        guard step.member != node.id else { return nil }
        output.report(.movingVote(of: step.member, reason: step.reason))
        return change
    }

    private func queueOwn(_ body: ReplicaRequest.Body, byteCount: Int) {
        queue(ownRequest(body, byteCount: byteCount))
    }

    private func ownRequest(_ body: ReplicaRequest.Body, byteCount: Int) -> ReplicaRequest {
        ReplicaRequest(origin: .replica, body: body, byteCount: byteCount, principal: .member)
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
