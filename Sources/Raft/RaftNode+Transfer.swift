// RaftNode+Transfer.swift: leadership transfer.
// Belongs here: the leader's and the target's side of a transfer. Never here: votes (RaftNode+Election.swift).
// Source: thesis §3.10.
//
//   requested ──▶ refused
//     └──▶ in progress ──the target has the whole log──▶ timeoutNow sent ──new leader──▶ done
//             └──timeout, or the target disconnects──▶ aborted ◀──┘

extension RaftNode {
    mutating func transferLeadership(to target: MemberID) {
        guard case .leader(var leader) = state else {
            return refuseTransfer(.notLeader(leader: leader))
        }
        if let transfer = leader.transfer {
            if transfer.target == target { return }
            return refuseTransfer(.transferUnderway(to: transfer.target))
        }
        guard target != id else { return refuseTransfer(.leadsAlready) }
        guard membership.voters.contains(target), let position = leader.position(of: target) else {
            return refuseTransfer(.notVoter)
        }
        guard leader.peers[position].view.isActive else { return refuseTransfer(.notActive) }
        leader.transfer = LeadershipTransfer(target: target)
        state = .leader(leader)
        if leader.peers[position].match < log.last.index {
            // Even an empty append reveals at once whether earlier appends were lost.
            sendAppends(to: target, evenIfEmpty: true)
        }
        completeTransfer()
    }

    private mutating func refuseTransfer(_ refusal: TransferRefusal) {
        effects.transfer = .refused(refusal)
    }

    /// Asks the target to campaign once it has the whole log.
    ///
    /// The target can catch up because proposals are rejected during a transfer. The request is repeated with each
    /// heartbeat, in case it is lost.
    mutating func completeTransfer() {
        guard case .leader(let leader) = state, let target = leader.transfer?.target,
            let position = leader.position(of: target),
            leader.peers[position].match == log.last.index
        else { return }
        sendTimeoutNow(to: target)
    }

    mutating func sendTimeoutNow(to member: MemberID) {
        effects.sendNow.append(Message(from: id, to: member, term: term, body: .timeoutNow))
    }

    /// Aborts a transfer after an election timeout, so that the leader accepts proposals again.
    mutating func tickTransfer() {
        guard case .leader(var leader) = state, var transfer = leader.transfer else { return }
        transfer.elapsedTicks += 1
        leader.transfer = transfer
        state = .leader(leader)
        if transfer.elapsedTicks >= configuration.electionTimeoutTicks {
            abortTransfer(to: transfer.target)
        }
    }

    /// Aborts the transfer to `target`, if there is one; the target may still win an election that it has begun.
    mutating func abortTransfer(to target: MemberID) {
        guard case .leader(var leader) = state, leader.transfer?.target == target else { return }
        leader.transfer = nil
        state = .leader(leader)
        effects.transfer = .aborted(to: target)
    }

    /// Campaigns at once and without a pre-vote, because the leader requested the transfer.
    mutating func receiveTimeoutNow(_ message: Message) {
        acceptLeader(message.from)
        if mayCampaign { beginElection(isTransfer: true) }
    }
}
