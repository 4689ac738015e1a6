// RelayClient.swift: takes the place of the replica for the writes of one event loop, while a standby relays them.
// Belongs here: authorization and the response. Never here: the connection, and holding writes (Standby/Relay).
//
//   read index --> authorize --> relay --> source --> revision applied here --> response with this member's header
//                                  \--(promoted meanwhile, or no longer relaying)--> replica
//
// The read index keeps a member that has restarted or lost its leader from relaying past a promotion.
// In a rollback, the leader refuses a write during the hold and after the switch, and it then takes this path.

internal import Calls
internal import Etcd
internal import Member
internal import Raft
internal import Storage

/// Confined to an event loop; the requests keep their tickets, so `ReplicaClient` counts them and times them out.
final class RelayClient {
    /// For the whole member; connections with few waiting requests, and keepalives, may use as many slots again.
    private static let pendingMax = 4096
    /// The leader needs the history until it has attributed each revision.
    private static let compactionDelayMilliseconds: UInt64 = 3000
    private static let holdPollMilliseconds: UInt64 = 10

    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private let barrier: SourceBarrier
    private let deliver: (LoopMessage) -> Void
    private let pending: QueueShare
    private var leaseGrowth = LeaseGrowth()
    /// The requests that the leader has refused because of a rollback.
    private var held: [(request: ReplicaRequest, call: any ServiceCall, ticket: CallTicket)] = []

    /// - Parameter deliver: handles a result as if it came from the replica.
    init(
        context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth,
        barrier: SourceBarrier, deliver: @escaping (LoopMessage) -> Void
    ) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
        self.barrier = barrier
        self.deliver = deliver
        pending = QueueShare(of: .relayedWrites, in: context.memory)
    }

    /// Returns nil unless a request is for the source.
    func taking(_ body: ReplicaRequest.Body) throws(CallFailure) -> RelayClient? {
        // A full standby applies nothing, so only a compaction of its own frees it.
        guard body.sourceCall != nil, !body.isCompaction || !context.status.published.isOutOfSpace
        else {
            return nil
        }
        // If a rollback has just switched, the leader refuses the request, and `retry` takes it.
        guard context.status.published.access != .readWrite else { return nil }
        return try context.relayingRecord() == nil ? nil : self
    }

    /// Takes over a request that the leader has refused as read-only; returns false if that refusal is final.
    func retry(_ request: ReplicaRequest, for call: any ServiceCall, ticket: CallTicket) -> Bool {
        #if SIMULATION
            if StandbyBug.heldWriteFails.isPlanted { return false }
        #endif
        guard request.body.sourceCall != nil, let record = readableRecord,
            record.relays || !record.phase.isReadOnly
        else { return false }
        if held.isEmpty { releaseLater() }
        held.append((request, call, ticket))
        return true
    }

    private var readableRecord: StandbyRecord? {
        do throws(CallFailure) {
            return try context.standbyRecord()
        } catch {
            return nil
        }
    }

    private func releaseLater() {
        context.environment.after(milliseconds: Self.holdPollMilliseconds) { [self] in
            // `ReplicaClient` times their calls out.
            held.removeAll { $0.request.expires <= context.environment.now }
            guard !held.isEmpty else { return }
            let term = context.status.published.appliedTerm.rawValue
            guard let record = readableRecord, !record.holdsWrites(inTerm: term) else {
                return releaseLater()
            }
            for (request, call, ticket) in exchange(&held, with: []) {
                if record.relays {
                    relay(request, for: call, ticket: ticket)
                } else {
                    replicaClient.sendToReplica(request, ticket)
                }
            }
        }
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
            guard let response else { return replicaClient.sendToReplica(request, ticket) }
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
        let users = context.status.published.authMark
        var needsSourceState = request.body.isCompaction
        try authorize(request) { (lease, access) throws(RequestFailure) in
            // A renewal must not wait for a standby that lags, so the keys that it knows have to do.
            if request.body.isKeepAlive {
                try checkKeys(ofLease: lease, by: access)
            } else {
                needsSourceState = true
            }
        }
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
        guard let relay = context.relay, let record = try context.relayingRecord(),
            let (method, message) = request.body.sourceCall
        else { return task.finish(.ok) }
        try refuseLargeDeletion(request.body, memoryBytes: record.relay.memoryBytes)
        // The source gets what was authorized, not the client's bytes, which it might decode differently.
        let bytes = message.encoded()
        let epoch = record.epoch
        try context.admit(call, bytes: 2 * bytes.count)
        relay(
            RelayRequest(
                method: method, message: bytes, deadline: request.expires, users: users,
                epoch: epoch)
        ) { [self] outcome in
            switch outcome {
            case .notTaken:
                replicaClient.attempt(task) { () throws(CallFailure) in
                    try authorizeAndSend(request, for: call, finishing: task)
                }
            case .failure(let status):
                if status == EtcdError.compacted.status { compactLater(request) }
                task.finish(status)
            case .message(let message):
                compactLater(request)
                respond(to: task, with: message, of: method, epoch: epoch, until: request.expires)
            }
        }
    }

    private func refuseLargeDeletion(_ body: ReplicaRequest.Body, memoryBytes: Int64)
        throws(CallFailure)
    {
        let gauge = DeletionGauge(
            MemoryBudget(limitBytes: memoryBytes > 0 ? Int(memoryBytes) : nil))
        let refusal = try context.reading { (keys, _) throws(StorageError) -> EtcdError? in
            guard try gauge.admits(body, in: keys) else { return .requestTooLarge }
            return try leaseGrowth.admits(body, by: gauge, in: keys, now: context.environment.now)
                ? nil : .leaseTooLarge
        }
        if let refusal { throw CallFailure(refusal) }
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

    /// Sends the source's response with this member's header, once this member has the revision.
    private func respond(
        to task: InternalCall, with message: [UInt8], of method: Method, epoch: UInt64,
        until deadline: Tick
    ) {
        let response: RelayedResponse
        do throws(WireError) {
            response = try RelayedResponse(message, to: method)
        } catch {
            return task.finish(EtcdError.timeoutConnectionLost.status)
        }
        func send(_ header: ResponseHeader) {
            var writer = ProtoWriter(capacity: header.fieldSize + message.count)
            writer.header(header)
            task.send(response.fields.reduce(into: writer.take()) { $0 += message[$1] })
            task.finish(.ok)
        }
        // A standby that lags must not make leases expire.
        guard method != .leaseKeepAlive else { return send(context.newestHeader) }
        let charge = MemoryCharge(message.count, to: context.memory.shared)
        barrier.waiters.wait(for: response.header.revision, epoch: epoch, until: deadline) {
            [context] outcome in
            defer { withExtendedLifetime(charge) {} }
            guard outcome == .applied else { return task.finish(EtcdError.timeout.status) }
            send(context.header(revision: response.header.revision))
        }
    }
}

extension ServiceContext {
    func standbyRecord() throws(CallFailure) -> StandbyRecord {
        try reading { (reader, _) throws(StorageError) in
            try StandbyRecord(storedOn: reader.connection)
        }
    }

    /// The published record; nil unless this member relays writes.
    func relayingRecord() throws(CallFailure) -> StandbyRecord? {
        guard status.relay.hasSource else { return nil }
        let record = try standbyRecord()
        return record.relays ? record : nil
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
