// OwnCertificates.swift: the certificates of --auto-tls and --peer-auto-tls, and those given that run out.
// Belongs here: which are needed, for which names, and where they lie. Never here: making one, reading one
// (Transport). Source: etcd: DATA-DIR/fixtures/client and DATA-DIR/fixtures/peer.

internal import Etcd
internal import Logging
internal import Member
internal import Settings
internal import Storage
internal import Transport

extension Configuration {
    /// Makes the certificates that were asked for and not given, and fills in their files; of those given it tells
    /// which run out.
    mutating func makeCertificates(
        in directory: DataDirectory, logger: Logger
    ) throws(NodeError) {
        warnOfExpiry(logger)
        if autoTLS, certFile.isEmpty {
            let urls = listenClientURLs + listenClientHTTPURLs + advertiseClientURLs
            let certificate = try makeSelfSigned("client", for: urls, in: directory, logger)
            (certFile, keyFile) = (certificate.certificateFile, certificate.keyFile)
            isSelfSigned = true
        }
        if peerTLS.autoTLS, peerTLS.certFile.isEmpty {
            let urls = listenPeerURLs + initialAdvertisePeerURLs
            let certificate = try makeSelfSigned("peer", for: urls, in: directory, logger)
            (peerTLS.certFile, peerTLS.keyFile) = (certificate.certificateFile, certificate.keyFile)
            peerTLS.verifiesServers = false
        }
    }

    /// Warns of certificates given that others refuse, or soon will: a client only says that its handshake failed.
    private func warnOfExpiry(_ logger: Logger) {
        var files: [String] = []
        for file in [certFile, peerTLS.certFile, peerTLS.outgoingCertFile]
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
            // A zone has no place in a certificate.
            hosts.append(String(url.host.prefix { $0 != "%" }))
        }
        do throws(TransportError) {
            let certificate = try SelfSignedCertificate(
                in: try directory.makeFixtures(kind), hosts: hosts,
                days: selfSignedCertValidityYears * 365)
            logger.info(
                certificate.isNew ? "made a self-signed certificate" : "found a self-signed certificate",
                metadata: ["for": "\(kind)", "file": "\(certificate.certificateFile)"])
            return certificate
        } catch {
            throw .transport(explain(error))
        }
    }
}

extension DataDirectory {
    /// The directory of the certificates of a kind, made if need be.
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
