// QuotaClient.swift: calls the Quota RPC, which older members and etcd lack.
// Belongs here: finding an endpoint that has it. Never here: what is requested (QuotaCommands.swift, UndoQuota.swift).

internal import Calls
internal import Etcd
internal import Offline
internal import Transport

struct QuotaClient {
    private let client: ClusterClient

    init(_ client: ClusterClient) { self.client = client }

    init(_ flags: CommandFlags) throws(CommandError) {
        client = ClusterClient(try EndpointFlags(flags))
    }

    func call(_ request: QuotaRequest) throws(CommandError) -> QuotaResponse {
        try EndpointFlags.withClientErrors { () throws(ClientError) in
            do throws(ClientError) {
                if let response = try attempt(request) { return response }
            } catch .refused(EtcdError.permissionDenied.status) {
                throw .protocolError(
                    reason: "etcdserver: permission denied: the role root is needed")
            }
            throw .protocolError(
                reason:
                    "the leader or this endpoint runs a release without quotas by prefix, or is not Martlet: "
                    + "upgrade all members first")
        }
    }

    /// Returns nil if the leader does not know the RPC, or no endpoint does.
    func attempt(_ request: QuotaRequest) throws(ClientError) -> QuotaResponse? {
        do throws(ClientError) {
            return try client.attemptIfImplemented(.quota, request.encoded())
        } catch .refused(EtcdError.leaseNotFound.status) {
            return nil
        }
    }
}
