// Replica+Forward.swift: moves requests between the backlog and other members.
// Belongs here: queueing forwarded requests again, and the leader's side. Never here: the requests that are outstanding
// (Forwarder.swift).
// Source: Replication.md, "Request forwarding".
//
// A read round is a number that followers echo to confirm that the leader still leads; it can travel on forwarded
// requests instead of heartbeats.

internal import Calls
internal import Etcd
package import Raft
internal import Storage

extension Replica {
    /// Requeues requests that could not be sent at all.
    package func forwardRefused(_ sequences: [UInt64]) {
        for sequence in sequences {
            if let request = forwarder.takeUnsent(sequence) { requeueAfterRefusal(request) }
        }
    }

    /// Handles a broken forwarding connection; only the log can now reveal the outcome of the requests sent on it.
    package func forwardLost(to member: MemberID) {
        forwarder.connectionLost(to: member).forEach(requeue)
    }

    /// Handles a newly established forwarding connection to a member.
    ///
    /// - Parameter checksTerm: whether that member's release refuses requests that were sent in another term.
    package func forwardReady(to member: MemberID, checksTerm: Bool) {
        forwarder.connected(to: member, checksTerm: checksTerm)
    }

    /// Handles the leader's response to a forwarded request.
    package func receivedResponse(_ response: ForwardedResponse) {
        // Process the read round even if a receipt has already completed the request.
        if response.sent.round != .zero {
            stepOrStop(.heard(response.sent.round, in: response.sent.term))
        }
        switch forwarder.receive(response) {
        case .deliver(let origin, let index):
            responder.deliver(response.content, to: origin, dependingOn: index)
        case .requeue(let request): requeue(request)
        case .requeueRefused(let request): requeueAfterRefusal(request)
        case .resendFenced: resendFenced()
        case nil: break
        }
    }

    /// Requeues a request that had no effect, to execute it here or forward it to the leader.
    func requeue(_ request: ReplicaRequest) {
        guard request.expires > now, !request.isFence else { return responder.drop(request) }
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
        forwarder.noteRefusal(of: request)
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

    /// Whether a forwarded request proves that this member still leads, because the two members form a quorum.
    func isConfirmed(by request: ReplicaRequest) -> Bool {
        guard case .member(let member, _) = request.origin else { return false }
        return node.isConfirmed(by: member, sentIn: request.sent.term)
    }

    /// Once this member leads, accepts the requests that waited for a leader as if they had just arrived.
    func acceptBacklog() {
        for request in backlog.takeAll() {
            if request.expires > now { accept(request) } else { responder.drop(request) }
        }
    }

    /// Returns unexecuted forwarded requests to their senders; local requests stay queued for the next leader.
    func refuseForwardedBacklog() {
        var kept: [ReplicaRequest] = []
        for var request in backlog.takeAll() {
            request.expires = min(request.expires, requestDeadline)
            if case .member = request.origin {
                responder.returnToSender(request.origin)
            } else {
                kept.append(request)
            }
        }
        backlog.fill(with: kept)
    }
}
