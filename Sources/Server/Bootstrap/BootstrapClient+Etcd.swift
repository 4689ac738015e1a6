// BootstrapClient+Etcd.swift: whether etcd itself listens at a peer URL.
// Belongs here: the request and its time limit. Never here: what follows from it (InitialMemberCheck.swift).
// Source: etcd 3.4 and 3.5 serve /version on the peer port, with a member "etcdserver".

internal import Etcd
internal import Machine
internal import Synchronization
internal import Transport

extension BootstrapClient {
    private final class Finding: Sendable {
        let isEtcd = Atomic(false)
        let done = StopSignal()
    }

    /// The request blocks for seconds on a host that is down, which must not delay a bootstrap for as long.
    private static let probeNanoseconds: UInt64 = 1_000_000_000

    /// Whether etcd answers at a peer URL.
    func findsEtcd(at url: EndpointURL) -> Bool {
        let target = ClientTarget(
            host: url.host, port: url.port, tls: url.scheme.isSecure ? tls?.clientTLS : nil)
        let finding = Finding()
        _ = SystemThread {
            finding.isEtcd.store(Self.isEtcd(target), ordering: .releasing)
            finding.done.give()
        }
        _ = finding.done.pause(until: MonotonicClock.nanoseconds + Self.probeNanoseconds)
        return finding.isEtcd.load(ordering: .acquiring)
    }

    private static func isEtcd(_ target: ClientTarget) -> Bool {
        do {
            let answer = try HTTPClient.ask(target, "GET", "/version")
            return try JSONValue(answer.body)["etcdserver"] != nil
        } catch {
            return false
        }
    }
}
