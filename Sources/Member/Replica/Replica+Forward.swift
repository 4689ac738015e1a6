// Replica+Forward.swift: forwards requests from followers to the leader.
// Belongs here: the order of steps on both sides. Never here: the follower's state (ForwardTable.swift), connections
// and encoding (PeerNetwork.swift, Cluster/).
// Source: Replication.md, "Request forwarding"; Rules.md G7, G8, G20.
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
// A receipt is sent with a log entry, and tells a follower that the entry holds a request that it forwarded. A fence is
// a barrier request that makes the leader refuse the sender's earlier requests. A read round is a number that followers
// echo to confirm that the leader still leads; it can travel on forwarded requests instead of heartbeats.

internal import Calls
internal import Etcd
package import Raft
internal import Storage

extension Replica {
    /// Forwards the queued requests to the leader, if one is known.
    func forwardBacklog() {
        forwards.takeExpired(now: now).forEach(drop)
        guard !backlog.isEmpty, let leader = node.leader, leader != node.id,
            !forwards.isPaused(now: now), forwards.maySend(now: now)
        else { return dropExpired() }
        forwards.setTarget(to: leader, windowBytes: capacity.budget.forwardWindowBytes)
        let heard = SenderState(term: node.term, round: node.heardRound)
        let (frame, expired) = forwards.takeFrame(from: &backlog, heard: heard, now: now)
        expired.forEach(drop)
        if !frame.isEmpty { output.forward(frame, to: leader) }
    }

    private func dropExpired() {
        while let next = backlog.first, next.expires <= now {
            _ = backlog.popFirst()
            drop(next)
        }
    }

    /// Fails an expired request with a timeout, except a local call, which its event loop has already timed out.
    func drop(_ request: ReplicaRequest) {
        if case .call = request.origin { return }
        fail(request.origin, .timeout)
    }

    /// Requeues requests that could not be sent at all.
    package func forwardRefused(_ sequences: [UInt64]) {
        for sequence in sequences {
            if let request = forwards.take(sequence) { requeueAfterRefusal(request) }
        }
    }

    /// Handles a broken forwarding connection; only the log can now reveal the outcome of the requests sent on it.
    package func forwardLost(to member: MemberID) {
        #if SIMULATION
            if ServerBug.forwardedTwice.isPlanted {
                return backlog.append(contentsOf: forwards.takeAll(sentTo: member))
            }
        #endif
        forwards.takeAll(sentTo: member, where: \.body.kind.isLeaseQuery).forEach(requeue)
        forwards.connectionLost(to: member, now: now)
    }

    /// After a leader change, resends the outstanding lease queries to the new leader.
    ///
    /// The old leader may be paused or dead with its connections still open, and clients could lose leases by waiting.
    func redirectToNewLeader() {
        guard let leader = node.leader else { return }
        #if SIMULATION
            if ServerBug.resentAtElection.isPlanted {
                backlog.append(contentsOf: forwards.takeUnexecuted(before: node.term))
            }
        #endif
        forwards.takeLeaseQueries(exceptTo: leader).forEach(requeue)
        forwards.leaderChanged(
            to: leader, until: now.advanced(milliseconds: lateResponseMilliseconds))
    }

    /// How long to wait for a former leader's response, or for the response to a fence.
    var lateResponseMilliseconds: UInt64 {
        ReplicaLimits.formerLeaderHeartbeats * settings.heartbeatMilliseconds
    }

    /// Fails the forwarded requests whose outcome can no longer be determined.
    func failUndecidedForwards() {
        for (origin, error) in forwards.takeFailed(now: now) { fail(origin, error) }
    }

    /// Handles a newly established forwarding connection to a member.
    ///
    /// - Parameter checksTerm: whether that member's release refuses requests that were sent in another term.
    package func forwardReady(to member: MemberID, checksTerm: Bool) {
        forwards.connected(to: member, checksTerm: checksTerm)
    }

