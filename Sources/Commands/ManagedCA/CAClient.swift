// CAClient.swift: calls the RPC of a managed CA.
// Belongs here: retries, and errors for the operator. Never here: what is requested (the commands).

internal import Calls
internal import Etcd
internal import Glibc
internal import Machine
internal import Offline
internal import Settings
internal import Transport

struct CAClient {
    private let client: ClusterClient

    /// How long a member may take to catch up with the record.
    private static let retryNanoseconds: UInt64 = 5_000_000_000

    init(_ endpoints: EndpointFlags) { client = ClusterClient(endpoints.addingGuessedURLs) }

    init(_ flags: CommandFlags) throws(CommandError) { self.init(try EndpointFlags(flags)) }

    /// Throws if the cluster refuses the request.
    func call(_ action: CARequest.Action, _ fill: (inout CARequest) -> Void = { _ in })
        throws(CommandError) -> CAResponse
    {
        var request = CARequest.with(fill)
        request.action = action
        let deadline = MonotonicClock.nanoseconds + Self.retryNanoseconds
        while true {
            let response = try attempt(request)
            guard !response.refusal.isEmpty else { return response }
            guard response.isTransient, MonotonicClock.nanoseconds < deadline else {
                throw .refused(RowText.line(response.refusal))
            }
            usleep(200_000)
        }
    }

    private func attempt(_ request: CARequest) throws(CommandError) -> CAResponse {
        do throws(ClientError) {
            if let response: CAResponse = try client.attemptIfImplemented(.ca, request.encoded()) {
                return response
            }
        } catch .refused(EtcdError.administratorRequired.status) {
            throw .refused(
                "this needs the administrator's certificate: run it as root on a member, without ETCDCTL_ variables"
            )
        } catch {
            guard error.fault != .untrustedCertificate else {
                throw .refused(
                    "\(error). If the cluster has a new CA, copy a folder that was renewed in time, or issue a new one"
                )
            }
            // An older leader takes the request for the revocation of a lease.
            guard error == .refused(EtcdError.leaseNotFound.status) else {
                throw EndpointFlags.commandError(error)
            }
        }
        throw .refused("a member runs a release without a managed CA: upgrade all members first")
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
