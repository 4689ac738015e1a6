// Replica+Forward.swift: requests that the leader carries out for the other members.
// Belongs here: both sides of forwarding. Never here: connections and bytes (PeerNetwork.swift, Cluster/).
// Source: Replication.md, "Request forwarding"; Rules.md G7, G8, G20.
//
//   follower: backlog --(leader known)--> sent --answer--> ahead --(applied)--> call
//                ^                         |  \--receipt in the log-----------> call
//                '-- not taken, or not ----'  \--outcome stays unknown--------> call fails
//                    in the log
//
// That a lease was kept alive is no matter of this member's state: such an answer is never ahead. That it is gone is:
// whoever hears so must not find its keys here.
//
// A request whose fate is unknown is never sent again: it may have been carried out. Questions about leases are, for
// they may be asked twice.

internal import Calls
internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Passes on what waits, if there is somebody who leads.
    func forwardBacklog() {
        forwards.takeExpired(now: now).forEach(drop)
        guard !backlog.isEmpty, let leader = node.leader, leader != node.id,
            !forwards.isPaused(now: now), forwards.maySend(now: now)
        else { return dropExpired() }
        forwards.setTarget(to: leader.rawValue)
        forwards.windowBytes = capacity.budget.forwardWindowBytes
        var requests: [ForwardedRequest] = []
        func send(_ request: ReplicaRequest, bypassesWindow: Bool = false) {
            guard request.expires > now else { return drop(request) }
            var request = request
            request.sent = SenderState(term: node.term.rawValue)
            var forwarded = forwards.add(request, leader: leader.rawValue, bypassesWindow: bypassesWindow)
            forwarded.sent = SenderState(
                term: node.term.rawValue, round: requests.isEmpty ? forwards.roundToReport(node) : 0)
            requests.append(forwarded)
        }
        while let next = backlog.first, forwards.admits(next) {
            _ = backlog.popFirst()
            send(next)
        }
        // Vital and light requests pass those that wait for the window.
        _ = backlog.takePriority { next in
            guard forwards.admits(next, bypassesWindow: next.isLight) else { return false }
            send(next, bypassesWindow: next.isLight)
            #if SIMULATION
                if ServerBug.passingRequestRepeated.isPlanted { return false }
            #endif
            return true
        }
        guard !requests.isEmpty else { return }
        forwards.endFrame(now: now)
        output.forward(requests, to: leader.rawValue)
    }

    private func dropExpired() {
        while let next = backlog.first, next.expires <= now {
            _ = backlog.popFirst()
            drop(next)
        }
    }

    /// Gives up a request whose time is over: a call has been told so by its loop, nobody else has.
    func drop(_ request: ReplicaRequest) {
        if case .call = request.origin { return }
        fail(request.origin, .timeout)
    }

    /// Requests could not be sent at all; they wait for another attempt.
    package func forwardRefused(_ sequences: [UInt64]) {
        for sequence in sequences {
            if let request = forwards.take(sequence) { requeueAfterRefusal(request) }
        }
    }

    /// The connection on which requests went to a member broke: only the log can tell what became of them.
    package func forwardLost(to member: UInt64) {
        #if SIMULATION
            if ServerBug.forwardedTwice.isPlanted {
                return backlog.append(contentsOf: forwards.takeAll(sentTo: member))
            }
        #endif
        forwards.takeAll(sentTo: member, where: \.body.kind.isLeaseQuery).forEach(requeue)
        forwards.connectionLost(to: member, now: now)
    }

    /// Another member leads: it is asked what a former leader has not answered about leases.
    ///
    /// That leader may be paused or gone, and its connections stand: clients would lose their leases by waiting.
    func redirectToNewLeader() {
        guard let leader = node.leader else { return }
        #if SIMULATION
            if ServerBug.resentAtElection.isPlanted {
                backlog.append(contentsOf: forwards.takeUnexecuted(before: node.term.rawValue))
            }
        #endif
        forwards.takeLeaseQueries(exceptTo: leader.rawValue).forEach(requeue)
        forwards.leaderChanged(
            to: leader.rawValue, until: now.advanced(milliseconds: formerLeaderMilliseconds))
    }

    /// How long a response may still come after a leader change, and how long a fence may take.
    var formerLeaderMilliseconds: UInt64 {
        ReplicaLimits.formerLeaderHeartbeats * settings.heartbeatMilliseconds
    }

    /// Fails the requests whose outcome is unknown and will stay so.
    func failUndecidedForwards() {
        for (origin, error) in forwards.takeFailed(now: now) { fail(origin, error) }
    }

    /// A connection for requests to a member stands.
    ///
    /// - Parameter checksTerm: whether that member's release refuses requests that were sent in another term.
    package func forwardReady(to member: UInt64, checksTerm: Bool) {
        forwards.connected(to: member, checksTerm: checksTerm)
        forwards.resume()
    }

    /// The leader has answered.
    package func receivedResponse(_ response: ForwardedResponse) {
        // Also if a receipt has answered the request already.
        if response.sent.round > 0 {
            guarded { () throws(StorageError) in
                try perform(
                    node.step(
                        .heard(ReadRound(response.sent.round), in: Term(response.sent.term))))
            }
        }
        if case .failure(let status) = response.content,
            status == EtcdError.timeoutLeaderFailure.status
        {
            return forwards.leaderFailed(response.sequence, now: now)
        }
        guard let request = forwards.take(response.sequence) else { return }
        #if SIMULATION
            if ServerBug.answerDropped.isPlanted, response.sequence % 50 == 0 { return }
        #endif
        if request.isFence {
            forwards.fenced(by: response, in: request.sent.term)
            return resendFenced()
        }
        if case .notTaken = response.content { return requeueAfterRefusal(request) }
        // By its term the request proved that the leader led when it was sent. If this member is in another one by
        // now, the next leader may have ended the lease before the answer came: that one is asked.
        guard !request.body.kind.isLeaseQuery || request.sent.term == node.term.rawValue else {
            return requeue(request)
        }
        if response.index <= status.applied {
            deliver(response.content, to: request.origin, dependingOn: response.index)
        } else if request.body.isKeepAlive, response.renewsLease {
            deliver(response.content, to: request.origin)
        } else {
            forwards.hold(
                forwards.heldBytes > settings.memory.queuedResponseBytes
                    ? ForwardFrames.droppingIfLarge(response) : response, to: request)
        }
    }

    /// Starts over with a request that had no effect, for this member or for whoever leads.
    func requeue(_ request: ReplicaRequest) {
        guard request.expires > now, !request.isFence else { return drop(request) }
        if tip != nil { accept(request) } else { backlog.append(request) }
    }

    /// Starts over with a request that a former leader left without effect and without a response.
    func resend(_ request: ReplicaRequest) {
        var request = request
        request.isRetry = true
        requeue(request)
    }

    private func requeueAfterRefusal(_ request: ReplicaRequest) {
        requeue(request)
        // That a former leader did not take it says nothing of the present one.
        guard request.sent.term == node.term.rawValue else { return }
        forwards.pause(until: now.advanced(milliseconds: settings.tickMilliseconds))
    }

    /// Gives answers whose index is applied by now.
    func releaseForwarded() {
        for (response, origin) in forwards.release(applied: status.applied) {
            deliver(response.content, to: origin, dependingOn: response.index)
        }
    }

    // MARK: the leader's side

    /// Takes what a member was at when it passed a request on for an acknowledgement.
    func acknowledged(by member: UInt64, _ sent: SenderState) {
        guard sent.term == node.term.rawValue else { return }
        reads.notePeerRequest(now: now)
        guard sent.round > 0 else { return }
        received(
            Message(
                from: MemberID(member), to: node.id, term: Term(sent.term),
                body: .heartbeatAnswer(round: ReadRound(sent.round))))
    }

    /// What an answer to another member tells of this one.
    var senderState: SenderState {
        let round = node.quietRound
        return round == .zero
            ? SenderState() : SenderState(term: node.term.rawValue, round: round.rawValue)
    }

    /// Whether a request that came by another member proves that this one leads.
    func isConfirmed(by request: ReplicaRequest) -> Bool {
        guard case .member(let member, _) = request.origin else { return false }
        return node.isConfirmed(by: MemberID(member), sentIn: Term(request.sent.term))
    }

    /// Sends a member's request back: this member does not lead.
    func refuse(_ origin: RequestOrigin) {
        deliver(.notTaken, to: origin)
    }

    /// Ends a request that was not begun, or may be asked twice; another member's waits there for the next leader.
    ///
    /// - Parameter reason: what others are told; by default that the store can't go on.
    func reject(_ origin: RequestOrigin, _ reason: EtcdError = .stopped) {
        if case .member = origin { refuse(origin) } else { fail(origin, reason) }
    }

    /// Takes what waited for a leader as if it came now, for this member has become it.
    func acceptBacklog() {
        for request in backlog.takeAll() {
            if request.expires > now { accept(request) } else { drop(request) }
        }
    }

    /// Sends back what other members had asked for and was not begun; the rest waits for a leader.
    func refuseForwardedBacklog() {
        var kept: [ReplicaRequest] = []
        for var request in backlog.takeAll() {
            request.expires = min(request.expires, requestDeadline)
            if case .member = request.origin {
                refuse(request.origin)
            } else {
                kept.append(request)
            }
        }
        backlog.fill(with: kept)
    }
}

extension ForwardedResponse {
    /// Whether this answer to a keep-alive gives the lease more time.
    fileprivate var renewsLease: Bool {
        guard case .message(let bytes) = content else { return false }
        var reader = ProtoReader(bytes)
        do throws(WireError) {
            while let field = try reader.nextField() {
                if field.number == 3 { return try reader.int64(field) > 0 }
                try reader.skip(field)
            }
        } catch {
            // Another member's bytes: held back they do no harm.
        }
        return false
    }
}
