// RelayClient.swift: takes the place of the replica for the writes of one event loop, while a standby relays them.
// Belongs here: authorization and the response. Never here: the connection, and holding writes (Standby/Relay).
//
//   read index --> authorize --> relay --> source --> revision applied here --> response with this member's header
//                                  \--(promoted meanwhile, or no longer relaying)--> replica
//
// The read index keeps a member that has restarted or lost its leader from relaying past a promotion.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// Confined to an event loop; the requests keep their tickets, so `ReplicaClient` counts them and times them out.
final class RelayClient {
    /// For the whole member; connections with few waiting requests, and keepalives, may use as many slots again.
    private static let pendingMax = 4096
    /// The leader needs the history until it has attributed each revision.
    private static let compactionDelayMilliseconds: UInt64 = 3000

    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private let barrier: SourceBarrier
    private let deliver: (LoopMessage) -> Void
    private let pending: QueueShare

    /// - Parameter deliver: handles a result as if it came from the replica.
    init(
        _ context: ServiceContext, _ replicaClient: ReplicaClient, _ auth: LoopAuth,
        _ barrier: SourceBarrier, deliver: @escaping (LoopMessage) -> Void
    ) {
        (self.context, self.replicaClient, self.auth) = (context, replicaClient, auth)
        (self.barrier, self.deliver) = (barrier, deliver)
        pending = QueueShare(of: .relayedWrites, in: context.memory)
    }

    /// Returns nil unless a request is for the source.
    func taking(_ body: ReplicaRequest.Body) throws(CallFailure) -> RelayClient? {
        // A full standby applies nothing, so only a compaction of its own frees it.
        guard body.sourceCall != nil, !body.isCompaction || !context.status.isOutOfSpace else {
            return nil
        }
        return try context.relaysWrites() ? self : nil
    }

    func relay(_ request: ReplicaRequest, for call: any ServiceCall, ticket: CallTicket) {
        let hasReserve = request.isLightlyLoaded || request.body.isKeepAlive && !request.isBurst
        guard pending.total < Self.pendingMax * (hasReserve || call.isCleanup ? 2 : 1) else {
            return deliver(.failure(ticket, EtcdError.tooManyRequests.status))
        }
        pending.own += 1
        let task = InternalCall { [self] status, response in
            pending.own -= 1
            guard status.code == .ok else { return deliver(.failure(ticket, status)) }
            guard let response else { return context.environment.submit(request) }
            deliver(.response(ticket, response))
        }
        replicaClient.attempt(task) { () throws(CallFailure) in
            try replicaClient.whenLinearizable(task) { [self] () throws(CallFailure) in
                try authorizeAndSend(request, for: call, finishing: task)
            }
        }
    }

    private func authorizeAndSend(
        _ request: ReplicaRequest, for call: any ServiceCall, finishing task: InternalCall
    ) throws(CallFailure) {
        let users = context.status.authMark
        var needsSourceState = request.body.isCompaction
        try authorize(request) { _, _ in needsSourceState = true }
        guard needsSourceState else {
            return try send(request, for: call, users: users, finishing: task)
        }
        // Permissions for a lease depend on its keys, and a compaction must not overtake the standby.
        try barrier.run(task) { [self] () throws(CallFailure) in
            try authorize(request, checkLease: checkKeys)
            try send(request, for: call, users: users, finishing: task)
        }
    }

    private func checkKeys(ofLease id: Int64, by check: LeaseAccess) throws(RequestFailure) {
        let refusal = try storing { () throws(StorageError) in
            try context.store.read { (keys, _) throws(StorageError) in
                try keys.refusal(ofLease: id, by: check.callAsFunction)
            }
        }
        if let refusal { throw .refused(refusal) }
    }

