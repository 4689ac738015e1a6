// Configuration+Explain.swift: names the flags behind an unusable port or file in error messages.
// Belongs here: mapping values to flags. Never here: the error messages (Transport/API/TransportError.swift).

internal import Etcd
internal import Settings
package import Transport

extension Configuration {
    /// The error's message, followed by the flags that specified its file or address.
    package func explain(_ error: TransportError) -> String {
        let flags: [String] =
            switch error {
            case .bind(let address, _): flags(listeningAt: address)
            case .tlsFile(let path, _): flags(naming: [path])
            case .keyMismatch(let certificateFile, let keyFile):
                flags(naming: [certificateFile, keyFile])
            case .tlsSetting, .eventLoops: []
            }
        return flags.isEmpty ? "\(error)" : "\(error) (\(flags.joined(separator: ", ")))"
    }

    private func flags(listeningAt address: String) -> [String] {
        let listenFlags = [
            ("--listen-client-urls", listenClientURLs),
            ("--listen-client-http-urls", listenClientHTTPURLs),
            ("--listen-metrics-urls", listenMetricsURLs), ("--listen-peer-urls", listenPeerURLs),
        ]
        return listenFlags.filter { (_, urls) in
            urls.contains { address == ($0.scheme.isUnix ? $0.host : "\($0.host):\($0.port)") }
        }.map(\.0)
    }

    private func flags(naming paths: [String]) -> [String] {
        // Self-signed files are generated, not named by a flag, so point to the flag that generates them.
        if isSelfSigned, paths.contains(where: { [certFile, keyFile].contains($0) }) {
            return ["--auto-tls"]
        }
        if !peerTLS.verifiesServers,
            paths.contains(where: { [peerTLS.certFile, peerTLS.keyFile].contains($0) })
        {
            return ["--peer-auto-tls"]
        }
        let files = [
            ("--cert-file", certFile), ("--key-file", keyFile),
            ("--trusted-ca-file", trustedCAFile), ("--client-crl-file", clientCRLFile),
            ("--peer-cert-file", peerTLS.certFile), ("--peer-key-file", peerTLS.keyFile),
            ("--peer-client-cert-file", peerTLS.clientCertFile),
            ("--peer-client-key-file", peerTLS.clientKeyFile),
            ("--peer-trusted-ca-file", peerTLS.trustedCAFile), ("--peer-crl-file", peerTLS.crlFile),
        ]
        return files.filter { paths.contains($0.1) }.map(\.0)
    }
}
