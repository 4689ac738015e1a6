// Replica+Transfer.swift: transfers leadership when a client requests it or another member is better suited.
// Belongs here: the reasons, and the responses to callers. Never here: the queue (LeadershipTransfers.swift), the
// protocol (Raft).
// Source: thesis §3.10; Rules.md M9.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Transfers leadership to a member, or responds with an error (M9).
    func transferLeadership(to target: MemberID, for origin: RequestOrigin) {
        guard tip != nil else { return fail(origin, .notLeader) }
        if target == node.id { return deliver(.message([]), to: origin) }
        guard node.membership.voters.contains(target) else {
            return fail(origin, .badLeaderTransferee)
        }
        // One transfer runs at a time. A later caller waits for it, and succeeds only if its own target then leads.
        if transfers.isInProgress {
            if !transfers.join((origin, target)) { fail(origin, .tooManyRequests) }
            return
        }
        beginTransfer(to: target, for: [(origin, target)], reason: "a client requested it")
    }

    /// Transfers leadership to the best-suited responsive voter, if there is one.
    package func transferLeadershipToBest(reason: String) {
        guard node.role == .leader, !transfers.isInProgress else { return }
        transfers.forget(allBut: node.membership.voters)
        var best: (member: MemberID, isBehind: Bool, rank: Int, match: LogIndex)?
        for voter in node.membership.voters where voter != node.id {
            guard let progress = node.progress(of: voter), progress.isActive else { continue }
            let isBehind = progress.mode != .replicating || diskSpace.isFull(voter)
            let rank = transfers.rank(of: voter)
            if let known = best {
                guard isBehind == known.isBehind ? rank <= known.rank : known.isBehind else {
                    continue
                }
                let isEqual = isBehind == known.isBehind && rank == known.rank
                if isEqual, progress.match <= known.match { continue }
            }
            best = (voter, isBehind, rank, progress.match)
        }
        guard let best else { return }
        transfers.note(successor: best.member)
        beginTransfer(to: best.member, for: [], reason: reason)
    }

    func beginTransfer(
        to target: MemberID, for callers: [LeadershipTransfers.Caller], reason: String
    ) {
        transfers.begin(now: now, for: callers)
        output.report(.transferringLeadership(to: target, reason: reason))
        guarded { () throws(StorageError) in
            try perform(node.step(.transferLeadership(to: target)))
        }
    }

    /// Fails the callers of a transfer that Raft abandoned or never started; the cause makes no difference to them.
    func noteTransferFailed(_: TransferOutcome) { endTransfer(leader: nil) }

    /// Completes a pending transfer once another member leads.
    func settleTransfer() {
        guard let leader = node.leader, leader != node.id else { return }
        endTransfer(leader: leader)
    }

    /// Responds to the callers that wait for a leadership transfer.
    ///
    /// - Parameter leader: the new leader; nil if the transfer failed or timed out.
    private func endTransfer(leader: MemberID?) {
        for caller in transfers.end() {
            if caller.target == leader {
                deliver(.message([]), to: caller.origin)
            } else {
                fail(caller.origin, .leaderTransferTimeout)
            }
        }
    }

    /// Registers this member's URLs and, on a leader, starts any due leadership transfer, promotion or removal.
    func checkLeadership() throws(StorageError) {
        publishSelf()
        if transfers.isOverdue(now: now, timeout: 2 * settings.electionTimeoutMilliseconds) {
            endTransfer(leader: nil)
        }
        guard tip != nil, !status.leadsAsSoleVoter || !node.membership.learners.isEmpty,
            transfers.isDue(now: now, pause: settings.heartbeatMilliseconds)
        else { return }
        if isDiskBehind() {
            transferLeadershipToBest(reason: "a disk write on this member has stalled")
        } else if let since = role.leadership?.blockedByReaderSince,
            now.since(since) > settings.electionTimeoutMilliseconds
        {
            transferLeadershipToBest(reason: "a read on this member has stalled")
        } else if diskSpace.isLocalDiskFull, diskSpace.canCommit {
            // Writes can resume under a leader that has disk space.
            transferLeadershipToBest(reason: "this member's disk is full")
        }
        promoteLearners()
        removeSurplusMember()
    }

    /// Returns whether the local disk is overdue in saving entries that a quorum of other members has already saved.
    ///
    /// The result is false if the quorum needs this disk, or if the other disks are just as slow. A leadership transfer
    /// would not help then, because the election and the next leader would wait for the same disks.
    private func isDiskBehind() -> Bool {
        saves.isLaggingBehindPeers(now: now, tolerance: settings.electionTimeoutMilliseconds) {
            node.isHeldByOthers(through: $0)
        }
    }
}
