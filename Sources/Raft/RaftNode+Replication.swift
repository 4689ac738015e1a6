// RaftNode+Replication.swift: what a leader sends to each member, and from where it takes it.
// Belongs here: filling the windows. Never here: when (RaftNode+Leader.swift), bytes (Transport).
// Source: Raft paper §5.3; thesis §10.2.1 (pipelining).

extension RaftNode {
    /// Changes what a leader knows of a member; does nothing unless both are so.
    mutating func withPeer(_ member: MemberID, _ change: (inout Progress) -> Void) {
        guard case .leader(var leader) = state, let position = leader.position(of: member) else {
            return
        }
        // Taken out of the state meanwhile, so that the array is changed in place.
        state = .follower(leader: nil)
        change(&leader.peers[position])
        state = .leader(leader)
    }

    /// Sends what every member still lacks, as `sendAppends` does.
    mutating func sendAppendsToAll(evenIfEmpty: Bool) {
        guard case .leader(var leader) = state, !leader.peers.isEmpty else { return }
        state = .follower(leader: nil)
        for position in leader.peers.indices {
            fillWindow(&leader.peers[position], evenIfEmpty: evenIfEmpty)
        }
        state = .leader(leader)
    }

    /// Sends what a member still lacks, as far as its window allows; a new commit index also without entries.
    ///
    /// - Parameter evenIfEmpty: whether the first message is worth sending without entries for the
    ///   sake of its answer.
    mutating func sendAppends(to member: MemberID, evenIfEmpty: Bool) {
        guard case .leader(var leader) = state, let position = leader.position(of: member) else {
            return
        }
        state = .follower(leader: nil)
        fillWindow(&leader.peers[position], evenIfEmpty: evenIfEmpty)
        state = .leader(leader)
    }

    private mutating func fillWindow(_ peer: inout Progress, evenIfEmpty: Bool) {
        var mayBeEmpty = evenIfEmpty || peer.sentCommit < hardState.commit
        while peer.canSend {
            let previous = peer.next.previous
            guard let previousTerm = log.term(at: previous) else {
                return fetch(for: &peer)
            }
            let bytesMax = min(configuration.limits.appendBytesMax, max(1, peer.window.freeBytes))
            let entries = log.entries(from: peer.next, bytesMax: bytesMax)
            if entries.isEmpty {
                guard mayBeEmpty else { return }
                // All of it is on its way: the member's answer to that is answer enough.
                if !evenIfEmpty, peer.mode == .replicate { return sendCommitIndex(to: &peer) }
            }
            send(entries, after: EntryID(term: previousTerm, index: previous), to: &peer)
            mayBeEmpty = false
        }
    }

    private mutating func sendCommitIndex(to peer: inout Progress) {
        guard let entryTerm = log.term(at: hardState.commit) else {
            preconditionFailure("the last committed entry, \(hardState.commit.rawValue), was dropped")
        }
        peer.sentCommit = hardState.commit
        let last = EntryID(term: entryTerm, index: hardState.commit)
        send(.committed(last: last), to: peer.member, term: term, afterSave: false)
    }

    private mutating func send(
        _ entries: [Entry], after previous: EntryID, to peer: inout Progress
    ) {
        peer.sent(entries, after: previous)
        peer.sentCommit = hardState.commit
        append(entries, after: previous, to: peer.member)
    }

    /// Sends an append, whatever the member's window says.
    mutating func append(_ entries: [Entry], after previous: EntryID, to member: MemberID) {
        effects.sendNow.append(
            Message(
                from: id, to: member, term: term,
                body: .append(previous: previous, entries: entries, commit: hardState.commit)))
    }

    /// Asks the caller for entries that memory no longer holds, or tells the member that the disk
    /// does not hold them either.
    mutating func fetch(for peer: inout Progress) {
        let isCompacted = peer.next.previous < compacted
        if isCompacted, let compactedTerm {
            peer.mode = .snapshot
            let last = EntryID(term: compactedTerm, index: compacted)
            return offerSnapshot(endingWith: last, to: peer.member)
        }
        // One entry is enough to learn the ID of the compacted one before it.
        peer.mode = .load(isProbe: peer.mode != .replicate)
        effects.needEntries.append(
            EntriesRequest(
                member: peer.member, from: isCompacted ? compacted.next : peer.next,
                through: log.base.index,
                bytesMax: isCompacted ? 1 : configuration.limits.appendBytesMax))
    }

    /// Sends on what the caller read from its disk.
    mutating func load(_ entries: [Entry], after previous: EntryID, for member: MemberID) {
        guard case .leader(var leader) = state, let position = leader.position(of: member),
            case .load(let isProbe) = leader.peers[position].mode
        else { return }
        if previous.index == compacted, !entries.isEmpty { compactedTerm = previous.term }
        state = .follower(leader: nil)
        let isUsable = previous.index.next == leader.peers[position].next && !entries.isEmpty
        if isProbe {
            let next = isUsable ? previous.index : leader.peers[position].match
            leader.peers[position].probe(from: next.next)
        } else {
            leader.peers[position].mode = .replicate
        }
        if isUsable {
            precondition(
                entries.count <= hardState.commit.distance(from: previous.index),
                "loaded \(entries.count) entries after \(previous.index.rawValue), "
                    + "but \(hardState.commit.rawValue) is the last committed")
            send(entries, after: previous, to: &leader.peers[position])
        }
        state = .leader(leader)
        sendAppends(to: member, evenIfEmpty: isProbe)
    }
}
