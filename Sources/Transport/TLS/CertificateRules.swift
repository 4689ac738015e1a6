// CertificateRules.swift: restricts by name which CA-signed certificates may connect.
// Belongs here: names in a certificate. Never here: signatures, dates, revocation (OpenSSL, by
// TLSContext.swift). Source: crypto/x509 of Go; etcd's --client-cert-allowed-hostname and --peer-cert-allowed-*.

import COpenSSL

/// Allowlists of the names in a certificate.
struct CertificateRules: Sendable {
    /// The allowed common names; empty allows all.
    var commonNames: [String] = []
    /// The allowed host names and IP addresses, compared with the subject alternative names; empty allows all.
    var hostnames: [String] = []

    /// Returns the reason to reject the remote side's certificate; nil if it is acceptable.
    func fault(of ssl: OpaquePointer) -> String? {
        guard !commonNames.isEmpty || !hostnames.isEmpty else { return nil }
        guard let certificate = SSL_get0_peer_certificate(ssl) else { return "no certificate" }
        if !commonNames.isEmpty {
            let name = TLSHandler.commonName(of: ssl) ?? ""
            guard commonNames.contains(name) else {
                return "its certificate's common name \"\(name)\" is not allowed here"
            }
        }
        guard hostnames.isEmpty || hostnames.contains(where: { Self.matches($0, certificate) })
        else { return "its certificate is for none of the host names allowed here" }
        return nil
    }

    /// Whether the certificate is for `host`, as Go decides it; an IP address matches only IP addresses.
    static func matches(_ host: String, _ certificate: OpaquePointer) -> Bool {
        let result = X509_check_ip_asc(certificate, host, 0)  // negative for a host name
        guard result < 0 else { return result == 1 }
        return names(GEN_DNS, in: certificate).contains { matches(host, pattern: $0) }
    }

    /// Whether a DNS name of a certificate covers `host`; a wildcard or a trailing dot needs a valid host name.
    static func matches(_ host: String, pattern: String) -> Bool {
        guard (host + pattern).utf8.allSatisfy({ $0 < 0x80 }) else { return false }
        var given = host.lowercased().split(separator: ".", omittingEmptySubsequences: false)
        var wanted = pattern.lowercased().split(separator: ".", omittingEmptySubsequences: false)
        if given == wanted { return !host.isEmpty && host != "." }
        if given.last == "" { given.removeLast() }
        guard let first = given.first, given.allSatisfy({ !$0.isEmpty && $0.first != "-" }),
            host.allSatisfy({ $0.isLetter || $0.isNumber || "-_.".contains($0) })
        else { return false }
        if wanted.count > 1, wanted[0] == "*" { wanted[0] = first }
        return given == wanted
    }

    /// The subject alternative names of type `GEN_DNS` or `GEN_IPADD`; only the former are readable text.
    static func names(_ type: Int32, in certificate: OpaquePointer) -> [String] {
        let list = OpaquePointer(X509_get_ext_d2i(certificate, NID_subject_alt_name, nil, nil))
        defer { GENERAL_NAMES_free(list) }
        let all = CertificateStore.elements(of: list).map { UnsafePointer<GENERAL_NAME>($0) }
        return all.filter { $0.pointee.type == type }.map { $0.pointee.d.ia5 }.map { text in
            let start = ASN1_STRING_get0_data(text)
            let count = Int(ASN1_STRING_length(text))
            return String(decoding: UnsafeBufferPointer(start: start, count: count), as: UTF8.self)
        }
    }
}
