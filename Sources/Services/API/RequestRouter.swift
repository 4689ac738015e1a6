// RequestRouter.swift: routes calls and the replica's responses to the services of one event loop.
// Belongs here: dispatch. Never here: what a method does (the services), waiting for the replica (ReplicaClient.swift).
// Source: Architecture.md, "Threads".

internal import Calls
package import Etcd
package import Member

/// Routes the calls of one event loop; confined to that loop.
package final class RequestRouter {
    package let context: ServiceContext
    let auth: LoopAuth
    package let replicaClient: ReplicaClient
    package let reads: LongReads
    private let pacer: ReadPacer
    private let barrier: SourceBarrier
    private let demands: SourceDemands
    private var relayClient: RelayClient?
    private let keys: KVService
    private let watches: WatchService
    private let leases: LeaseService
    let logins: LoginService
    let users: AuthService
    private let queries: QueryService
    private let leaderRequirement: LeaderRequirement
    /// Calls whose token this member does not know yet.
    var waiting: WaitingCalls
    private lazy var table = ServiceTable([
        keys.handlers, watches.handlers, leases.handlers, logins.handlers, users.handlers,
        queries.handlers,
        ClusterService(context: context, replicaClient: replicaClient, auth: auth, pacer: pacer)
            .handlers,
        MaintenanceService(context: context, replicaClient: replicaClient, auth: auth, reads: reads)
            .handlers,
        HealthService(replicaClient: replicaClient, status: context.status).handlers,
        CoordinationService(self).handlers,
        CAService(context: context, replicaClient: replicaClient).handlers,
        ConfigService(context: context, replicaClient: replicaClient, auth: auth).handlers,
        HistoryService(context: context, replicaClient: replicaClient, auth: auth, pacer: pacer)
            .handlers,
    ])
    package private(set) lazy var v2 = V2Watches(router: self)

    package init(context: ServiceContext, watches hub: WatchHub) {
        self.context = context
        waiting = WaitingCalls(context.memory)
        auth = LoopAuth(
            settings: context.limits.auth, status: context.status.published, store: context.store,
            environment: context.environment)
        auth.settings.passwords.begin(key: auth.randomBytes(SecretDigest.byteCount))
        replicaClient = ReplicaClient(context: context, auth: auth)
        pacer = ReadPacer(context: context, replicaClient: replicaClient)
        reads = LongReads(context: context, replicaClient: replicaClient, auth: auth, pacer: pacer)
        leaderRequirement = LeaderRequirement(
            context: context, replicaClient: replicaClient, hub: hub)
        barrier = SourceBarrier(context: context, replicaClient: replicaClient)
        keys = KVService(
            context: context, replicaClient: replicaClient, auth: auth, reads: reads,
            leaderRequirement: leaderRequirement, barrier: barrier)
        demands = SourceDemands(context: context)
        watches = WatchService(
            context: context, replicaClient: replicaClient, auth: auth, demands: demands, hub: hub)
        leases = LeaseService(
            context: context, replicaClient: replicaClient, auth: auth, reads: reads)
        logins = LoginService(context: context, replicaClient: replicaClient, auth: auth)
        users = AuthService(
            context: context, replicaClient: replicaClient, auth: auth, pacer: pacer)
        queries = QueryService(context: context, replicaClient: replicaClient, auth: auth)
        relayClient = RelayClient(
            context: context, replicaClient: replicaClient, auth: auth, barrier: barrier
        ) { [weak self] in
            self?.take($0)
        }
        replicaClient.relayClient = relayClient
        replicaClient.onFailure = { [weak self] call, work in
            self?.waiting.forget(call)
            self?.cancel(work)
        }
    }

    /// Drops all waiting work without a response, when the event loop has stopped.
    ///
    /// This breaks the reference cycles between the services and their waiting calls.
    package func abandon() {
        replicaClient.abandon()
        context.memoryQueue.abandon()
        pacer.abandon()
        reads.abandon()
        keys.abandon()
        barrier.abandon()
        logins.abandon()
        leaderRequirement.abandon()
        waiting = WaitingCalls(context.memory)
    }

    // MARK: calls

    /// Registers a new call.
    ///
    /// - Parameter needsLeader: the client sent `hasleader: true` (Rules.md G9).
    package func start(_ call: any ServiceCall, _ method: Method, needsLeader: Bool = false) {
        if needsLeader {
            guard leaderRequirement.hasOrExpectsLeader(for: method) else {
                return call.finish(EtcdError.noLeader.status)
            }
            if method.kind != .unary { leaderRequirement.add(call) }
        }
        switch method {
        case .watch: call.work = .watch(WatchStream(call: call))
        case .leaseKeepAlive: call.work = .keepAlive(KeepAliveStream(call: call))
        default: break
        }
    }

    package func receive(_ call: any ServiceCall, _ method: Method, _ message: [UInt8]) {
        do throws(CallFailure) {
            guard message.count <= method.requestBytesMax ?? .max else {
                throw CallFailure(.requestTooLarge)
            }
            if method.kind != .bidi {
                try context.admit(call, bytes: message.count, isLongLived: method.isLongLived)
            }
            try dispatch(call, method, message)
        } catch {
            replicaClient.end(call, error.status)
        }
        // The work refers to its call; break that cycle once the call has finished.
        if !call.isOpen { call.work = .none }
    }

    /// Passes a message to its service, after the access checks that apply on arrival.
    ///
    /// - Parameter mayWait: whether the message may wait for its token's login to be applied; false after that wait.
    func dispatch(
        _ call: any ServiceCall, _ method: Method, _ message: [UInt8], mayWait: Bool = true
    ) throws(CallFailure) {
        if context.status.raft.refusesAsLearner { try refuseOnLearner(method, message) }
        if context.status.published.access == .incomplete, Self.keyReads.contains(method) {
            throw CallFailure(.standbyIncomplete)
        }
        if context.signer != nil {
            let needed = method.rights(for: message)
            guard needed == .application || call.credentials.rights >= needed else {
                throw CallFailure(needed.refusal)
            }
        }
        if demands.mayApply, method.showsData, !call.isCleanup {
            try demands.check(call.credentials)
        }
        if !auth.isAnonymous(method), try auth.isEnabled() {
            guard try admit(call, method, message, mayWait: mayWait) else { return }
        }
        try table[method].receive(call, method, message)
    }

    private static let keyReads: [Method] = [
        .range, .rangeStream, .watch, .leaseTimeToLive, .hashKV, .snapshot,
    ]

    /// A learner serves only status, snapshots and local reads (Rules.md K8).
    private func refuseOnLearner(_ method: Method, _ message: [UInt8]) throws(CallFailure) {
        switch method {
        // Health checks are deliberately not listed here, so that load balancers exclude learners.
        case .status, .snapshot, .report, .bundle: return
        case .query:
            let request: QueryRequest = try MethodHandler.decode(message, for: method)
            guard request.isLocal else { throw CallFailure(.notSupportedForLearner) }
        case .range:
            let request: RangeRequest = try MethodHandler.decode(message, for: method)
            guard request.serializable else { throw CallFailure(.notSupportedForLearner) }
        default: throw CallFailure(.notSupportedForLearner)
        }
    }

    /// Handles the end of a client's request stream.
    package func halfClose(_ work: CallWork) {
        switch work {
        case .watch(let stream): stream.isHalfClosed = true
        case .keepAlive(let stream): stream.isHalfClosed = true
        case .none, .read, .query, .queue, .observation, .hashing, .auditedWrite: return
        }
        finishIfDone(work)
    }

    /// Finishes a half-closed stream if it is done, unless some of its messages are still queued in `waiting`.
    func finishIfDone(_ work: CallWork) {
        switch work {
        case .watch(let stream) where !waiting.contains(stream.call):
            watches.finishIfAbandoned(stream)
        case .keepAlive(let stream) where !waiting.contains(stream.call):
            leases.finishIfDrained(stream)
        default: break
        }
    }

    /// Stops the work of a call that was canceled or has failed.
    package func cancel(_ work: CallWork) {
        switch work {
        case .watch(let stream):
            watches.hub.close(stream)
            waiting.forget(stream.call)
        case .keepAlive(let stream): waiting.forget(stream.call)
        case .read(let read): reads.end(read)
        case .query(let operation): queries.cancel(operation)
        case .queue(let queue): queue.cancel()
        case .observation(let observation): observation.cancel()
        case .hashing(let slot): slot.abandon()
        case .none, .auditedWrite: break
        }
    }

    /// Resumes the work of a call whose client has read most of the buffered output.
    package func drained(_ work: CallWork) {
        switch work {
        case .watch(let stream): watches.hub.drained(stream)
        // Only schedule the read: continuing it now would let a fast client monopolize the event loop.
        case .read(let read): reads.schedule(read)
        case .query(let operation): queries.advance(operation)
        case .observation(let observation): observation.drained()
        case .none, .keepAlive, .queue, .hashing, .auditedWrite: break
        }
    }

    /// Whether a caller may see the names of any keys, users and clients in a report.
    package func seesNames(_ credentials: Credentials) -> Bool {
        do throws(CallFailure) {
            try demands.check(credentials)
            if try auth.isEnabled() { try auth.check(.bundle, try auth.caller(credentials)) }
            return true
        } catch {
            return false
        }
    }

    /// The calling user, for the audit log; nil if the call is anonymous or its token is invalid.
    package func userName(of call: any ServiceCall) -> String? {
        auth.userName(of: call.credentials)
    }

    // MARK: the replica

    /// Handles one message from the replica.
    package func take(_ message: LoopMessage) {
        switch message {
        case .events(let batch): watches.reviewedHub().deliver(batch)
        case .skipped(let revision): watches.reviewedHub().skipped(through: revision)
        case .subscribed(let revision): watches.reviewedHub().subscribed(at: revision)
        case .stalled:
            leaderRequirement.endWatches()
            v2.endAll()
        case .published:
            barrier.waiters.published()
            v2.published()
        case .response(let ticket, let bytes):
            guard let (call, purpose) = replicaClient.take(ticket) else { return }
            take(bytes, for: call, purpose)
        case .failure(let ticket, _) where WatchHub.owns(ticket):
            watches.hub.subscriptionRefused(ticket)
        case .failure(let ticket, let status): replicaClient.requestFailed(ticket, status)
        case .readable(let ticket): replicaClient.readIndexApplied(ticket)
        }
    }

    private func take(
        _ bytes: [UInt8], for call: any ServiceCall, _ purpose: CallTable.Purpose
    ) {
        switch purpose {
        case .unary:
            guard context.memory.admits(result: bytes.count) else {
                context.note(.responseDropped, of: call)
                return replicaClient.end(call, EtcdError.responseDropped.status)
            }
            replicaClient.complete(call, bytes)
        case .stream(let stream, let requestNumber):
            leases.deliverKeepAlive(stream, bytes, to: requestNumber)
            finishIfDone(.keepAlive(stream))
        case .login(let secret): logins.loggedIn(call, secret: secret, bytes)
        case .compaction(let revision): keys.respondWhenRowsRemoved(call, revision: revision, bytes)
        }
    }
}
