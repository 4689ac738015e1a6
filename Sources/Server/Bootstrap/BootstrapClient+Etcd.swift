// BootstrapClient+Etcd.swift: whether etcd itself listens at a peer URL.
// Belongs here: the request and its time limit. Never here: acting on the result (InitialMemberCheck.swift).
// Source: etcd 3.4 and 3.5 serve /version on the peer port, with a JSON field "etcdserver".

internal import Etcd
internal import Host
internal import Machine
internal import Transport

extension BootstrapClient {
    /// The probe's time limit; without it, a host that is down would delay the bootstrap by several seconds.
    private static let probeNanoseconds: UInt64 = 1_000_000_000

    func findsEtcd(at url: EndpointURL) -> Bool {
        let target = ClientTarget(
            host: url.host, port: url.port, tls: url.scheme.isSecure ? tls?.clientTLS : nil)
        let deadline = MonotonicClock.nanoseconds + Self.probeNanoseconds
        return Parallel.map([target], until: deadline) { Self.isEtcd($0) }[0] ?? false
    }

    private static func isEtcd(_ target: ClientTarget) -> Bool {
        do {
            let response = try HTTPClient.request(target, "GET", "/version")
            return try JSONValue(response.body)["etcdserver"] != nil
        } catch {
            return false
        }
    }
}
