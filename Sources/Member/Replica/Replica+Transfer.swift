// Replica+Transfer.swift: transfers leadership when a client requests it or another member is better suited.
// Belongs here: the reasons, and the responses to callers. Never here: the queue (LeadershipTransfers.swift), the
// protocol (Raft).
// Source: thesis §3.10; Rules.md M9.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Hands leadership to a member, or says why not (M9).
    func handOver(to target: UInt64, for origin: RequestOrigin) {
        guard tip != nil else { return fail(origin, .notLeader) }
        if target == settings.identity.memberID {
            return deliver(.message([]), to: origin)
        }
        guard node.membership.voters.contains(MemberID(target)) else {
            return fail(origin, .badLeaderTransferee)
        }
        // One at a time. Who asks meanwhile hears at its end whether the member leads that it asked for.
        if handovers.isUnderWay {
            if !handovers.join((origin, target)) { fail(origin, .tooManyRequests) }
            return
        }
        beginHandover(to: target, for: [(origin, target)], reason: "a client requested it")
    }

    /// Hands leadership to whoever is best prepared, if there is somebody.
    package func handOverToBest(reason: String) {
        guard node.role == .leader, !handovers.isUnderWay else { return }
        handovers.forget(allBut: node.membership.voters)
        var best: (member: MemberID, isBehind: Bool, turn: Int, match: LogIndex)?
        for voter in node.membership.voters where voter != node.id {
            guard let progress = node.progress(of: voter), progress.isActive else { continue }
            let isBehind = progress.mode != .replicating || diskRoom.isFull(voter)
            let turn = handovers.turn(of: voter)
            if let known = best {
                guard isBehind == known.isBehind ? turn <= known.turn : known.isBehind else {
                    continue
                }
                let isEqual = isBehind == known.isBehind && turn == known.turn
                if isEqual, progress.match <= known.match { continue }
            }
            best = (voter, isBehind, turn, progress.match)
        }
        guard let best else { return }
        handovers.note(successor: best.member)
        beginHandover(to: best.member.rawValue, for: [], reason: reason)
    }

    func beginHandover(
        to target: UInt64, for callers: [LeadershipTransfers.Caller], reason: String
    ) {
        handovers.begin(now: now, for: callers)
        output.report(.handingOver(to: target, reason: reason))
        guarded { () throws(StorageError) in
            try perform(node.step(.transferLeadership(to: MemberID(target))))
        }
    }

    /// The core gave a handover up, or never began it: whether the member was silent or slow is the same to callers.
    func noteTransfer(_: TransferOutcome) { endHandover(leader: nil) }

    /// Leadership changed: a handover is over.
    func settleHandover() {
        guard let leader = node.leader, leader != node.id else { return }
        endHandover(leader: leader.rawValue)
    }

    /// Tells whoever waits for a handover what came of it.
    ///
    /// - Parameter leader: the member that leads now; nil if it is still this one.
    private func endHandover(leader: UInt64?) {
        for caller in handovers.end() {
            if caller.target == leader {
                deliver(.message([]), to: caller.origin)
            } else {
                fail(caller.origin, .leaderTransferTimeout)
            }
        }
    }

    /// What the leader does about itself, and about members that are behind.
    func lookAtLeadership() throws(StorageError) {
        publishSelf()
        if handovers.isOverdue(now: now, patience: 2 * settings.electionTimeoutMilliseconds) {
            endHandover(leader: nil)
        }
        guard tip != nil, !status.readsLocally || !node.membership.learners.isEmpty,
            handovers.isDue(now: now, pause: settings.heartbeatMilliseconds)
        else { return }
        if isDiskBehind() {
            handOverToBest(reason: "a disk write on this member has stalled")
        } else if let since = part.leadership?.heldUpSince,
            now.since(since) > settings.electionTimeoutMilliseconds
        {
            handOverToBest(reason: "a read on this member has stalled")
        } else if diskRoom.isShort, diskRoom.canCommit {
            // Under a leader that has space all may write.
            handOverToBest(reason: "this member's disk is full")
        }
        promoteLearners()
        shapeCluster()
    }

    /// Whether this disk has long not finished what others have on theirs.
    ///
    /// Where they need this one for a quorum, or theirs are as slow, leadership stays: the next leader would be no
    /// better off, and its election would have to wait for the same disks.
    private func isDiskBehind() -> Bool {
        saves.areBehind(now: now, patience: settings.electionTimeoutMilliseconds) {
            node.isHeldByOthers(through: $0)
        }
    }
}
