// PeerExchange.swift: what replicas of different members hand each other besides Raft's messages.
// Belongs here: forwarded requests and their answers, as values. Never here: bytes (Cluster/).
// Source: Replication.md, "Request forwarding".

/// A request that a member passes on to the leader.
package struct ForwardedRequest: Sendable {
    /// Counts what this member has forwarded; never used twice, not even after a restart.
    let sequence: UInt64
    let body: ReplicaRequest.Body
    let byteCount: Int
    /// As `ReplicaRequest.encoded`.
    var encoded: [UInt8] = []
    var principal = Principal.anonymous
    /// As the member that its client asked has counted.
    var isLightlyLoaded = false
    var isFence = false
    var isRetry = false
    var isBurst = false
    /// Whether it may be sent again in a later term, and so must reach only a process that checks its term.
    package var needsTermCheck = false
    /// The sender's term, and the newest round that it has heard of and not told of yet.
    var sent = SenderState()
}

/// What the core of a sender was at when it sent something; zero is unknown, or nothing to tell.
package struct SenderState: Hashable, Sendable {
    var term: UInt64 = 0
    var round: UInt64 = 0
}

/// The answer to a forwarded request.
package struct ForwardedResponse: Sendable {
    let sequence: UInt64
    /// The asking member may pass the answer on once it has applied this.
    let index: UInt64
    package let content: RequestOutcome
    /// The leader's term and a round that waits to be acknowledged, if one does.
    var sent = SenderState()

    package init(
        sequence: UInt64, index: UInt64, content: RequestOutcome,
        sent: SenderState = SenderState()
    ) {
        (self.sequence, self.index, self.content, self.sent) = (sequence, index, content, sent)
    }

    /// The size of the response.
    var byteCount: Int {
        if case .message(let bytes) = content { bytes.count } else { 0 }
    }
}