    /// Handles the leader's response to a forwarded request.
    package func receivedResponse(_ response: ForwardedResponse) {
        // Process the read round even if a receipt has already completed the request.
        if response.sent.round != .zero {
            guarded { () throws(StorageError) in
                try perform(node.step(.heard(response.sent.round, in: response.sent.term)))
            }
        }
        let step = forwards.receive(
            response, term: node.term, applied: status.applied,
            heldBytesMax: settings.memory.queuedResponseBytes, now: now)
        switch step {
        case .deliver(let origin, let index):
            deliver(response.content, to: origin, dependingOn: index)
        case .requeue(let request): requeue(request)
        case .requeueRefused(let request): requeueAfterRefusal(request)
        case .resendFenced: resendFenced()
        case nil: break
        }
    }

    /// Requeues a request that had no effect, to execute it here or forward it to the leader.
    func requeue(_ request: ReplicaRequest) {
        guard request.expires > now, !request.isFence else { return drop(request) }
        if tip != nil { accept(request) } else { backlog.append(request) }
    }

    /// Requeues, marked as a retry, a request that a former leader neither committed nor responded to.
    func resend(_ request: ReplicaRequest) {
        var request = request
        request.isRetry = true
        requeue(request)
    }

    private func requeueAfterRefusal(_ request: ReplicaRequest) {
        requeue(request)
        // Pause only for a request of the current term; an older refusal says nothing about the current leader.
        guard request.sent.term == node.term else { return }
        forwards.pause(until: now.advanced(milliseconds: settings.tickMilliseconds))
    }

    /// Delivers the held responses whose index is now applied.
    func releaseForwarded() {
        for (response, origin) in forwards.release(applied: status.applied) {
            deliver(response.content, to: origin, dependingOn: response.index)
        }
    }

    // MARK: the leader's side

    /// Treats the term and round in a forwarded request as a heartbeat response from its sender.
    func acknowledged(by member: MemberID, _ sent: SenderState) {
        guard sent.term == node.term else { return }
        reads.notePeerRequest(now: now)
        guard sent.round != .zero else { return }
        received(
            Message(
                from: member, to: node.id, term: sent.term,
                body: .heartbeatAnswer(round: sent.round)))
    }

    /// The term and read round to attach to responses to forwarded requests.
    var senderState: SenderState {
        let round = node.quietRound
        return round == .zero ? SenderState() : SenderState(term: node.term, round: round)
    }

    /// Whether a forwarded request proves that this member still leads, because the two members form a quorum.
    func isConfirmed(by request: ReplicaRequest) -> Bool {
        guard case .member(let member, _) = request.origin else { return false }
        return node.isConfirmed(by: member, sentIn: request.sent.term)
    }

    /// Returns a forwarded request to its sender unexecuted, so that the sender can retry it.
    func returnToSender(_ origin: RequestOrigin) {
        deliver(.notTaken, to: origin)
    }

    /// Fails a request that is safe to retry; a forwarded request is instead returned to its sender for that retry.
    ///
    /// - Parameter reason: the error for requests that were not forwarded.
    func failOrReturn(_ origin: RequestOrigin, _ reason: EtcdError = .stopped) {
        if case .member = origin { returnToSender(origin) } else { fail(origin, reason) }
    }

    /// Once this member leads, accepts the requests that waited for a leader as if they had just arrived.
    func acceptBacklog() {
        for request in backlog.takeAll() {
            if request.expires > now { accept(request) } else { drop(request) }
        }
    }

    /// Returns unexecuted forwarded requests to their senders; local requests stay queued for the next leader.
    func refuseForwardedBacklog() {
        var kept: [ReplicaRequest] = []
        for var request in backlog.takeAll() {
            request.expires = min(request.expires, requestDeadline)
            if case .member = request.origin {
                returnToSender(request.origin)
            } else {
                kept.append(request)
            }
        }
        backlog.fill(with: kept)
    }
}