    private func authorize(
        _ request: ReplicaRequest, checkLease: (Int64, LeaseAccess) throws(RequestFailure) -> Void
    ) throws(CallFailure) {
        guard try auth.isEnabled() else { return }
        do throws(RequestFailure) {
            try auth.state.authorize(request.body, by: request.principal, checkLease: checkLease)
        } catch {
            switch error {
            case .refused(let reason): throw CallFailure(reason)
            case .store(let error): throw CallFailure(error)
            }
        }
    }

    /// Finishes `task` with a response, with a failure, or with neither if the replica has to execute the request.
    private func send(
        _ request: ReplicaRequest, for call: any ServiceCall, users: AuthMark,
        finishing task: InternalCall
    ) throws(CallFailure) {
        guard call.isOpen else { throw CallFailure(.canceled) }
        guard let relay = context.relay, let (method, message) = request.body.sourceCall else {
            return task.finish(.ok)
        }
        // The source gets what was authorized, not the client's bytes, which it might decode differently.
        let bytes = message.encoded()
        try context.admit(call, bytes: 2 * bytes.count)
        relay(
            RelayRequest(
                method: method, message: bytes, deadline: request.expires, users: users)
        ) { [self] outcome in
            switch outcome {
            case .notForwarded: task.finish(.ok)
            case .usersChanged:
                replicaClient.attempt(task) { () throws(CallFailure) in
                    try authorizeAndSend(request, for: call, finishing: task)
                }
            case .failure(let status):
                if status == EtcdError.compacted.status { compactLater(request) }
                task.finish(status)
            // A standby that lags must not make leases expire.
            case .response(let fields, _, _) where method == .leaseKeepAlive:
                respond(to: task, context.newestHeader, fields)
            case .response(let fields, let revision, let epoch):
                compactLater(request)
                let charge = MemoryCharge(fields.count, to: context.memory.shared)
                barrier.waiters.wait(for: revision, epoch: epoch, until: request.expires) {
                    [self] outcome in
                    defer { withExtendedLifetime(charge) {} }
                    guard outcome == .applied else { return task.finish(EtcdError.timeout.status) }
                    respond(to: task, context.header(revision: revision), fields)
                }
            }
        }
    }

    /// Repeats a compaction on the standby, which would otherwise need more space than its source.
    private func compactLater(_ request: ReplicaRequest) {
        guard request.body.isCompaction else { return }
        context.environment.after(milliseconds: Self.compactionDelayMilliseconds) { [context] in
            context.environment.submit(
                ReplicaRequest(
                    origin: .nobody, body: request.body, byteCount: 0, principal: request.principal)
            )
        }
    }

    private func respond(to task: InternalCall, _ header: ResponseHeader, _ fields: [UInt8]) {
        var writer = ProtoWriter(capacity: header.fieldSize + fields.count)
        writer.header(header)
        writer.append(encoded: fields)
        task.send(writer.take())
        task.finish(.ok)
    }
}

extension ServiceContext {
    /// Whether the published state is that of a standby that relays writes.
    func relaysWrites() throws(CallFailure) -> Bool {
        guard status.access == .readOnly, relay != nil else { return false }
        return try reading { (reader, _) throws(StorageError) in
            try StandbyRecord(storedOn: reader.connection).relays
        }
    }
}

extension ReplicaRequest.Body {
    fileprivate var isCompaction: Bool {
        if case .compact = self { true } else { false }
    }

    /// The call that a standby relays for this request; nil for a request that it does not relay.
    fileprivate var sourceCall: (method: Method, message: any WireMessage)? {
        switch self {
        case .put(let request): (.put, request)
        case .deleteRange(let request): (.deleteRange, request)
        case .txn(let request): (.txn, request)
        case .compact(let request): (.compact, request)
        case .leaseGrant(let request): (.leaseGrant, request)
        case .leaseRevoke(let request): (.leaseRevoke, request)
        case .leaseKeepAlive(let request): (.leaseKeepAlive, request)
        case .leaseTimeToLive(let request): (.leaseTimeToLive, request)
        case .leaseLeases: (.leaseLeases, IntegerList.empty)
        default: nil
        }
    }
}
