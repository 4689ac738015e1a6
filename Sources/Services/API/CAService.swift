// CAService.swift: the RPC of a managed CA, and the identity that such a cluster demands for changes of membership.
// Belongs here: who may ask for what. Never here: keys and signing (CAKeeper.swift), the record (Executor+CA.swift).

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

    /// Refuses a change of membership without the administrator's certificate.
    ///
    /// The role root does not suffice: while authentication is off, any client can give it to itself.
    static func checkAdministrator(_ call: any ServiceCall, _ method: Method) throws(CallFailure) {
        switch method {
        case .memberAdd, .memberRemove, .memberUpdate, .memberPromote, .scale:
            guard isAdministrator(call) else { throw CallFailure(.administratorRequired) }
        default: return
        }
    }

    static func isAdministrator(_ call: any ServiceCall) -> Bool {
        holder(of: call).utf8Bytes == AuthState.root
    }

    /// The name in the caller's certificate; empty for a guest, whose CA could put any name there.
    private static func holder(of call: any ServiceCall) -> String {
        call.credentials.isGuest ? "" : call.credentials.commonName ?? ""
    }

    private func handle(_ call: any ServiceCall, _ given: CARequest) throws(CallFailure) {
        guard let signer = context.signer else {
            let text = "this member does not manage a CA: see ManagedCA.md"
            throw CallFailure(RPCStatus(.failedPrecondition, text))
        }
        let caller = Self.holder(of: call)
        let isOwnRenewal = given.action == .renew && !caller.isEmpty && given.name == caller
        guard given.action == .renew ? isOwnRenewal : Self.isAdministrator(call) else {
            throw CallFailure(.administratorRequired)
        }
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
