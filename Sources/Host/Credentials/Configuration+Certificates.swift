// Configuration+Certificates.swift: the validity periods of a member's certificates, and whether they match its URLs.
// Belongs here: reading the configured files. Never here: loading them for TLS (Transport), self-signed ones
// (OwnCertificates.swift).

package import Diagnostics
package import Etcd
package import Settings
package import Transport

extension Configuration {
    /// All configured TLS files, for detecting changes to them.
    package var tlsFiles: [String] {
        [
            certFile, keyFile, trustedCAFile, clientCRLFile, peerTLS.certFile, peerTLS.keyFile,
            peerTLS.clientCertFile, peerTLS.clientKeyFile, peerTLS.trustedCAFile, peerTLS.crlFile,
            standby.certFile, standby.keyFile, standby.caFile,
        ].filter { !$0.isEmpty }
    }

    /// Describes the CAs and the certificates that clients and peers verify; unreadable files are skipped.
    package func certificateReports() -> [CertificateReport] {
        var uses: [(use: String, file: String, urls: [EndpointURL])] = []
        let listening = listenClientURLs + listenClientHTTPURLs + listenMetricsURLs
        if listening.contains(where: \.scheme.isSecure) {
            if !isSelfSigned { uses.append(("server", certFile, advertiseClientURLs)) }
            uses.append(("client-ca", trustedCAFile, []))
        }
        if listenPeerURLs.contains(where: \.scheme.isSecure), peerTLS.verifiesServers {
            uses += [
                ("peer", peerTLS.certFile, peerTLS.isShared ? [] : initialAdvertisePeerURLs),
                ("peer-client", peerTLS.clientCertFile, []), ("peer-ca", peerTLS.trustedCAFile, []),
            ]
        }
        if standby.usesTLS {
            uses += [("source-client", standby.certFile, []), ("source-ca", standby.caFile, [])]
        }
        return uses.filter { !$0.file.isEmpty }.compactMap { use, file, urls in
            do throws(TransportError) {
                let all = try Certificate.all(in: file)
                // During a rotation, a CA file may hold both the old and the new CA: report the one that expires last.
                let newest = use.hasSuffix("-ca") ? all.max { $0.notAfter < $1.notAfter } : nil
                return CertificateReport(newest ?? all[0], use: use, file: file, urls: urls)
            } catch {
                return nil
            }
        }
    }
}

extension CertificateReport {
    private static let hostsMax = 20

    /// - Parameter urls: the advertised URLs, whose hosts the certificate must cover.
    package init(_ certificate: Certificate, use: String, file: String, urls: [EndpointURL]) {
        let mismatched = urls.filter { $0.scheme == .https && !certificate.isFor($0.host) }
        self = .empty
        self.use = use
        self.file = file
        notBefore = certificate.notBefore
        notAfter = certificate.notAfter
        hosts = Array(certificate.hosts.prefix(Self.hostsMax))
        mismatchedURLs = mismatched.map(\.description)
    }
}
