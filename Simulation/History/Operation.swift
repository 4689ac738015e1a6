// Operation.swift: one call of one client, from its start to its end.
// Belongs here: the record. Never here: checking it (Checkers/).
// Source: Herlihy and Wing, "Linearizability" (1990): calls are intervals, not points.

/// A unary call as its client saw it.
public struct Operation: Hashable, Sendable {
    /// How a call ended.
    public enum Outcome: Hashable, Sendable {
        /// A successful response, with its arrival time.
        case answered(at: UInt64, Response)
        /// An error that guarantees the call had no effect, with its arrival time.
        case refused(at: UInt64, Refusal)
        /// No response, or an error after which the call may have been or may still be applied (Rules.md G20).
        case unknown
    }

    /// The client's number; a client may have several calls in flight.
    public var client: Int
    /// The call's number in violation reports, unique within a history.
    public var number: Int
    /// The ID of the member that the call was sent to.
    public var member: UInt64
    /// When the client sent the call, in microseconds on a clock shared by all clients.
    public var invoked: UInt64
    /// The request.
    public var request: Request
    /// The outcome as the client saw it.
    public var outcome: Outcome

    /// Creates a call, by default with an unknown outcome.
    public init(
        client: Int, number: Int, member: UInt64, invoked: UInt64, request: Request,
        outcome: Outcome = .unknown
    ) {
        self.client = client
        self.number = number
        self.member = member
        self.invoked = invoked
        self.request = request
        self.outcome = outcome
    }

    /// The response and its arrival time; nil for a refusal or an unknown outcome.
    public var completion: (at: UInt64, response: Response)? {
        guard case .answered(let time, let response) = outcome else { return nil }
        return (time, response)
    }

    /// False for serializable reads, and for lease calls that the leader serves from memory (Rules.md G7, L9).
    public var isLinearizable: Bool {
        switch request {
        case .range(let read): !read.serializable
        case .leaseKeepAlive, .leaseTimeToLive: false
        case .txn(let txn): !txn.isSerializable
        case .put, .deleteRange, .compact, .leaseGrant, .leaseRevoke: true
        }
    }
}

extension Txn {
    /// Whether the transaction contains only serializable reads (Rules.md T4).
    public var isSerializable: Bool {
        let steps = success + failure
        return !steps.isEmpty
            && steps.allSatisfy {
                guard case .range(let read) = $0 else { return false }
                return read.serializable
            }
    }
}
