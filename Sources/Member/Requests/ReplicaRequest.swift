// ReplicaRequest.swift: what event loops ask of the replica, and what it tells them.
// Belongs here: the messages between threads, all Sendable. Never here: their handling.

package import Calls
package import Etcd

/// The call that waits for an answer: an event loop and a place in its table of calls.
package struct CallTicket: Hashable, Sendable {
    let loop: Int32
    package let slot: UInt32
    /// Tells a call from a later one in the same slot.
    package let generation: UInt32

    package init(loop: Int32, slot: UInt32, generation: UInt32) {
        (self.loop, self.slot, self.generation) = (loop, slot, generation)
    }
}

/// Who waits for what becomes of a request.
package enum RequestOrigin: Hashable, Sendable {
    /// A call on one of this member's event loops.
    case call(CallTicket)
    /// Another member, which numbers what it forwards.
    case member(UInt64, sequence: UInt64)
    /// A member that is about to join, on a connection that this number stands for.
    case joiner(UInt64)
    /// The replica itself, which only wants it done.
    case replica
    /// Nobody wants to know.
    case nobody

    /// Whether a client of this member waits.
    var isCall: Bool {
        if case .call = self { true } else { false }
    }
}

/// A request on its way to the replica.
package struct ReplicaRequest: Sendable {
    package let origin: RequestOrigin
    package let body: Body
    /// The request's encoded size, which bounds of queues count.
    package let byteCount: Int
    /// On whose authority it is carried out.
    let principal: Principal
    /// After this nobody waits for it any more: it is dropped where it still waits.
    package var expires = Tick(milliseconds: .max)
    /// Whether little else of its client's connection waits: then it has places that others can't take
    /// (`ReplicaLimits.lightLoadRequestsReserve`).
    package var isLightlyLoaded = false
    /// Whether many earlier requests of its connection were waiting when it arrived.
    package var isBurst = false
    /// The body as its client sent it; empty if this member made it, or changed it.
    ///
    /// It costs nothing to keep: keys and values are parts of the same bytes.
    let encoded: [UInt8]
    /// What the member that passed it on was at then.
    var sent = SenderState()
    /// Whether it only makes the leader refuse its sender's earlier requests (Replica+Fence.swift).
    var isFence = false

    /// Whether a leader failed while it had this request, which may have been the cause.
    var isRetry = false
    /// What it takes in memory while it waits, in bytes.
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
        /// Hand leadership to this member; only the leader does that (M9).
        case moveLeader(to: UInt64)
        /// The nonce tells apart members that are added with the same URLs (G17, G18).
        case memberAdd(MemberAddRequest, nonce: UInt64)
        case memberRemove(MemberRemoveRequest)
        case memberUpdate(MemberUpdateRequest)
        case memberPromote(MemberPromoteRequest)
        /// A member started: its name and client URLs (K9).
        case publishMember(PublishMemberRequest)
        /// A member that lost its disk wants a fresh identity.
        case memberReplace(MemberReplaceRequest, nonce: UInt64)
        /// How many members there are to be.
        case declareMembers(DeclareMembersRequest)
        /// A change of users, roles, permissions or logins.
        case auth(AuthCommand)
        /// A token was used: the login lives on (Rules.md A4).
        case loginUsed(LoginUsedRequest)
        /// A change of API v2's tree; whoever was asked has checked that it is allowed.
        case v2(V2Command)
        /// Asks for the cluster's format version, or changes it.
        case format(FormatRequest)
        /// Reads or changes the cluster's record of its archive.
        case archive(ArchiveRequest)
        /// Fill half-empty pages anew; only the leader does that, and nobody waits for it.
        case defragment
        /// Wants to know when reads that began before this may be served from local state (G7).
        case readIndex
        /// The loop has watches from now on, or has none any more.
        case subscribe(Bool)
    }
}

extension ReplicaRequest {
    /// Whether it only asks when reads may be served.
    package var isReadIndex: Bool {
        if case .readIndex = body { true } else { false }
    }
}

/// What the replica tells an event loop; order is kept.
package enum LoopMessage: Sendable {
    /// The bytes of a response message; ends a unary call.
    case response(CallTicket, [UInt8])
    /// The call failed.
    case failure(CallTicket, RPCStatus)
    /// Reads that asked under this ticket may go on.
    case readable(CallTicket)
    /// Events from `revision + 1` on will follow in order.
    case subscribed(revision: Int64)
    /// A published batch.
    case events(EventBatch)
    /// Events up to this revision were too many to hand over: read them from the store.
    case skipped(through: Int64)
    /// A state was published since this loop wished to know (`SharedStatus.notifyOnNextPublish`).
    case published
    /// This member does not get on any more (`SharedStatus.standsStill`).
    case stalled
}
