// ClusterCA.swift: the CA of a cluster, which issues the certificates of its members and clients.
// Belongs here: validity periods, and renewing the CA itself. Never here: folders (ClusterFolder.swift).

internal import Machine
internal import Offline
internal import Transport

/// A CA with its key.
struct ClusterCA {
    private(set) var certificate: Certificate
    let key: PrivateKey

    /// How long the CA outlasts the certificates that it issues, at first.
    private static let extraValidityDays = 2920
    /// Certificates begin this long before they are issued, for hosts whose clocks lag.
    private static let backdatedSeconds = 30 * 86_400

    /// Creates a CA for certificates of so many days.
    init(days: Int) throws(CommandError) {
        let key = try withCertificateErrors { () throws(TransportError) in try PrivateKey() }
        // OpenSSL may try the wrong one of two CAs with the same subject.
        let name = "martlet-ca-\(String(UInt32.random(in: 1 << 28 ... .max), radix: 16))"
        (self.key, certificate) = (key, try Self.selfSigned(name, key, days: days))
    }

    /// Reads a CA, whether or not it has expired.
    init(certificateFile: String, keyFile: String) throws(CommandError) {
        let key = try withCertificateErrors { () throws(TransportError) in try PrivateKey(in: keyFile) }
        let all = try withCertificateErrors { () throws(TransportError) in
            try Certificate.all(in: certificateFile)
        }
        guard let own = all.first(where: { $0.belongs(to: key) }) else {
            throw .refused("\(keyFile) is not the key of \(certificateFile): nothing was changed")
        }
        (self.key, certificate) = (key, own)
    }

    /// The text of a ca.pem: this CA, and the others that some files trust, as they do while a CA is rotated.
    func bundle(keepingOthersIn files: [String]) -> String {
        var texts = [certificate.pem]
        for other in files.flatMap(readableCertificates) where !other.belongs(to: key) {
            if !texts.contains(other.pem) { texts.append(other.pem) }
        }
        return texts.joined()
    }

    private static func selfSigned(_ name: String, _ key: PrivateKey, days: Int)
        throws(CommandError) -> Certificate
    {
        let request = CertificateRequest(
            commonName: name, purpose: .ca, days: days + extraValidityDays,
            backdatedSeconds: backdatedSeconds)
        return try withCertificateErrors { () throws(TransportError) in try request.issue(for: key) }
    }

    /// Whether it is valid now and for so many more days.
    func isValid(days: Int) -> Bool {
        let now = WallClock.secondsSince1970
        return certificate.notBefore <= now && certificate.notAfter >= now + Int64(days) * 86_400
    }

    /// Extends its validity; name and key stay, so the certificates that it has issued remain valid.
    mutating func renew(days: Int) throws(CommandError) {
        certificate = try Self.selfSigned(certificate.commonName, key, days: days)
    }

    func issue(
        _ name: String, _ purpose: CertificateRequest.Purpose, for subject: PrivateKey, days: Int
    ) throws(CommandError) -> Certificate {
        let request = CertificateRequest(
            commonName: name, purpose: purpose, days: days, backdatedSeconds: Self.backdatedSeconds)
        return try withCertificateErrors { () throws(TransportError) in
            try request.issue(for: subject, by: (certificate, key))
        }
    }
}

/// Runs a piece of Transport's certificate code for a command.
func withCertificateErrors<Result>(_ body: () throws(TransportError) -> Result) throws(CommandError) -> Result {
    do throws(TransportError) {
        return try body()
    } catch {
        throw .refused("\(error)")
    }
}

/// The certificates in a file; none if it is missing or corrupt.
func readableCertificates(in file: String) -> [Certificate] {
    do throws(TransportError) {
        return try Certificate.all(in: file)
    } catch {
        return []
    }
}
