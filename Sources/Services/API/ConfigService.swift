// ConfigService.swift: the RPC of the cluster settings.
// Belongs here: who may ask. Never here: values and secrets (ConfigKeeper+Proposals.swift), the record
// (Executor+Config.swift).

internal import Calls
package import Etcd
internal import Member

/// The part of a member that validates settings and stores their secrets.
package protocol ConfigPreparer: Sendable {
    /// Whether the member verifies its clients' certificates.
    var verifiesCertificates: Bool { get }
    /// The common names that count as the administrator, besides root.
    var administrators: [String] { get }

    /// Turns a client's request into one for the leader, without its secrets; it may block.
    func prepare(_ request: ConfigRequest, isVerified: Bool) -> ConfigRequest
}

final class ConfigService {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth

    init(context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
    }

    var handlers: [Method: MethodHandler] { [.config: MethodHandler(handle)] }

    private func handle(_ call: any ServiceCall, _ given: ConfigRequest) throws(CallFailure) {
        guard let preparer = context.configPreparer else { throw CallFailure(.notCapable) }
        // The router has demanded the role root if there are users, and the administrator of a managed CA.
        let isVerified =
            try auth.isEnabled() || context.signer != nil
            || (preparer.administrators + [CARecord.administrator]).contains {
                $0 == call.credentials.commonName
            }
        guard isVerified || !preparer.verifiesCertificates else {
            throw CallFailure(.administratorRequired)
        }
        try replicaClient.compute(
            call, { preparer.prepare(given, isVerified: isVerified).encoded() }
        ) { [replicaClient] (bytes) throws(CallFailure) in
            let request: ConfigRequest = try MethodHandler.decode(bytes ?? [], for: .config)
            guard request.refusal.isEmpty else {
                let response = ConfigResponse.with { $0.refusal = request.refusal }
                return replicaClient.complete(call, response.encoded())
            }
            try replicaClient.submit(call, .control(.config(request)), bytes?.count ?? 0)
        }
    }
}
