// OwnCertificates.swift: self-signed certificates for --auto-tls and --peer-auto-tls, and expiry warnings.
// Belongs here: which certificates are needed, their hosts and paths. Never here: generating or parsing them
// (Transport). Source: etcd: DATA-DIR/fixtures/client and DATA-DIR/fixtures/peer.

internal import Diagnostics
internal import Etcd
internal import Host
internal import Logging
internal import Member
internal import Settings
internal import Storage
internal import Transport

extension Configuration {
    /// Warns about the configured certificates, then creates any requested self-signed ones and sets their paths.
    mutating func makeCertificates(
        in directory: DataDirectory, logger: Logger
    ) throws(NodeError) {
        warnOfExpiry(logger)
        if autoTLS, certFile.isEmpty {
            let urls = listenClientURLs + listenClientHTTPURLs + advertiseClientURLs
            let certificate = try makeSelfSigned("client", for: urls, in: directory, logger)
            certFile = certificate.certificateFile
            keyFile = certificate.keyFile
            isSelfSigned = true
        }
        if peerTLS.autoTLS, peerTLS.certFile.isEmpty {
            let urls = listenPeerURLs + initialAdvertisePeerURLs
            let certificate = try makeSelfSigned("peer", for: urls, in: directory, logger)
            peerTLS.certFile = certificate.certificateFile
            peerTLS.keyFile = certificate.keyFile
            peerTLS.verifiesServers = false
        }
    }

    /// Warns about expiring or mismatched certificates, since clients would only report a failed handshake.
    private func warnOfExpiry(_ logger: Logger) {
        var files: [String] = []
        for file in [certFile, peerTLS.certFile, peerTLS.outgoingCertFile, standby.certFile]
        where !file.isEmpty && !files.contains(file) {
            files.append(file)
        }
        for text in files.compactMap({ CertificateExpiry.warning(file: $0) }) {
            logger.warning("\(text)")
        }
        for text in certificateReports().compactMap(\.hostMismatchText) {
            logger.warning("others will reject this member: \(text)")
        }
    }

    private func makeSelfSigned(
        _ kind: String, for urls: [EndpointURL], in directory: DataDirectory, _ logger: Logger
    ) throws(NodeError) -> SelfSignedCertificate {
        var hosts = ["localhost", "127.0.0.1"]
        for url in urls where !url.scheme.isUnix && !hosts.contains(url.host) {
            // Strip the IPv6 zone, which a certificate cannot contain.
            hosts.append(String(url.host.prefix { $0 != "%" }))
        }
        do throws(TransportError) {
            let certificate = try SelfSignedCertificate(
                in: try directory.makeFixtures(kind), hosts: hosts,
                days: selfSignedCertValidityYears * 365)
            logger.info(
                certificate.isNew
                    ? "made a self-signed certificate" : "found a self-signed certificate",
                metadata: ["for": "\(kind)", "file": "\(certificate.certificateFile)"])
            return certificate
        } catch {
            throw .transport(explain(error))
        }
    }
}

extension DataDirectory {
    /// Returns the directory for the "client" or "peer" certificate, creating it if needed.
    fileprivate func makeFixtures(_ kind: String) throws(TransportError) -> String {
        let path = "\(root)/fixtures/\(kind)"
        do {
            try disk.createDirectory("\(root)/fixtures")
            try disk.createDirectory(path)
        } catch {
            throw .tlsFile(path: path, reason: "\(error)")
        }
        return path
    }
}
