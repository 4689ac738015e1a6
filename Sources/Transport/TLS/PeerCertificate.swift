// PeerCertificate.swift: the certificate that a member presented when it connected.
// Belongs here: matching it against a host. Never here: verification (already done by OpenSSL), membership.

import COpenSSL

/// A verified certificate of another member.
public final class PeerCertificate: Sendable {
    // OpenSSL counts references to certificates atomically; nothing here changes one.
    nonisolated(unsafe) private let certificate: OpaquePointer

    /// Retains the remote side's certificate; nil if it presented none.
    init?(of ssl: OpaquePointer) {
        guard let certificate = SSL_get1_peer_certificate(ssl) else { return nil }
        self.certificate = certificate
    }

    deinit { X509_free(certificate) }

    /// See `PublicKey.pin`.
    package var pin: String { PublicKey.pin(of: X509_get0_pubkey(certificate)) }

    /// Whether the certificate is valid for this host name or IP address.
    public func isFor(_ host: String) -> Bool { CertificateRules.matches(host, certificate) }
}
