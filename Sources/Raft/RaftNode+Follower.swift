// RaftNode+Follower.swift: dispatch of received messages, and the follower's handlers.
// Belongs here: the rules on terms for every message; appends and heartbeats. Never here: votes.
// Source: Raft paper figure 2, "Rules for Servers" and "AppendEntries RPC"; §5.1, §5.3.

extension RaftNode {
    mutating func receive(_ message: Message) {
        guard message.to == id, message.from != id else { return }
        if message.term > term { guard acceptHigherTerm(of: message) else { return } }
        if message.term < term { return refuseLowerTerm(message) }
        recordContact(of: message.from)
        switch message.body {
        case .preVoteRequest(let last): receivePreVoteRequest(message, last: last)
        case .preVoteAnswer(let granted): receivePreVoteResponse(message, granted: granted)
        case .voteRequest(let last, _): receiveVoteRequest(message, last: last)
        case .voteAnswer(let granted): receiveVoteResponse(message, granted: granted)
        case .append(let previous, let entries, let commit):
            receiveAppend(message, previous: previous, entries: entries, commit: commit)
        case .committed(let last): receiveCommitted(message, last: last)
        case .heartbeat(let commit, let round):
            receiveHeartbeat(message, commit: commit, round: round)
        case .appendAccepted(let match): receiveAccepted(message.from, match: match)
        case .appendRejected(let previous, let hint):
            receiveRejected(message.from, previous: previous, hint: hint)
        case .heartbeatAnswer(let round): receiveHeartbeatResponse(message.from, round: round)
        case .readIndexRequest(let context, let round):
            receiveReadRequest(message.from, context: context, heard: round)
        case .readIndexAnswer(let context, let index, let round):
            if message.from == leader { heard.record(round, in: term) }
            receiveReadResponse(context, index: index)
        case .timeoutNow: receiveTimeoutNow(message)
        case .snapshotOffer(let last): receiveSnapshotOffer(message, last: last)
        }
    }

    /// Handles a message with a higher term (§5.1); returns false if the message needs no further processing.
    private mutating func acceptHigherTerm(of message: Message) -> Bool {
        switch message.body {
        case .preVoteRequest(let last):
            // A pre-vote's term is only proposed, so this member keeps its own term.
            receivePreVoteRequest(message, last: last)
            return false
        case .preVoteAnswer(granted: true):
            receivePreVoteResponse(message, granted: true)
            return false
        case .voteRequest(_, let isTransfer):
            let hasGrantedPreVote =
                grantedPreVote.map { $0 == (message.from, message.term) } ?? false
            if configuration.checkQuorum, hasLiveLeader, !isTransfer, !hasGrantedPreVote {
                return false
            }
            becomeFollower(nil, term: message.term)
        case .append, .committed, .heartbeat, .timeoutNow, .snapshotOffer:
            becomeFollower(message.from, term: message.term)
        case .preVoteAnswer(granted: false), .voteAnswer, .appendAccepted, .appendRejected,
            .heartbeatAnswer, .readIndexRequest, .readIndexAnswer:
            becomeFollower(nil, term: message.term)
        }
        return true
    }

    /// Responds to a request with a stale term, so that the sender learns the current term (§5.1).
    private mutating func refuseLowerTerm(_ message: Message) {
        switch message.body {
        case .preVoteRequest:
            reply(to: message, .preVoteAnswer(granted: false), afterSave: false)
        case .voteRequest:
            reply(to: message, .voteAnswer(granted: false), afterSave: true)
        case .append(let previous, _, _):
            reply(
                to: message, .appendRejected(previous: previous.index, hint: log.last),
                afterSave: true)
        case .heartbeat:
            // Do not echo the old term's round: the sender may lead the current term when this response arrives.
            reply(to: message, .heartbeatAnswer(round: .zero), afterSave: false)
        case .preVoteAnswer, .voteAnswer, .committed, .appendAccepted, .appendRejected,
            .heartbeatAnswer, .readIndexRequest, .readIndexAnswer, .timeoutNow, .snapshotOffer:
            break
        }
    }

    mutating func reply(to message: Message, _ body: Message.Body, afterSave: Bool) {
        send(body, to: message.from, term: term, afterSave: afterSave)
    }

    /// Accepts `sender` as the leader of the current term.
    mutating func acceptLeader(_ sender: MemberID) {
        switch state {
        case .follower(let leader):
            precondition(
                leader == nil || leader == sender,
                "two leaders in term \(term.rawValue): \(leader?.rawValue ?? 0), \(sender.rawValue)"
            )
            if leader == nil {
                becomeFollower(sender, term: term)
            } else {
                detector.observe(.leaderHeard(afterTicks: electionElapsed))
                electionElapsed = 0
            }
        case .preCandidate, .candidate:
            becomeFollower(sender, term: term)
        case .leader:
            preconditionFailure(
                "two leaders in term \(term.rawValue): \(id.rawValue) and \(sender.rawValue)")
        }
    }

