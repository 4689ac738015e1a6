// RequestRouter.swift: routes calls and the replica's responses to the services of one event loop.
// Belongs here: dispatch. Never here: what a method does (the services), waiting for the replica (ReplicaClient.swift).
// Source: Architecture.md, "Threads".

internal import Calls
package import Etcd
package import Member

/// Routes the calls of one event loop; confined to that loop.
package final class RequestRouter {
    package let context: LoopContext
    let auth: LoopAuth
    package let replicaClient: ReplicaClient
    package let reads: LongReads
    private let pacer: ReadPacer
    private let keys: KVService
    private let watches: WatchService
    private let leases: LeaseService
    let logins: LoginService
    let users: AuthService
    private let queries: QueryService
    private let leaderWatch: LeaderWatch
    /// Calls whose token is not known here yet.
    var waiting = WaitingCalls()
    /// What answers each method.
    private lazy var table = ServiceTable([
        keys.handlers, watches.handlers, leases.handlers, logins.handlers, users.handlers,
        queries.handlers, ClusterService(context, replicaClient, auth, pacer).handlers,
        MaintenanceService(context, replicaClient, auth, reads).handlers, HealthService(replicaClient).handlers,
        CoordinationService(self).handlers, HistoryService(context, replicaClient, auth, pacer).handlers,
    ])
    /// Watches of API v2.
    package private(set) lazy var v2 = V2Watches(router: self)

    package init(context: LoopContext, watches hub: WatchHub) {
        self.context = context
        auth = LoopAuth(
            settings: context.limits.auth, status: context.status, store: context.store,
            environment: context.environment)
        auth.settings.passwords.begin(key: auth.randomBytes(SecretDigest.byteCount))
        replicaClient = ReplicaClient(context, auth)
        pacer = ReadPacer(context, replicaClient)
        reads = LongReads(context, replicaClient, auth, pacer)
        leaderWatch = LeaderWatch(context, replicaClient, hub)
        keys = KVService(context, replicaClient, auth, reads, leaderWatch)
        watches = WatchService(context, replicaClient, auth, hub)
        leases = LeaseService(context, replicaClient, auth, reads)
        logins = LoginService(context, replicaClient, auth)
        users = AuthService(context, replicaClient, auth, pacer)
        queries = QueryService(context, replicaClient, auth)
        replicaClient.onFailure = { [weak self] call, work in
            self?.waiting.forget(call)
            self?.cancel(work)
        }
    }

    /// Lets go of what waits, without a word to anybody: the loop has ended.
    ///
    /// What waits holds the services, which hold it.
    package func abandon() {
        replicaClient.abandon()
        context.memoryQueue.abandon()
        pacer.abandon()
        reads.abandon()
        keys.abandon()
        logins.abandon()
        leaderWatch.abandon()
        waiting = WaitingCalls()
    }

    // MARK: calls

    /// A call arrived.
    ///
    /// - Parameter needsLeader: the client sent `hasleader: true` (G9).
    package func start(_ call: any ServiceCall, _ method: Method, needsLeader: Bool = false) {
        if needsLeader {
            guard leaderWatch.hasOrExpectsLeader(for: method) else {
                return call.finish(EtcdError.noLeader.status)
            }
            if method.kind != .unary { leaderWatch.add(call) }
        }
        switch method {
        case .watch: call.work = .watch(WatchStream(call: call))
        case .leaseKeepAlive: call.work = .keepAlive(KeepAliveStream(call: call))
        default: break
        }
    }

    /// A message arrived; for unary methods the only one.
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
        // What the services keep holds the call: it must not outlive it.
        if !call.isOpen { call.work = .none }
    }

    /// Hands a message to its service, once what can be checked now is.
    ///
    /// - Parameter mayWait: whether it may wait for its token, which it does once.
    func dispatch(
        _ call: any ServiceCall, _ method: Method, _ message: [UInt8], mayWait: Bool = true
    ) throws(CallFailure) {
        if context.status.refusesAsLearner { try refuseOnLearner(method, message) }
        if !auth.isAnonymous(method), try auth.isEnabled() {
            guard try admit(call, method, message, mayWait: mayWait) else { return }
        }
        try table[method].receive(call, message)
    }

    /// A learner answers for itself and reads what it has; for all else there are voters (K8).
    private func refuseOnLearner(_ method: Method, _ message: [UInt8]) throws(CallFailure) {
        switch method {
        // Not for health: balancers that ask for it have to leave a learner out.
        case .status, .snapshot, .report: return
        case .query:
            let request: QueryRequest = try MethodHandler.decode(message)
            guard request.isLocal else { throw CallFailure(.notSupportedForLearner) }
        case .range:
            let request: RangeRequest = try MethodHandler.decode(message)
            guard request.serializable else { throw CallFailure(.notSupportedForLearner) }
        default: throw CallFailure(.notSupportedForLearner)
        }
    }

    /// The client will send no more.
    package func halfClose(_ work: CallWork) {
        switch work {
        case .watch(let stream): stream.isHalfClosed = true
        case .keepAlive(let stream): stream.isHalfClosed = true
        case .none, .read, .query, .queue, .observation, .hashing, .change: return
        }
        finishIfDone(work)
    }

    /// Ends a stream whose client is done, unless messages of it wait for their token.
    func finishIfDone(_ work: CallWork) {
        switch work {
        case .watch(let stream) where !waiting.contains(stream.call): watches.finishIfAbandoned(stream)
        case .keepAlive(let stream) where !waiting.contains(stream.call):
            leases.finishIfDrained(stream)
        default: break
        }
    }

    /// The call is gone.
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
        case .none, .change: break
        }
    }

    /// The client has taken most of what was sent.
    package func drained(_ work: CallWork) {
        switch work {
        case .watch(let stream): watches.hub.drained(stream)
        // Not at once: a client that reads as fast as this is produced would keep the loop to itself.
        case .read(let read): reads.schedule(read)
        case .query(let operation): queries.advance(operation)
        case .observation(let observation): observation.drained()
        case .none, .keepAlive, .queue, .hashing, .change: break
        }
    }

    /// The user who makes a call, as the audit log tells it; nil where there is none, or no good token.
    package func userName(of call: any ServiceCall) -> String? {
        auth.userName(of: call.credentials)
    }

    // MARK: the replica

    /// Takes one message of the replica.
    package func take(_ message: LoopMessage) {
        switch message {
        case .events(let batch): watches.reviewedHub().deliver(batch)
        case .skipped(let revision): watches.reviewedHub().skipped(through: revision)
        case .subscribed(let revision): watches.reviewedHub().subscribed(at: revision)
        case .stalled:
            leaderWatch.endWatches()
            v2.endAll()
        case .published: v2.published()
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
