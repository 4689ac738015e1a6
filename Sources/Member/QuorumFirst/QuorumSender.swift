// QuorumSender.swift: sends Raft messages so that an isolated request involves only a quorum.
// Belongs here: which messages and responses may wait. Never here: the choice of followers (QuorumFirst.swift), delayed
// saves (LogSaver.swift).
// Source: Replication.md, "Isolated requests".

internal import Etcd
internal import Raft

/// Owns the messages and responses that a leader holds back.
final class QuorumSender: ReplicaPart {
    let context: ReplicaContext
    private let responder: Responder
    private let forwarder: Forwarder
    /// The followers that a leader asks first to persist an entry, and to confirm a read.
    private(set) var writeQuorum = QuorumFirst()
    private(set) var readQuorum = QuorumFirst()
    private(set) var delayedResponses = DelayedResponses()

    init(_ context: ReplicaContext, responder: Responder, forwarder: Forwarder) {
        self.context = context
        self.responder = responder
        self.forwarder = forwarder
    }

    /// Holds the appends of a small batch for the followers that its commit does not need.
    func holdSpareAppends(in effects: inout Effects, of pipeline: BatchPipeline) {
        guard pipeline.count == 1, pipeline.responseCounts[0] <= ReplicaLimits.isolatedRequestsMax,
            pipeline.byteCount <= ReplicaLimits.isolatedBytesMax, effects.append.count == 1,
            effects.membership == nil
        else { return }
        hold(&effects.sendNow, at: node.last.index.rawValue, in: &writeQuorum)
    }

    /// Holds the heartbeats of a read round for the followers that its confirmation does not need.
    func holdSpareHeartbeats(in effects: inout Effects) {
        guard case .heartbeat(_, let round) = effects.sendNow.first?.body else { return }
        hold(&effects.sendNow, at: round.rawValue, in: &readQuorum)
    }

    private func hold(
        _ messages: inout [Message], at position: UInt64, in quorum: inout QuorumFirst
    ) {
        guard settings.quorumFirstMilliseconds > 0, messages.count > 1 else { return }
        let id = node.id
        // The timeout starts now, and not when the turn began.
        let timeout = output.turnMilliseconds.total + settings.quorumFirstMilliseconds
        quorum.hold(
            from: &messages, at: position, followers: node.voters.filter { $0 != id },
            until: now.advanced(milliseconds: timeout))
    }

    func noteQuorumResponse(_ message: Message) {
        switch message.body {
        case .appendAccepted(let match):
            writeQuorum.noteResponse(from: message.from, at: match.rawValue)
        case .heartbeatAnswer(let round):
            readQuorum.noteResponse(from: message.from, at: round.rawValue)
        default: break
        }
    }

    /// Drops the held heartbeats of a read round that is confirmed.
    func noteReadConfirmed() { readQuorum.dropHeld() }

    /// Sends a message, after any held append that must precede it.
    ///
    /// A held entry and the notice of its commit become one message.
    func send(_ message: Message) {
        guard writeQuorum.deadline != nil else { return output.send(message) }
        switch message.body {
        case .append:
            writeQuorum.take(to: message.to).forEach(output.send)
        case .committed(let last):
            let held = writeQuorum.take(to: message.to)
            if held.count == 1, let merged = held[0].announcingCommit(of: last) {
                return output.send(merged)
            }
            held.forEach(output.send)
        default: break
        }
        output.send(message)
    }

    /// Delays the response to an isolated write that its follower can take from the receipt; false for any other.
    func delay(_ response: ProposedBatch.Response, of batch: ProposedBatch) -> Bool {
        guard batch.responses.count <= ReplicaLimits.isolatedRequestsMax, writeQuorum.hasCredit,
            response.mayHaveChangedState, response.byteCount <= DelayedResponses.responseBytesMax,
            case .member(let member, let sequence) = response.origin,
            case .outcome(.message(let bytes)) = response.content,
            forwarder.table.supportsReceipts(member),
            // A response may have to announce a read round.
            node.quietRound == .zero, !batch.changesMembers
        else { return false }
        responder.checkResponse(dependingOn: batch.index)
        delayedResponses.add(
            ForwardedResponse(
                sequence: sequence, index: status.published.applied, content: .message(bytes)),
            to: member, now: now)
        return true
    }

    private func sendDelayedResponses() {
        for (response, member) in delayedResponses.takeAll() {
            output.respond(response, to: member)
        }
    }

    /// Drops the held messages of a leader that steps down, and sends its delayed responses.
    func stopLeading() {
        writeQuorum = QuorumFirst()
        readQuorum = QuorumFirst()
        sendDelayedResponses()
    }

    /// Sends the held messages and the delayed responses whose time is up.
    func releaseOverdue() {
        for message in writeQuorum.takeOverdue(now: now) + readQuorum.takeOverdue(now: now) {
            #if SIMULATION
                if ServerBug.overdueAppendCommits.isPlanted,
                    let merged = message.announcingCommit(of: node.last)
                {
                    output.send(merged)
                }
            #endif
            output.send(message)
        }
        if delayedResponses.isDue(now: now) { sendDelayedResponses() }
    }
}

extension Message {
    /// This append with `last` as its commit index; nil unless it is an append that ends with that entry.
    fileprivate func announcingCommit(of last: EntryID) -> Message? {
        guard case .append(let previous, let entries, _) = body, entries.last?.id == last else {
            return nil
        }
        var merged = self
        merged.body = .append(previous: previous, entries: entries, commit: last.index)
        return merged
    }
}
