// BootstrapClient+Failures.swift: diagnoses a failed handshake with a peer.
// Belongs here: reconnecting without verification to see the certificate. Never here: sending data to such a peer.

internal import Calls
package import Etcd
internal import Machine
internal import Transport

extension BootstrapClient {
    private static let inspectionNanoseconds: UInt64 = 500_000_000

    /// Describes a failed request, with the URL and the likely cause.
    package func explain(_ error: any Error, at url: EndpointURL, address: String?) -> String {
        guard let error = error as? PeerError else { return "\(url): \(error)" }
        switch error {
        case .handshake(_, let reason, let fault), .untrusted(_, let reason, let fault):
            guard !fault.isTimeout else { return "\(error)" }
            return cause(of: fault, reason, at: url, address: address) ?? "\(error)"
        default: return "\(error)"
        }
    }

    private func cause(
        of fault: ConnectionFault, _ reason: String, at url: EndpointURL, address: String?
    ) -> String? {
        let target = ClientTarget(host: address ?? url.host, port: url.port, tls: tls?.clientTLS)
        let deadline = MonotonicClock.nanoseconds + Self.inspectionNanoseconds
        let results = Parallel.map([target], until: deadline) {
            $0.servedCertificate(speaking: "\(PeerWire.applicationProtocol)")
        }
        guard case .some(let served) = results[0] else { return nil }
        guard let served else {
            let isPlain = url.scheme.isSecure && !fault.isCertificate
            return isPlain ? "\(url) does not speak TLS, or is not ready (\(reason))" : nil
        }
        guard url.scheme.isSecure else {
            return "\(url) speaks TLS: use https, with a peer certificate, key and trusted CA file"
        }
        guard fault == .certificateHost, !served.isFor(url.host) else { return nil }
        let hosts = served.hosts.isEmpty ? "no host" : served.hosts.joined(separator: ", ")
        return "\(url): its certificate is for \(hosts), not for \(url.host)"
    }
}
