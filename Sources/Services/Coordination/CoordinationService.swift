// CoordinationService.swift: the handlers of the Lock and Election services.
// Belongs here: short handlers. Never here: waiting (KeyQueue.swift), observing leaders (LeaderObservation.swift).
// Source: Rules.md X1-X8. If an internal call fails, the client gets its error text with the gRPC code Unknown.

internal import Calls
internal import Etcd

/// Implements locks and elections through internal calls to the other services.
final class CoordinationService {
    /// Unowned, because the router owns this service.
    private unowned let router: RequestRouter
    private let replicaClient: ReplicaClient

    init(_ router: RequestRouter) {
        self.router = router
        replicaClient = router.replicaClient
    }

    var handlers: [Method: MethodHandler] {
        [
            .lock: MethodHandler(lock), .unlock: MethodHandler(unlock),
            .campaign: MethodHandler(campaign), .proclaim: MethodHandler(proclaim),
            .leader: MethodHandler(leader), .observe: MethodHandler(observe),
            .resign: MethodHandler(resign),
        ]
    }

    /// Reserves memory for the copies of `name` that a waiting call holds, including those for deleting its key.
    private func admit(_ call: any ServiceCall, name: Bytes) throws(CallFailure) {
        try router.context.admit(call, bytes: 6 * name.count, isLongLived: true)
    }

    // MARK: Lock

    private func lock(_ call: any ServiceCall, _ request: LockRequest) throws(CallFailure) {
        try admit(call, name: request.name)
        let queue = KeyQueue(
            router: router, call: call, name: request.name, lease: request.lease, value: nil,
            expiredMessage: EtcdError.sessionExpired.rawValue
        ) { [replicaClient] entry in
            var writer = ProtoWriter()
            writer.lockResponse(entry.acquireHeader, key: entry.key)
            replicaClient.complete(call, writer.take())
        }
        call.work = .queue(queue)
        queue.begin()
    }

    private func unlock(_ call: any ServiceCall, _ request: UnlockRequest) {
        let delete = DeleteRangeRequest.with { $0.key = request.key }
        router.callInternally(.deleteRange, delete, for: call) {
            [self] (result: Result<ReceivedHeaderResponse, RPCStatus>) in
            respond(call, result) { writer, response in writer.headerOnlyResponse(response.header) }
        }
    }

    // MARK: Election

    private func campaign(_ call: any ServiceCall, _ request: CampaignRequest) throws(CallFailure) {
        try admit(call, name: request.name)
        let queue = KeyQueue(
            router: router, call: call, name: request.name, lease: request.lease,
            value: request.value,
            expiredMessage: EtcdError.campaignExpired.rawValue
        ) { [replicaClient] entry in
            let leader = LeaderKey.with {
                $0.name = request.name
                $0.key = entry.key
                $0.revision = entry.createRevision
                $0.lease = entry.lease
            }
            var writer = ProtoWriter()
            writer.campaignResponse(entry.enqueueHeader, leader: leader)
            replicaClient.complete(call, writer.take())
        }
        call.work = .queue(queue)
        queue.begin()
    }

    /// Updates a leader's value if it is still the leader (Rules.md X5).
    private func proclaim(
        _ call: any ServiceCall, _ request: ProclaimRequest
    ) throws(CallFailure) {
        guard let leader = request.leader else { throw CallFailure(.leaderFieldMissing) }
        let put = PutRequest.with {
            $0.key = leader.key
            $0.value = request.value
            $0.lease = leader.lease
            // Keep the key's lease if none is given: a key that never expires would block all later candidates.
            $0.ignoreLease = leader.lease == 0
        }
        let proclamation = TxnRequest.with {
            $0.compare = [KeyQueue.compare(leader.key, createRevision: leader.revision)]
            $0.success = [.put(put)]
        }
        router.callInternally(.txn, proclamation, for: call) {
            [self] (result: Result<ReceivedTxnResponse, RPCStatus>) in
            if case .success(let found) = result, !found.succeeded {
                if call.isOpen { call.finish(EtcdError.electionNotLeader.status) }
                return
            }
            respond(call, result) { writer, response in writer.headerOnlyResponse(response.header) }
        }
    }

    private func leader(_ call: any ServiceCall, _ request: LeaderRequest) {
        let prefix = Bytes(request.name.array + [UInt8(ascii: "/")])
        router.callInternally(.range, KeyQueue.oldest(under: prefix), for: call) {
            [self] (result: Result<ReceivedRangeResponse, RPCStatus>) in
            if case .success(let found) = result, found.kvs.isEmpty {
                if call.isOpen { call.finish(EtcdError.electionNoLeader.status) }
                return
            }
            respond(call, result) { writer, response in
                writer.leaderResponse(response.header, response.kvs[0])
            }
        }
    }

    private func resign(_ call: any ServiceCall, _ request: ResignRequest) throws(CallFailure) {
        guard let leader = request.leader else { throw CallFailure(.leaderFieldMissing) }
        let deletion = KeyQueue.deletion(of: leader.key, leader.revision)
        router.callInternally(.txn, deletion, for: call) {
            [self] (result: Result<ReceivedHeaderResponse, RPCStatus>) in
            respond(call, result) { writer, response in writer.headerOnlyResponse(response.header) }
        }
    }

    private func observe(_ call: any ServiceCall, _ request: LeaderRequest) throws(CallFailure) {
        try admit(call, name: request.name)
        let observation = LeaderObservation(router: router, call: call, name: request.name)
        call.work = .observation(observation)
        observation.begin()
    }

    /// Finishes a call with the result of its internal call.
    private func respond<Outcome>(
        _ call: any ServiceCall, _ result: Result<Outcome, RPCStatus>,
        _ write: (inout ProtoWriter, Outcome) -> Void
    ) {
        guard call.isOpen else { return }
        switch result {
        case .success(let found):
            var writer = ProtoWriter()
            write(&writer, found)
            replicaClient.complete(call, writer.take())
        case .failure(let status): call.finish(RPCStatus(.unknown, status.message))
        }
    }
}
