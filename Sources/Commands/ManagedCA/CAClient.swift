// CAClient.swift: calls the RPC of a managed CA.
// Belongs here: retries, and errors for the operator. Never here: what is requested (the commands).

internal import Calls
internal import Etcd
internal import Offline
internal import Settings
internal import Transport

struct CAClient {
    private let client: ClusterClient

    /// How long a member may take to catch up with the record.
    private static let retrySeconds: UInt64 = 5

    init(_ endpoints: EndpointFlags) { client = ClusterClient(endpoints.addingGuessedURLs) }

    init(_ flags: CommandFlags) throws(CommandError) { self.init(try EndpointFlags(flags)) }

    /// Throws if the cluster refuses the request.
    func call(_ action: CARequest.Action, _ fill: (inout CARequest) -> Void = { _ in })
        throws(CommandError) -> CAResponse
    {
        var request = CARequest.with(fill)
        request.action = action
        var poll = Poll(seconds: Self.retrySeconds)
        while true {
            let response: CAResponse = try client.call(
                .ca, request,
                unsupported:
                    "a member runs a release without a managed CA: upgrade all members first",
                explain: Self.explain)
            guard !response.refusal.isEmpty else { return response }
            guard response.isTransient, poll.pause() else {
                throw .refused(RowText.line(response.refusal))
            }
        }
    }

    private static func explain(_ error: ClientError) -> String? {
        if error == .refused(EtcdError.administratorRequired.status) {
            return
                "this needs the administrator's certificate: run it as root on a member, without ETCDCTL_ variables"
        }
        guard error.fault == .untrustedCertificate else { return nil }
        return
            "\(error). If the cluster has a new CA, copy a folder that was renewed in time, or issue a new one"
    }
}

extension CommandFlags {
    /// A duration in whole seconds.
    func seconds(_ name: String, in bounds: ClosedRange<Int64>) throws(CommandError) -> Int64 {
        let seconds = try duration(name).components.seconds
        guard bounds.contains(seconds) else {
            throw .usage(
                "--\(name) must be between \(bounds.lowerBound)s and \(bounds.upperBound / 86_400)d"
            )
        }
        return seconds
    }
}
