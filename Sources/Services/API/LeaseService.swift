// LeaseService.swift: the handlers of the Lease service.
// Belongs here: keepalives served by this event loop, lease lists served by this member. Never here: deadlines
// (Member/Lease). Source: Rules.md L3, L5.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

final class LeaseService {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private let reads: LongReads

    init(
        context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth,
        reads: LongReads
    ) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
        self.reads = reads
    }

    var handlers: [Method: MethodHandler] {
        [
            .leaseGrant: MethodHandler(by: replicaClient) { .leaseGrant($0) },
            .leaseRevoke: MethodHandler(by: replicaClient) { .leaseRevoke($0) },
            .leaseTimeToLive: MethodHandler(by: replicaClient) { .leaseTimeToLive($0) },
            .leaseLeases: MethodHandler(list), .leaseKeepAlive: MethodHandler(keepAlive),
        ]
    }

    private func keepAlive(
        _ call: any ServiceCall, _ request: LeaseKeepAliveRequest
    ) throws(CallFailure) {
        guard case .keepAlive(let stream) = call.work else {
            preconditionFailure("a keep-alive call without its stream")
        }
        // Fast path: renew on this event loop. It is skipped if an earlier request still waits for the replica, whose
        // response must come first. It is also skipped with auth, which needs a permission check on the lease's keys.
        if stream.pendingCount == 0, try !auth.isEnabled(),
            let ttl = context.status.sharedLeases.renew(request.id, now: context.environment.now)
        {
            var writer = ProtoWriter(capacity: Executor.responseBytesExpected)
            writer.leaseKeepAliveResponse(context.newestHeader, id: request.id, ttl: ttl)
            return stream.call.send(writer.take())
        }
        try replicaClient.submit(
            stream.call, .leaseKeepAlive(request), 0,
            purpose: .stream(stream, requestNumber: stream.addRequest(request.id)))
        if isCongested(stream) { stream.call.pauseReceiving() }
    }

    /// Whether to stop reading a stream until some of its pending keepalives have their responses.
    ///
    /// The member has `keepAlivesMax` slots for pending keepalives, and a busy connection is paused once it holds
    /// as many slots as remain free. A single busy connection thus gets half of them, and several get equal shares.
    private func isCongested(_ stream: KeepAliveStream) -> Bool {
        guard stream.pendingCount > 0 else { return false }
        guard stream.pendingCount < Self.keepAlivesPerStreamMax, context.memory.admits(response: 0)
        else { return true }
        return stream.load.isKeepAliveBurst
            && stream.load.keepAliveCount >= context.limits.keepAlivesMax
                - replicaClient.keepAliveCount
    }

    /// Takes a keepalive response from the replica, and sends the responses that are next in order (L3).
    func deliverKeepAlive(_ stream: KeepAliveStream, _ bytes: [UInt8], to requestNumber: Int) {
        guard stream.call.isOpen else { return }
        for response in stream.complete(bytes, to: requestNumber) { stream.call.send(response) }
        if !isCongested(stream) { stream.call.resumeReceiving() }
    }

    /// Finishes a half-closed keepalive stream once every request has its response.
    func finishIfDrained(_ stream: KeepAliveStream) {
        guard stream.isHalfClosed, stream.pendingCount == 0, stream.call.isOpen else { return }
        stream.call.finish(.ok)
    }

    /// Pending keepalives per stream at which flow control pauses the client.
    private static let keepAlivesPerStreamMax = 1000

    /// Lists the leases from local state, without a quorum (L5).
    private func list(_ call: any ServiceCall) throws(CallFailure) {
        try reads.begin(.leases, for: call)
    }
}

extension LongReads {
    /// Builds the lease list from local state; returns nil if the leader, or a standby's source, has to.
    ///
    /// Only the leader's replica knows the exact order of expiry. A follower sorts by the last persisted remaining TTL,
    /// which is good enough because etcd's followers guarantee no order.
    func leaseList(_ reader: LoopReader) throws(StorageError) -> [UInt8]? {
        guard context.status.raft.leader != context.identity.member,
            try !StandbyRecord(storedOn: reader.keys.connection).relays
        else { return nil }
        let leases = try LeaseTable(connection: reader.keys.connection).all()
        let sorted = leases.sorted { ($0.remaining, $0.id) < ($1.remaining, $1.id) }
        var writer = ProtoWriter()
        writer.leaseLeasesResponse(
            context.header(revision: reader.view.revision), ids: sorted.map(\.id))
        return writer.take()
    }

    /// Completes a LeaseLeases call, or submits it to the replica if `list` is nil.
    func respondWithLeases(_ call: any ServiceCall, _ list: [UInt8]?, refusal: EtcdError?) {
        if let refusal { return replicaClient.end(call, refusal.status) }
        if let list {
            return replicaClient.respond(to: call, with: list) { [self] () throws(CallFailure) in
                try begin(.leases, for: call)
            }
        }
        replicaClient.attempt(call) { () throws(CallFailure) in
            try replicaClient.submit(call, .leaseLeases, 0)
        }
    }
}
