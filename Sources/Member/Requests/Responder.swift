// Responder.swift: sends the outcome of each request to its origin.
// Belongs here: the kinds of origin, and the calls that may be retried. Never here: when a response may be sent
// (BatchPipeline.swift, ReadRequests.swift).

internal import Calls
internal import Etcd
internal import Raft

/// Sends responses, and keeps the executed requests that may need a retry.
///
/// A request leaves `retryableCalls` when it is responded to or retried, so each attempt is retried at most once.
final class Responder: ReplicaPart {
    let context: ReplicaContext
    private let members: MemberTracker
    /// Local clients' executed requests that await a response, kept for a retry; its order is not deterministic.
    private(set) var retryableCalls: [CallTicket: ReplicaRequest] = [:]
    var standbyCommandEnded: ((UInt64, RequestOutcome) -> Void)?

    init(_ context: ReplicaContext, members: MemberTracker) {
        self.context = context
        self.members = members
    }

    /// Sends a request's outcome to its origin; only `.readable` and `.subscribed` take another path.
    ///
    /// - Parameter index: the last entry that the outcome depends on; 0 for none.
    func deliver(
        _ outcome: RequestOutcome, to origin: RequestOrigin, dependingOn index: LogIndex = .zero
    ) {
        checkResponse(dependingOn: index)
        switch origin {
        case .call(let ticket):
            if !retryableCalls.isEmpty {
                retryableCalls[ticket] = nil
                retryableCalls.releaseSpareCapacity()
            }
            switch droppingIfOverBudget(outcome, on: Int(ticket.loop)) {
            case .message(let bytes): output.post(.response(ticket, bytes), to: Int(ticket.loop))
            case .failure(let status): output.post(.failure(ticket, status), to: Int(ticket.loop))
            case .notTaken: break
            }
        case .member(let member, let sequence):
            output.respond(
                ForwardedResponse(
                    sequence: sequence, index: status.published.applied, content: outcome,
                    sent: senderState),
                to: member)
        case .joiner(let number): output.respond(outcome, toJoiner: number)
        case .sourceFollower(let number): standbyCommandEnded?(number, outcome)
        case .replica: members.endPublishing()
        case .nobody: break
        }
    }

    func fail(_ origin: RequestOrigin, _ error: EtcdError) {
        deliver(.failure(error.status), to: origin)
    }

    /// Fails an expired request with a timeout, except a local call, which its event loop has already timed out.
    func drop(_ request: ReplicaRequest) {
        if case .call = request.origin { return }
        fail(request.origin, .timeout)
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

    /// Traps if a response that is about to be sent depends on an uncommitted entry.
    func checkResponse(dependingOn index: LogIndex) {
        precondition(
            index <= node.commit,
            "a response depends on entry \(index.rawValue), committed \(node.commit.rawValue)"
        )
    }

    /// The term and read round to attach to responses to forwarded requests.
    private var senderState: SenderState {
        let round = node.quietRound
        return round == .zero ? SenderState() : SenderState(term: node.term, round: round)
    }

    /// Replaces a large response with an error if the event loops' queued responses exceed their budget.
    ///
    /// A loop that has taken all its responses is exempt, so that one busy loop does not fail the clients of all.
    private func droppingIfOverBudget(_ outcome: RequestOutcome, on loop: Int) -> RequestOutcome {
        guard case .message(let bytes) = outcome, bytes.count > ClientMemory.smallBytesMax,
            output.responseBytesWaiting > settings.memory.queuedResponseBytes,
            output.responseBytesWaiting(on: loop) > 0
        else { return outcome }
        return .failure(EtcdError.responseDropped.status)
    }

    // MARK: retries

    /// Keeps a local client's request until its response is sent, to retry it if this leader is deposed first.
    ///
    /// A sole voter cannot be deposed, so it keeps nothing. A forwarded request is retried by the member that sent it.
    func keepForRetry(_ request: ReplicaRequest) {
        guard !status.raft.leadsAsSoleVoter, case .call(let ticket) = request.origin else { return }
        retryableCalls[ticket] = request
    }

    func takeForRetry(_ origin: RequestOrigin) -> ReplicaRequest? {
        if case .call(let ticket) = origin {
            retryableCalls.removeValue(forKey: ticket)
        } else {
            nil
        }
    }
}
