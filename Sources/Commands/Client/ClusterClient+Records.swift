// ClusterClient+Records.swift: calls the RPCs that read or change Martlet's own replicated records.
// Belongs here: the errors that they share. Never here: the requests (each feature's client).

internal import Calls
internal import Etcd
internal import Offline
internal import Transport

extension ClusterClient {
    /// Makes a call that etcd and older releases lack.
    ///
    /// - Parameters:
    ///   - unsupported: the error if the leader does not know the method, or no endpoint does.
    ///   - explain: a better message for an error, if there is one.
    func call<Response: WireDecodable>(
        _ method: Method, _ request: some WireMessage, unsupported: String,
        explain: (ClientError) -> String? = { _ in nil }
    ) throws(CommandError) -> Response {
        guard let response: Response = try callIfImplemented(method, request, explain: explain)
        else {
            let hint =
                "if ETCDCTL_ENDPOINTS names an etcd, unset that and etcd's other variables. Otherwise, "
            throw .refused((endpoints.isFromVariable ? hint : "") + unsupported)
        }
        return response
    }

    func callIfImplemented<Response: WireDecodable>(
        _ method: Method, _ request: some WireMessage,
        explain: (ClientError) -> String? = { _ in nil }
    ) throws(CommandError) -> Response? {
        do throws(ClientError) {
            return try attemptIfImplemented(method, request.encoded())
        } catch .refused(EtcdError.permissionDenied.status) {
            throw .refused("etcdserver: permission denied: the role root is needed")
        } catch {
            throw explain(error).map { .refused($0) } ?? EndpointFlags.commandError(error)
        }
    }
}
