// RaftNode+Snapshot.swift: snapshots for members that need compacted entries.
// Belongs here: offering a snapshot, and resuming after one. Never here: transferring the data (the node's caller).
// Source: Raft paper §7; thesis §5.1, with the data sent outside of the protocol.

extension RaftNode {
    /// Whether this member should install a snapshot that ends with the entry `last`.
    ///
    /// False if that index is committed here, or if the log contains `last`; the leader then continues without a
    /// snapshot. Installing it would drop later entries, which may already count toward a quorum (§7: such entries are
    /// retained).
    public func needsSnapshot(endingWith last: EntryID) -> Bool {
        last.index > hardState.commit && log.term(at: last.index) != last.term
    }

    /// Repeats the offer, with the current compaction index, to every member that waits for a snapshot.
    mutating func offerSnapshots() {
        guard case .leader(var leader) = state,
            leader.peers.contains(where: { $0.mode == .snapshot })
        else { return }
        state = .follower(leader: nil)
        for position in leader.peers.indices where leader.peers[position].mode == .snapshot {
            fetch(for: &leader.peers[position])
        }
        state = .leader(leader)
    }

    /// Notifies a member that the entries it needs are compacted, so that it fetches a snapshot.
    mutating func offerSnapshot(endingWith last: EntryID, to member: MemberID) {
        effects.needSnapshot.append(member)
        effects.sendNow.append(
            Message(from: id, to: member, term: term, body: .snapshotOffer(last: last)))
    }

    mutating func receiveSnapshotOffer(_ message: Message, last: EntryID) {
        acceptLeader(message.from)
        if last.index <= hardState.commit {
            return reply(to: message, .appendAccepted(match: hardState.commit), afterSave: true)
        }
        if log.term(at: last.index) == last.term {
            // The log already contains `last`, so respond as to an empty append after that entry.
            commitEntries(through: last.index)
            return reply(to: message, .appendAccepted(match: last.index), afterSave: true)
        }
        effects.snapshotOffered = SnapshotOffer(from: message.from, reaching: last.index)
    }

    /// Resets the node after a snapshot has replaced the state machine and the log.
    mutating func install(_ snapshot: EntryID, _ membership: Membership) {
        precondition(
            snapshot.index > hardState.commit,
            "snapshot through \(snapshot.index.rawValue), committed \(hardState.commit.rawValue)")
        precondition(
            needsSnapshot(endingWith: snapshot),
            "snapshot through \(snapshot.index.rawValue) would lose what the log has behind it")
        if snapshot.term > term || role != .follower {
            becomeFollower(nil, term: max(term, snapshot.term))
        }
        log = RaftLog(base: snapshot)
        saves.replace(through: snapshot.index)
        uncommittedBytes = 0
        unappliedBytes = 0
        hardState.commit = snapshot.index
        reportedCommit = snapshot.index
        applied = snapshot.index
        compacted = snapshot.index
        compactedTerm = snapshot.term
        history = MembershipHistory(asOf: snapshot.index, membership)
        useNewestMembership()
        if let leader {
            send(.appendAccepted(match: snapshot.index), to: leader, term: term, afterSave: true)
        }
    }
}
