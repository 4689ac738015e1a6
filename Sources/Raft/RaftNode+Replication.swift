// RaftNode+Replication.swift: the appends that a leader sends, from memory or from disk.
// Belongs here: filling the in-flight windows. Never here: when to send (RaftNode+Leader.swift), I/O (Transport).
// Source: Raft paper §5.3; thesis §10.2.1 (pipelining).

extension RaftNode {
    /// Mutates a member's progress; does nothing unless this node leads and tracks the member.
    mutating func withPeer(_ member: MemberID, _ change: (inout Progress) -> Void) {
        guard case .leader(var leader) = state, let position = leader.position(of: member) else {
            return
        }
        // Clearing `state` makes the array uniquely referenced, which avoids a copy on write.
        state = .follower(leader: nil)
        change(&leader.peers[position])
        state = .leader(leader)
    }

    mutating func sendAppendsToAll(evenIfEmpty: Bool) {
        guard case .leader(var leader) = state, !leader.peers.isEmpty else { return }
        state = .follower(leader: nil)
        for position in leader.peers.indices {
            fillWindow(&leader.peers[position], evenIfEmpty: evenIfEmpty)
        }
        state = .leader(leader)
    }

    /// Sends a member the entries that it lacks, as far as its window allows, or else just a new commit index.
    ///
    /// - Parameter evenIfEmpty: whether to send an append even without entries, in order to get a response.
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
                // All entries are already sent, so send only the commit index, which needs no response.
                if !evenIfEmpty, peer.mode == .replicate { return sendCommitIndex(to: &peer) }
            }
            send(entries, after: EntryID(term: previousTerm, index: previous), to: &peer)
            mayBeEmpty = false
        }
    }

    private mutating func sendCommitIndex(to peer: inout Progress) {
        guard let entryTerm = log.term(at: hardState.commit) else {
            preconditionFailure(
                "the last committed entry, \(hardState.commit.rawValue), was dropped")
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

    /// Sends an append without checking or updating the member's window.
    mutating func append(_ entries: [Entry], after previous: EntryID, to member: MemberID) {
        effects.sendNow.append(
            Message(
                from: id, to: member, term: term,
                body: .append(previous: previous, entries: entries, commit: hardState.commit)))
    }

    /// Asks the caller to load entries that are no longer in memory, or offers a snapshot if they are compacted.
    mutating func fetch(for peer: inout Progress) {
        let isCompacted = peer.next.previous < compacted
        if isCompacted, let compactedTerm {
            peer.mode = .snapshot
            let last = EntryID(term: compactedTerm, index: compacted)
            return offerSnapshot(endingWith: last, to: peer.member)
        }
        // If `isCompacted`, only `compactedTerm` is missing; loading one entry is enough, as `load` also gets the ID of
        // the entry before it.
        peer.mode = .load(isProbe: peer.mode != .replicate)
        effects.needEntries.append(
            EntriesRequest(
                member: peer.member, from: isCompacted ? compacted.next : peer.next,
                through: log.base.index,
                bytesMax: isCompacted ? 1 : configuration.limits.appendBytesMax))
    }

    /// Sends a member the entries that the caller loaded from disk.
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
