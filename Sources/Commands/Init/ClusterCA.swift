// ClusterCA.swift: the CA of a cluster, which issues the certificates of its members and clients.
// Belongs here: validity periods, and renewing the CA itself. Never here: folders (ClusterFolder.swift).

internal import Host
internal import Machine
internal import Offline
internal import Transport

struct ClusterCA {
    private(set) var certificate: Certificate
    let key: PrivateKey

    /// A new or renewed CA is valid this much longer than the certificates that it issues at that time.
    private static let extraValidityDays = 2920
    /// Certificates are backdated by this much, for hosts whose clocks lag.
    private static let backdatedSeconds = 30 * 86_400

    /// Creates a CA for certificates that are valid for `days`.
    init(days: Int) throws(CommandError) {
        let key = try refusingOnError { try PrivateKey() }
        // The name is random because OpenSSL may pick the wrong one of two CAs with the same subject.
        let name = "martlet-ca-\(String(UInt32.random(in: 1 << 28 ... .max), radix: 16))"
        self.key = key
        certificate = try Self.selfSigned(name, key, days: days)
    }

    /// Reads a CA, whether or not it has expired.
    init(certificateFile: String, keyFile: String) throws(CommandError) {
        let key = try refusingOnError { try PrivateKey(in: keyFile) }
        let all = try refusingOnError { try Certificate.all(in: certificateFile) }
        guard let own = all.first(where: { $0.belongs(to: key) }) else {
            throw .refused("\(keyFile) is not the key of \(certificateFile): nothing was changed")
        }
        self.key = key
        certificate = own
    }

    /// The contents of a ca.pem: this CA, plus any other CAs in `files`, which exist during a CA rotation.
    func bundle(keepingOthersIn files: [String], except retired: [String] = []) -> String {
        var texts = [certificate.pem]
        for other in files.flatMap(readableCertificates) where !other.belongs(to: key) {
            if !texts.contains(other.pem), !retired.contains(other.keyDigest) {
                texts.append(other.pem)
            }
        }
        return texts.joined()
    }

    private static func selfSigned(_ name: String, _ key: PrivateKey, days: Int)
        throws(CommandError) -> Certificate
    {
        let request = CertificateRequest(
            commonName: name, purpose: .ca, days: days + extraValidityDays,
            backdatedSeconds: backdatedSeconds)
        return try refusingOnError { try request.issue(for: key) }
    }

    /// Whether the CA is valid now and for at least `days` more days.
    func isValid(days: Int) -> Bool {
        let now = WallClock.secondsSince1970
        return certificate.notBefore <= now && certificate.notAfter >= now + Int64(days) * 86_400
    }

    /// Extends the CA's validity; its name and key are kept, so issued certificates remain valid.
    mutating func renew(days: Int) throws(CommandError) {
        certificate = try Self.selfSigned(certificate.commonName, key, days: days)
    }

    func issue(
        _ name: String, _ purpose: CertificateRequest.Purpose, for subject: PrivateKey, days: Int
    ) throws(CommandError) -> Certificate {
        let request = CertificateRequest(
            commonName: name, purpose: purpose, days: days, backdatedSeconds: Self.backdatedSeconds)
        return try refusingOnError { try request.issue(for: subject, by: (certificate, key)) }
    }
}
