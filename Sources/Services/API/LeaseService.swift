// LeaseService.swift: the Lease service: what is left once a request is decoded.
// Belongs here: keep-alives that this loop answers, lists that this member answers. Never here: deadlines
// (Member/Lease). Source: Rules.md L3, L5.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// The leases, as far as clients ask about them.
final class LeaseService {
    private let context: LoopContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private let reads: LongReads

    init(_ context: LoopContext, _ replicaClient: ReplicaClient, _ auth: LoopAuth, _ reads: LongReads) {
        (self.context, self.replicaClient, self.auth, self.reads) = (context, replicaClient, auth, reads)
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
        // Behind one that the replica has to answer, all go there: answers keep the order of requests. So do
        // those that have to be checked against the lease's keys.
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

    /// Whether a stream has to wait for responses before it is read again.
    ///
    /// A connection may have as many keepalives waiting as its event loop has slots left. One connection therefore gets
    /// half of the slots, and several share them equally.
    private func isCongested(_ stream: KeepAliveStream) -> Bool {
        guard stream.pendingCount > 0 else { return false }
        guard stream.pendingCount < Self.keepAlivesPerStreamMax, context.memory.admits(response: 0)
        else { return true }
        return stream.load.isKeepAliveBurst
            && stream.load.keepAliveCount >= context.limits.keepAlivesMax - replicaClient.keepAliveCount
    }

    /// An answer of a keep-alive stream has come: the client gets what is its turn (L3).
    func deliverKeepAlive(_ stream: KeepAliveStream, _ bytes: [UInt8], to requestNumber: Int) {
        guard stream.call.isOpen else { return }
        for response in stream.complete(bytes, to: requestNumber) { stream.call.send(response) }
        if !isCongested(stream) { stream.call.resumeReceiving() }
    }

    /// Ends a keep-alive stream whose client is done, once each of its messages has its answer.
    func finishIfDrained(_ stream: KeepAliveStream) {
        guard stream.isHalfClosed, stream.pendingCount == 0, stream.call.isOpen else { return }
        stream.call.finish(.ok)
    }

    /// Keep-alives of one stream that may wait for their answer; then flow control holds the client back.
    private static let keepAlivesPerStreamMax = 1000

    /// Lists the leases as this member has them: that needs no quorum (L5).
    private func list(_ call: any ServiceCall) throws(CallFailure) {
        try reads.begin(.leases, for: call)
    }
}

extension LongReads {
    /// The list as this member has it, or nil where it leads.
    ///
    /// Only a leader knows which ends first, so there the replica answers. Elsewhere they go by the time that was last
    /// written down; followers of etcd have no order.
    func leaseList(_ reader: LoopReader) throws(StorageError) -> [UInt8]? {
        guard context.status.leader != context.identity.memberID else { return nil }
        let leases = try LeaseTable(connection: reader.keys.connection).all()
        let sorted = leases.sorted { ($0.remaining, $0.id) < ($1.remaining, $1.id) }
        var writer = ProtoWriter()
        writer.leaseLeasesResponse(
            context.header(revision: reader.view.revision), ids: sorted.map(\.id))
        return writer.take()
    }

    /// Ends a list of leases, or has the replica do so.
    func respondWithLeases(_ call: any ServiceCall, _ list: [UInt8]?, refusal: EtcdError?) {
        if let refusal { return replicaClient.end(call, refusal.status) }
        if let list {
            return replicaClient.respond(to: call, with: list) { [self] () throws(CallFailure) in
                try begin(.leases, for: call)
            }
        }
        replicaClient.attempt(call) { () throws(CallFailure) in try replicaClient.submit(call, .leaseLeases, 0) }
    }
}
