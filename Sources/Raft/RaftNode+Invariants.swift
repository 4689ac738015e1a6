// RaftNode+Invariants.swift: invariants that are checked after every step, in release builds too.
// Belongs here: checks. Never here: anything that changes the node.
// Source: Raft paper figure 3, as far as a single member can check it.

extension RaftNode {
    func checkInvariants() {
        precondition(
            compacted <= applied, "compacted \(compacted.rawValue), applied \(applied.rawValue)")
        precondition(
            log.base.index <= applied,
            "entries through \(log.base.index.rawValue) dropped, applied \(applied.rawValue)")
        precondition(
            applied <= reportedCommit,
            "applied \(applied.rawValue), reported \(reportedCommit.rawValue)")
        precondition(
            reportedCommit <= hardState.commit,
            "reported \(reportedCommit.rawValue), committed \(hardState.commit.rawValue)")
        precondition(
            hardState.commit <= log.last.index,
            "committed \(hardState.commit.rawValue), last \(log.last.index.rawValue)")
        precondition(
            membershipIndex <= log.last.index,
            "membership of \(membershipIndex.rawValue), last \(log.last.index.rawValue)")
        precondition(
            saves.durable <= log.last.index,
            "durable \(saves.durable.rawValue), last \(log.last.index.rawValue)")
        precondition(
            log.last.term <= term, "last term \(log.last.term.rawValue), term \(term.rawValue)")
        precondition(uncommittedBytes >= 0, "uncommitted bytes \(uncommittedBytes)")
        precondition(unappliedBytes >= 0, "unapplied bytes \(unappliedBytes)")
        // Until the membership change commits, the previous voters may commit entries that are not durable here.
        if isSoleVoter, membershipIndex <= hardState.commit {
            precondition(
                hardState.commit <= max(saves.durable, applied),
                "committed \(hardState.commit.rawValue) alone, durable \(saves.durable.rawValue)")
        }
        checkRole()
        guard configuration.checksWholeLog else { return }
        checkWholeLog()
        checkMembers()
    }

    /// Checks that the quorum and the leader's peers match the configuration.
    private func checkMembers() {
        precondition(quorum == JointQuorum(membership), "decides otherwise than by \(membership)")
        guard case .leader(let leader) = state else { return }
        for member in membership.members where member != id {
            precondition(
                leader.position(of: member) != nil, "nothing is sent to member \(member.rawValue)")
        }
    }

    private func checkRole() {
        switch state {
        case .follower, .preCandidate:
            break
        case .candidate:
            precondition(hardState.vote == id, "stands in term \(term.rawValue) for another")
        case .leader(let leader):
            precondition(hardState.vote == id, "leads term \(term.rawValue) without its own vote")
            precondition(
                isVoter || membershipIndex > hardState.commit,
                "leads term \(term.rawValue) though removed by \(membershipIndex.rawValue)")
            for peer in leader.peers {
                precondition(
                    peer.match < peer.next,
                    "member \(peer.member.rawValue): match \(peer.match.rawValue), "
                        + "next \(peer.next.rawValue)")
                precondition(
                    peer.match <= log.last.index,
                    "member \(peer.member.rawValue): match \(peer.match.rawValue), "
                        + "last \(log.last.index.rawValue)")
            }
        }
    }

    /// Scans the in-memory log to check its order, the membership and the byte counters.
    private func checkWholeLog() {
        var total = 0
        var uncommitted = 0
        var unapplied = 0
        var newest: Membership?
        var previous = log.base
        while previous.index < log.last.index {
            let entry = log[previous.index.next]
            precondition(
                entry.id.index == previous.index.next,
                "entry \(entry.id.index.rawValue) stands after \(previous.index.rawValue)")
            precondition(
                entry.id.term >= previous.term,
                "term falls at \(entry.id.index.rawValue) from \(previous.term.rawValue)")
            total += entry.byteCount
            if entry.kind == .membership { newest = Membership.split(entry.payload)?.membership }
            if entry.id.index > hardState.commit {
                uncommitted += entry.byteCount
            } else if entry.id.index > applied {
                unapplied += entry.byteCount
            }
            previous = entry.id
        }
        precondition(previous == log.last, "log ends at \(previous), not \(log.last)")
        if let newest {
            precondition(newest == membership, "log ends with \(newest), in force \(membership)")
        }
        precondition(total == log.byteCount, "\(total) bytes, counted \(log.byteCount)")
        precondition(
            uncommitted == uncommittedBytes, "\(uncommitted) bytes, counted \(uncommittedBytes)")
        precondition(unapplied == unappliedBytes, "\(unapplied) bytes, counted \(unappliedBytes)")
    }
}
