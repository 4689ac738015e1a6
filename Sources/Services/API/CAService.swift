// CAService.swift: the RPC of a managed CA.
// Belongs here: passing a request through the signer. Never here: the rights that it needs (Method+Rights.swift), keys
// and signing (CAKeeper.swift), the record (Executor+CA.swift).

internal import Calls
package import Etcd
internal import Member

/// The part of a member that has the keys of a managed CA.
package protocol CASigner: Sendable {
    /// Turns a client's request into one for the leader, which has no key; it may block.
    func prepare(_ request: CARequest) -> CARequest
}

final class CAService {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient

    init(context: ServiceContext, replicaClient: ReplicaClient) {
        self.context = context
        self.replicaClient = replicaClient
    }

    var handlers: [Method: MethodHandler] { [.ca: MethodHandler(handle)] }

    private func handle(_ call: any ServiceCall, _ given: CARequest) throws(CallFailure) {
        guard let signer = context.signer else {
            let text = "this member does not manage a CA: see ManagedCA.md"
            throw CallFailure(RPCStatus(.failedPrecondition, text))
        }
        // A guest's CA could put any name into a certificate.
        let credentials = call.credentials
        guard given.action != .renew || !credentials.isGuest && given.name == credentials.commonName
        else { throw CallFailure(.administratorRequired) }
        try replicaClient.compute(call, { signer.prepare(given).encoded() }) {
            [replicaClient] (bytes) throws(CallFailure) in
            let request: CARequest = try MethodHandler.decode(bytes ?? [], for: .ca)
            guard request.refusal.isEmpty else {
                let response = CAResponse.with { $0.refusal = request.refusal }
                return replicaClient.complete(call, response.encoded())
            }
            try replicaClient.submit(call, .control(.ca(request)), bytes?.count ?? 0)
        }
    }
}
