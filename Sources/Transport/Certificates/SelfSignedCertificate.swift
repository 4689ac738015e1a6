// SelfSignedCertificate.swift: a member's self-generated key and certificate, which encrypt but do not authenticate.
// Belongs here: generating, storing and reusing them while valid. Never here: trust decisions.
// Source: etcd's --auto-tls and --peer-auto-tls, which also keep cert.pem and key.pem in fixtures/client or
// fixtures/peer under the data directory.

import COpenSSL
import Glibc

/// A certificate that is signed by its own key.
public struct SelfSignedCertificate: Sendable {
    /// The PEM file of the certificate.
    public let certificateFile: String
    /// The PEM file of its key, which only its owner may read.
    public let keyFile: String
    /// Whether the certificate was just generated because no valid one existed.
    public let isNew: Bool

    /// Reuses the valid certificate in `directory`, or generates one there.
    ///
    /// - Parameters:
    ///   - directory: an existing directory, which only its owner may read.
    ///   - hosts: names and IP addresses that the certificate is for.
    ///   - days: the validity period of a new certificate.
    public init(in directory: String, hosts: [String], days: Int) throws(TransportError) {
        certificateFile = "\(directory)/cert.pem"
        keyFile = "\(directory)/key.pem"
        isNew = !Self.isValid(certificateFile, with: keyFile)
        guard isNew else { return }
        let key = try PrivateKey()
        let request = CertificateRequest(
            commonName: "", purpose: .member(hosts: hosts), days: days,
            backdatedSeconds: Self.clockSkewSeconds)
        let certificate = try request.issue(for: key)
        // Write the key first, so that a crash cannot leave a certificate without its key.
        try Self.write(to: keyFile) {
            PEM_write_bio_PrivateKey($0, key.handle, nil, nil, 0, nil, nil)
        }
        try Self.write(to: certificateFile) { PEM_write_bio_X509($0, certificate.handle) }
    }

    /// How far clients' clocks may lag.
    private static let clockSkewSeconds = 300

    /// Whether the files hold an unexpired certificate and its matching key.
    private static func isValid(_ file: String, with keyFile: String) -> Bool {
        do throws(TransportError) {
            let certificate = try Certificate.first(in: file)
            guard certificate.notAfter > time(nil) else { return false }
            return certificate.belongs(to: try PrivateKey(in: keyFile))
        } catch {
            return false
        }
    }

    /// Writes a file atomically, through a temporary file and a rename.
    private static func write(
        to path: String, _ encode: (OpaquePointer) -> Int32
    ) throws(TransportError) {
        let scratch = "\(path).new"
        unlink(scratch)
        let descriptor = open(scratch, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw .tlsFile(path: scratch, reason: String(cString: strerror(errno)))
        }
        guard let bio = BIO_new_fd(descriptor, BIO_CLOSE) else {
            close(descriptor)
            throw .tlsFile(path: scratch, reason: OpenSSLErrors.take())
        }
        let isWritten = encode(bio) == 1 && fsync(descriptor) == 0
        let reason = isWritten ? "" : OpenSSLErrors.take()
        BIO_free(bio)
        guard isWritten, rename(scratch, path) == 0 else {
            throw .tlsFile(path: path, reason: reason.isEmpty ? "cannot be written" : reason)
        }
    }
}
