// QuotaClient.swift: calls the Quota RPC, which older members and etcd lack.
// Belongs here: the call. Never here: what is requested (QuotaCommands.swift).

internal import Etcd
internal import Offline

struct QuotaClient {
    private let client: ClusterClient

    init(_ flags: CommandFlags) throws(CommandError) {
        client = ClusterClient(try EndpointFlags(flags))
    }

    func call(_ request: QuotaRequest) throws(CommandError) -> QuotaResponse {
        try client.call(
            .quota, request,
            unsupported:
                "the leader or this endpoint runs a release without quotas by prefix, or is not Martlet: "
                + "upgrade all members first")
    }
}
