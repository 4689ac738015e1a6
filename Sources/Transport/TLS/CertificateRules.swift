// CertificateRules.swift: restricts by name which CA-signed certificates may connect.
// Belongs here: names in a certificate. Never here: signatures, dates, revocation (OpenSSL, by
// TLSContext.swift). Source: RFC 6125; etcd's --client-cert-allowed-hostname and --peer-cert-allowed-*.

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

    static func matches(_ host: String, _ certificate: OpaquePointer) -> Bool {
        let flags = OpenSSLConstants.noPartialWildcards | OpenSSLConstants.neverCheckSubject
        return X509_check_ip_asc(certificate, host, 0) == 1
            || names(of: host).contains {
                X509_check_host(certificate, $0, $0.utf8.count, flags, nil) == 1
            }
    }

    /// The names to pass to OpenSSL so that it matches `host` as Go does; the first is the host itself.
    ///
    /// A trailing dot is removed. For a host with two labels, such as `a.etcd`, the name `*.etcd` is added to be
    /// matched literally, because OpenSSL does not treat a pattern with only one dot as a wildcard.
    static func names(of host: String) -> [String] {
        let name = host.hasSuffix(".") && host != "." ? String(host.dropLast()) : host
        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        guard labels.count == 2, !labels[0].isEmpty, !labels[1].isEmpty else { return [name] }
        return [name, "*.\(labels[1])"]
    }
}
