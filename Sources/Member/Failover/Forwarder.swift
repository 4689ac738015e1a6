// Forwarder.swift: forwards a follower's requests to the leader, and determines their outcomes.
// Belongs here: sending requests, and the conclusions from responses and receipts. Never here: queueing them again
// (Replica+Forward.swift), connections and encoding (PeerNetwork.swift, ForwardCodec.swift).
// Source: Replication.md, "Request forwarding" and "Exactly-once forwarding"; Rules.md G7, G8, G20.
//
//   follower: backlog --(leader known)--> sent -response-> held ---(applied)--> call
//                ^                         |  \--receipt in the log-----------> call
//                '-- not taken, or not ----'  \--outcome stays unknown--------> call fails
//                    in the log
//
// A request with an unknown outcome may have executed, so it is not resent, except for an idempotent lease query. This
// member holds the leader's response until it has applied the state that the response reflects. The response to a
// successful keepalive is not held, because it does not depend on local state.
//
// An entry's receipts name the forwarded requests whose changes it may hold, and carry their responses up to a size
// limit. Receipts are sent with the entry but kept only in memory, so a member may have an entry without its receipts.
//
// A leader executes a forwarded request only in the term in which it was sent, and terms never decrease along the log.
// A member that has applied an entry of a later term has therefore seen every entry that can hold the request. If it
// had the receipts of all of them and none named the request, the request had no effect and never will.

internal import Calls
internal import Etcd
internal import Raft
internal import Storage
internal import Synchronization

/// Owns the requests that this member has forwarded.
final class Forwarder: ReplicaPart {
    let context: ReplicaContext
    private let responder: Responder
    private let resources: ResourceMonitor
    private(set) var table: ForwardTable

    init(_ context: ReplicaContext, responder: Responder, resources: ResourceMonitor) {
        self.context = context
        self.responder = responder
        self.resources = resources
        table = ForwardTable(seed: context.settings.seed)
    }

    /// Forwards the queued requests to the leader, if one is known.
    func forward(_ backlog: inout RequestQueue) {
        table.takeExpired(now: now).forEach(responder.drop)
        dropExpired(from: &backlog)
        guard !backlog.isEmpty, let leader = node.leader, leader != node.id,
            !table.isPaused(now: now), table.maySend(now: now)
        else { return }
        table.setTarget(to: leader, windowBytes: resources.capacity.budget.forwardWindowBytes)
        let heard = SenderState(term: node.term, round: node.heardRound)
        let (frame, expired) = table.takeFrame(from: &backlog, heard: heard, now: now)
        expired.forEach(responder.drop)
        if !frame.isEmpty { output.forward(frame, to: leader) }
    }

    private func dropExpired(from backlog: inout RequestQueue) {
        while let next = backlog.first, next.expires <= now {
            _ = backlog.popFirst()
            responder.drop(next)
        }
    }

    /// Records the leader's response, and returns what to do with it.
    func receive(_ response: ForwardedResponse) -> ForwardTable.Step? {
        table.receive(
            response, term: node.term, applied: status.published.applied,
            heldBytesMax: settings.memory.queuedResponseBytes, now: now)
    }

    /// Delivers the held responses whose index is now applied.
    func releaseResponses() {
        for (response, origin) in table.release(applied: status.published.applied) {
            responder.deliver(response.content, to: origin, dependingOn: response.index)
        }
    }

    /// Takes back a request that could not be sent.
    func takeUnsent(_ sequence: UInt64) -> ReplicaRequest? { table.take(sequence) }

    /// Pauses forwarding for a tick after a request was refused.
    func noteRefusal(of request: ReplicaRequest) {
        // Pause only for a request of the current term; an older refusal says nothing about the current leader.
        guard request.sent.term == node.term else { return }
        table.pause(until: now.advanced(milliseconds: settings.tickMilliseconds))
    }

    func resume() { table.resume() }

    /// Fails all outstanding requests when the replica stops.
    func failAll() {
        for origin in table.removeAll() { responder.fail(origin, .stopped) }
    }

    // MARK: failures of connections and leaders

    func connected(to member: MemberID, checksTerm: Bool) {
        table.connected(to: member, checksTerm: checksTerm)
    }

    /// Handles a broken connection, and returns the lease queries that were sent on it, which are safe to resend.
    func connectionLost(to member: MemberID) -> [ReplicaRequest] {
        #if SIMULATION
            if ServerBug.forwardedTwice.isPlanted { return table.takeAll(sentTo: member) }
        #endif
        let queries = table.takeAll(sentTo: member, where: \.body.kind.isLeaseQuery)
        table.connectionLost(to: member, now: now)
        return queries
    }

