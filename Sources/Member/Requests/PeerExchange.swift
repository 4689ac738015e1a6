// PeerExchange.swift: the values that replicas exchange besides Raft messages.
// Belongs here: forwarded requests and their responses. Never here: their encoding (Cluster/).
// Source: Replication.md, "Request forwarding".

package import Raft

/// A request that a member forwards to the leader.
package struct ForwardedRequest: Sendable {
    /// The sender's sequence number; each start of the sender uses a new range (`StartNumber`).
    let sequence: UInt64
    let body: ReplicaRequest.Body
    let byteCount: Int
    /// The body as the client sent it; see `ReplicaRequest.encoded`.
    var encoded: [UInt8] = []
    var principal = Principal.anonymous
    /// This and the next four properties are copied from the forwarding member's `ReplicaRequest`.
    var isLightlyLoaded = false
    var isFence = false
    var isRetry = false
    var isBurst = false
    var connection: UInt64 = 0
    /// Whether the request may be forwarded only to a peer that checks its term.
    ///
    /// Such a peer refuses it outside `sent.term`. Otherwise, resending it in a later term could execute it twice.
    package var needsTermCheck = false
    /// The sender's term, and the read round that this request acknowledges; the round is zero if there is none.
    var sent = SenderState()
}

/// The sender's Raft term and read round at the time of sending; zero means unknown or nothing to report.
///
/// In a read round, the leader confirms with a quorum that it still leads, so that it can serve linearizable reads.
package struct SenderState: Hashable, Sendable {
    var term: Term = .zero
    var round: ReadRound = .zero
}

package struct ForwardedResponse: Sendable {
    let sequence: UInt64
    /// The log index that the forwarding member must apply before it responds to its client.
    let index: LogIndex
    package let content: RequestOutcome
    /// The leader's term and the read round that awaits acknowledgment; both are zero if no round does.
    var sent = SenderState()

    package init(
        sequence: UInt64, index: LogIndex, content: RequestOutcome,
        sent: SenderState = SenderState()
    ) {
        self.sequence = sequence
        self.index = index
        self.content = content
        self.sent = sent
    }

    var byteCount: Int {
        if case .message(let bytes) = content { bytes.count } else { 0 }
    }
}
