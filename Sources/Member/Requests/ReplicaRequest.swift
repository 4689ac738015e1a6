// ReplicaRequest.swift: requests from event loops to the replica, and the replica's messages back.
// Belongs here: the messages between threads, all Sendable. Never here: their handling.

package import Calls
package import Etcd
package import Raft
package import V2Store

/// Identifies a call that awaits a response, by its event loop and its slot in that loop's call table.
package struct CallTicket: Hashable, Sendable {
    let loop: Int32
    package let slot: UInt32
    /// Distinguishes a call from a later call in the same slot.
    package let generation: UInt32

    package init(loop: Int32, slot: UInt32, generation: UInt32) {
        self.loop = loop
        self.slot = slot
        self.generation = generation
    }
}

/// The recipient of a request's outcome.
package enum RequestOrigin: Hashable, Sendable {
    /// A call on one of this member's event loops.
    case call(CallTicket)
    /// Another member, with the sequence number of its forwarded request.
    case member(MemberID, sequence: UInt64)
    /// A member that is about to join, identified by the number of its connection.
    case joiner(UInt64)
    /// This member's `SourceFollower`, with the number of its command.
    case sourceFollower(UInt64)
    /// The replica itself, which needs no response.
    case replica
    /// The outcome is discarded.
    case nobody

    /// Whether the origin is a client of this member.
    var isCall: Bool {
        if case .call = self { true } else { false }
    }
}

package struct ReplicaRequest: Sendable {
    package let origin: RequestOrigin
    package let body: Body
    /// The request's encoded size, which counts against queue limits.
    package let byteCount: Int
    /// The identity that the request is authorized against.
    package let principal: Principal
    /// When the request times out; from then on, it may be dropped from the queue.
    package var expires = Tick(milliseconds: .max)
    /// When `RequestQueue.takeExpired` first saw the request; this preserves its age when the queue is reordered.
    var waitingSince = Tick(milliseconds: .max)
    /// Whether its connection is below `lightLoadRequestsMax`, so that it may use the queue's reserve.
    package var isLightlyLoaded = false
    /// Whether this is a keepalive whose connection has `burstKeepAlivesMin` others waiting.
    package var isBurst = false
    /// Whether the request must run in a batch of its own, because a batch that it shared has failed.
    var isIsolated = false
    /// The number of its client's connection to the receiving member, for fair queuing.
    ///
    /// It is 0 for high-priority and internal requests, and for those that an older release has forwarded.
    package var connection: UInt64 = 0
    /// The body as the client sent it; empty if this member created or changed the request.
    ///
    /// Keeping it costs nothing, because the decoded keys and values are slices of the same bytes.
    let encoded: [UInt8]
    /// The forwarding member's term, and the round of read index heartbeats that it acknowledges.
    var sent = SenderState()
    /// Whether this is a fence: a barrier that makes the leader refuse the sender's earlier forwarded requests.
    var isFence = false

    /// Whether the request is being resent after a leader change; it may have caused the former leader's failure.
    var isRetry = false
    /// Its large values, if another thread may compress them while it waits.
    var waitingValues: [WaitingValue]?
    /// The bytes of memory that the request uses while it is queued.
    package let cost: Int

    package init(
        origin: RequestOrigin, body: Body, byteCount: Int, principal: Principal = .anonymous,
        encoded: [UInt8] = []
    ) {
        cost = byteCount + ReplicaLimits.requestOverheadBytes + body.decodedBytes
        self.origin = origin
        self.body = body
        self.byteCount = byteCount
        self.principal = principal
        self.encoded = encoded
    }

    package init(ticket: CallTicket, body: Body, byteCount: Int) {
        self.init(origin: .call(ticket), body: body, byteCount: byteCount)
    }

    package enum Body: Sendable {
        case put(PutRequest)
        case deleteRange(DeleteRangeRequest)
        case txn(TxnRequest)
        case compact(CompactionRequest)
        case leaseGrant(LeaseGrantRequest)
        case leaseRevoke(LeaseRevokeRequest)
        case leaseKeepAlive(LeaseKeepAliveRequest)
        case leaseTimeToLive(LeaseTimeToLiveRequest)
        case leaseLeases
        case alarm(AlarmRequest)
        /// Transfers leadership to the given member; only the leader accepts this request (Rules.md M9).
        case moveLeader(to: MemberID)
        /// Adds a member; the nonce gives different ids to members added with the same URLs (Rules.md G17, G18).
        case memberAdd(MemberAddRequest, nonce: UInt64)
        case memberRemove(MemberRemoveRequest)
        case memberUpdate(MemberUpdateRequest)
        case memberPromote(MemberPromoteRequest)
        /// Publishes the name and client URLs of a member that has started (Rules.md K9).
        case publishMember(PublishMemberRequest)
        /// Gives a new id to a member that lost its disk, and removes the old id.
        case memberReplace(MemberReplaceRequest, nonce: UInt64)
        /// Sets the desired cluster size.
        case declareMembers(DeclareMembersRequest)
        /// Makes the leader's next `VoteChange`, if one is still due.
        case assignVotes
        /// A change of users, roles, permissions or logins.
        case auth(AuthCommand)
        /// Extends a login because its token was used (Rules.md A4).
        case loginUsed(LoginUsedRequest)
        /// A change of API v2's tree, with the client's login, which the leader checks.
        case v2(V2Command)
        case control(ControlRequest)
        /// Applies a change of a standby's source.
        indirect case follow(StandbyCommand)
        /// Starts online defragmentation if this member leads; no caller waits for it to finish.
        case defragment
        /// Asks for a notification once the local state may serve the reads begun before this request (Rules.md G7).
        case readIndex
        /// Reports that an event loop now has watches (true) or has none left (false).
        case subscribe(Bool)
    }
}

extension ReplicaRequest {
    package var isReadIndex: Bool {
        if case .readIndex = body { true } else { false }
    }
}

/// A message from the replica to an event loop; delivered in order.
package enum LoopMessage: Sendable {
    /// The bytes of a response message; ends a unary call.
    case response(CallTicket, [UInt8])
    case failure(CallTicket, RPCStatus)
    /// The reads that requested a read index under this ticket may proceed.
    case readable(CallTicket)
    /// Events from `revision + 1` on will follow in order.
    case subscribed(revision: Int64)
    /// A published batch.
    case events(EventBatch)
    /// Events up to this revision were not posted, so the loop must read them from the store.
    case skipped(through: Int64)
    /// A state was published after this loop called `PublishWaiters.notifyOnNextPublish`.
    case published
    /// This member has stopped making progress (`AppendStatus.isStalled`).
    case stalled
}