    /// Handles a leader change, and returns the outstanding lease queries, which must be resent to the new leader.
    ///
    /// The old leader may be paused or dead with its connections still open, and clients could lose leases by waiting.
    func redirectToNewLeader() -> [ReplicaRequest] {
        guard let leader = node.leader else { return [] }
        var requests: [ReplicaRequest] = []
        #if SIMULATION
            if ServerBug.resentAtElection.isPlanted {
                requests = table.takeUnexecuted(before: node.term)
            }
        #endif
        requests += table.takeLeaseQueries(exceptTo: leader)
        table.leaderChanged(to: leader, until: now.advanced(milliseconds: lateResponseMilliseconds))
        return requests
    }

    /// Called with each heartbeat's term; returns a fence if that term is current and requests sent in it were lost.
    func beginFence(in term: Term) -> ReplicaRequest? {
        let end = now.advanced(milliseconds: lateResponseMilliseconds)
        guard term == node.term, table.beginFence(in: term, now: now, until: end) else {
            return nil
        }
        var fence = ReplicaRequest(origin: .nobody, body: .txn(.empty), byteCount: 0)
        fence.isFence = true
        fence.expires = end
        return fence
    }

    /// Takes the requests that a fence has proved to have had no effect.
    func takeFenced() -> [ReplicaRequest] { table.takeFenced(applied: status.published.applied) }

    /// How long to wait for a former leader's response, or for the response to a fence.
    private var lateResponseMilliseconds: UInt64 {
        ReplicaLimits.formerLeaderHeartbeats * settings.heartbeatMilliseconds
    }

    /// Fails the forwarded requests whose outcome can no longer be determined.
    func failUndecided() {
        for (origin, error) in table.takeFailed(now: now) { responder.fail(origin, error) }
    }

    // MARK: receipts

    /// Creates the receipts that are replicated with an entry of this leader.
    func issueReceipts(of entry: EntryID, responses: [ProposedBatch.Response]) {
        if !leadsAlone { keep([EntryReceipts(of: entry, responses: responses)]) }
    }

    /// Keeps receipts until their requests time out; a follower keeps other members' too, in case it becomes leader.
    func keep(_ receipts: [EntryReceipts]) {
        #if SIMULATION
            if settings.isFirstRelease { return }
        #endif
        guard !receipts.isEmpty else { return }
        let expires = requestDeadline
        status.receipts.withLock { table in
            table.removeExpired(now: now)
            for one in receipts {
                table.add(one, until: expires, bytesMax: settings.memory.receiptBytes)
            }
        }
    }

    /// Responds to the forwarded requests in newly published entries, and returns those that can no longer commit.
    func settle(by published: Range<LogIndex>) -> [ReplicaRequest] {
        guard table.count > 0 else { return [] }
        let entries = node.entries(in: published)
        // The receipts of a split batch come with its last part.
        for entry in entries where entry.kind != .noop && !entry.isContinued {
            settle(by: entry.id)
        }
        #if SIMULATION
            if ServerBug.forwardedNeverResent.isPlanted {
                table.markUntraceable { $0.sent.term < node.term }
                return []
            }
        #endif
        guard let last = entries.last else { return [] }
        return table.takeUnexecuted(before: last.id.term)
    }

    private func settle(by entry: EntryID) {
        let found = status.receipts.withLock { $0[entry] }
        guard let receipts = found?.receipts(of: node.id) else {
            #if SIMULATION
                if ServerBug.missingReceiptsIgnored.isPlanted { return }
            #endif
            return table.markUntraceable { $0.sent.term == entry.term }
        }
        #if SIMULATION
            if ServerBug.receiptsIgnored.isPlanted { return }
            if ServerBug.receiptsMixedUp.isPlanted, receipts.count > 1,
                let request = table.take(receipts[0].sequence)
            {
                responder.deliver(.message(receipts[1].response.array), to: request.origin)
            }
        #endif
        for receipt in receipts {
            guard !receipt.omitsResponse else {
                table.markUntraceable(of: receipt.sequence)
                continue
            }
            guard let request = table.take(receipt.sequence) else { continue }
            responder.deliver(
                .message(receipt.response.array), to: request.origin, dependingOn: entry.index)
        }
    }
}