    private mutating func receiveHeartbeat(_ message: Message, commit: LogIndex, round: ReadRound) {
        acceptLeader(message.from)
        // A commit index past the log's end covers entries that were acknowledged and then lost; appends restore them.
        if commit <= log.last.index { commitEntries(through: commit) }
        if round != .zero { reply(to: message, .heartbeatAnswer(round: round), afterSave: false) }
    }

    private mutating func receiveCommitted(_ message: Message, last: EntryID) {
        acceptLeader(message.from)
        // Logs that share an entry are identical up to that entry (§5.3), whether or not it was acknowledged.
        if log.term(at: last.index) == last.term { commitEntries(through: last.index) }
    }

    /// Returns the first entry of an append that conflicts with an entry that this member has committed; normally nil,
    /// by the leader completeness property (§5.4).
    ///
    /// A conflict means that two entries were committed at one index, because a disk lost synced data or was rolled
    /// back. The caller must then stop without passing the message to `step`: the two histories cannot be reconciled.
    public func contradiction(in message: Message) -> EntryID? {
        guard case .append(let previous, let entries, _) = message.body, message.term >= term,
            previous.index <= commit
        else { return nil }
        let named = [previous] + entries.prefix { $0.id.index <= commit }.map(\.id)
        return named.first { entry in log.term(at: entry.index).map { $0 != entry.term } ?? false }
    }

    private mutating func receiveAppend(
        _ message: Message, previous: EntryID, entries: [Entry], commit: LogIndex
    ) {
        guard isContiguous(entries, after: previous, notAbove: message.term) else { return }
        acceptLeader(message.from)
        if previous.index < hardState.commit {
            // Committed entries always match the leader's, so acknowledge through the commit index.
            return reply(to: message, .appendAccepted(match: hardState.commit), afterSave: true)
        }
        #if SIMULATION
            if RaftBug.commitPastMatch.isPlanted {
                commitEntries(through: min(commit, log.last.index))
            }
        #endif
        guard log.term(at: previous.index) == previous.term else {
            let hint = log.lastEntryID(atOrBefore: previous.index, notAbove: previous.term)
            return reply(
                to: message, .appendRejected(previous: previous.index, hint: hint), afterSave: true)
        }
        // Backpressure: drop even an empty append, because a response would make the leader resume sending.
        if unappliedBytes > configuration.limits.unappliedBytesMax { return }
        store(entries)
        let match = previous.index.advanced(by: entries.count)
        #if SIMULATION
            if RaftBug.acknowledgedBeforeSave.isPlanted {
                commitEntries(through: min(commit, match))
                return reply(to: message, .appendAccepted(match: match), afterSave: false)
            }
        #endif
        commitEntries(through: min(commit, match))
        reply(to: message, .appendAccepted(match: match), afterSave: true)
    }

    /// Whether the entries follow `previous` with consecutive indexes, valid terms and decodable memberships.
    private func isContiguous(_ entries: [Entry], after previous: EntryID, notAbove limit: Term)
        -> Bool
    {
        var last = previous
        for entry in entries {
            guard entry.id.index == last.index.next, entry.id.term >= last.term else {
                return false
            }
            if entry.kind == .membership, Membership.split(entry.payload) == nil { return false }
            last = entry.id
        }
        return last.term <= limit
    }

    /// Appends entries to the log, skipping those it already has and truncating at the first conflict (§5.3).
    private mutating func store(_ entries: [Entry]) {
        for entry in entries {
            if log.term(at: entry.id.index) == entry.id.term { continue }
            #if SIMULATION
                if RaftBug.conflictKept.isPlanted, entry.id.index <= log.last.index { continue }
            #endif
            if entry.id.index <= log.last.index { truncate(after: entry.id.index.previous) }
            log.append(entry)
            uncommittedBytes += entry.byteCount
            effects.append.append(entry)
            if entry.kind == .membership { adoptMembership(entry) }
        }
    }

    private mutating func truncate(after index: LogIndex) {
        precondition(
            index >= hardState.commit,
            "cut after \(index.rawValue) would lose committed entries to \(hardState.commit.rawValue)"
        )
        uncommittedBytes -= log.truncate(after: index)
        saves.truncate(after: index)
        if history.truncate(after: index) { useNewestMembership() }
        effects.truncateAfter = index
    }

    /// Advances the commit index; a lower `index` is ignored.
    mutating func commitEntries(through index: LogIndex) {
        while hardState.commit < index {
            hardState.commit = hardState.commit.next
            let bytes = log[hardState.commit].byteCount
            uncommittedBytes -= bytes
            unappliedBytes += bytes
        }
    }
}
