// CertificateRequest.swift: issues certificates.
// Belongs here: their extensions, and signing. Never here: files, and which certificates a cluster needs.
// Source: RFC 5280.

import COpenSSL

/// What a new certificate is to say.
package struct CertificateRequest {
    /// What its key may do.
    package enum Purpose {
        /// Sign the certificates of members and clients.
        case ca
        /// Serve at these hosts, and connect to others.
        case member(hosts: [String])
        /// Connect to members. It names no host, so it cannot pass for a member.
        case client
    }

    private let commonName: String
    private let purpose: Purpose
    private let days: Int
    private let backdatedSeconds: Int

    /// - Parameters:
    ///   - commonName: empty for none, so that the certificate is no user's.
    ///   - backdatedSeconds: how long before now it becomes valid, for clocks that lag.
    package init(commonName: String, purpose: Purpose, days: Int, backdatedSeconds: Int) {
        (self.commonName, self.purpose) = (commonName, purpose)
        (self.days, self.backdatedSeconds) = (days, backdatedSeconds)
    }

    /// The certificate of a key, signed by a CA or else by that key.
    package func issue(
        for key: PrivateKey, by ca: (certificate: Certificate, key: PrivateKey)? = nil
    ) throws(TransportError) -> Certificate {
        ERR_clear_error()
        guard let created = X509_new() else { throw .tlsSetting("out of memory") }
        let certificate = Certificate(owning: created)
        let issuer = ca?.certificate.handle ?? created
        let subject = X509_get_subject_name(created)
        let names = [("O", "martlet"), ("CN", commonName)].filter { !$0.1.isEmpty }
        let succeeded =
            X509_set_version(created, 2) == 1
            && ASN1_INTEGER_set_uint64(X509_get_serialNumber(created), .random(in: 1..<1 << 63)) == 1
            && X509_gmtime_adj(X509_getm_notBefore(created), -backdatedSeconds) != nil
            && X509_time_adj_ex(X509_getm_notAfter(created), Int32(clamping: days), 0, nil) != nil
            && X509_set_pubkey(created, key.handle) == 1
            && names.allSatisfy {
                X509_NAME_add_entry_by_txt(subject, $0.0, MBSTRING_UTF8, $0.1, -1, -1, 0) == 1
            }
            && X509_set_issuer_name(created, X509_get_subject_name(issuer)) == 1
            && extensions.allSatisfy { Self.add($0.0, $0.1, to: created, issuer: issuer) }
            && X509_sign(created, (ca?.key ?? key).handle, EVP_sha256()) > 0
        guard succeeded else {
            throw .tlsSetting("cannot issue a certificate: \(OpenSSLErrors.take())")
        }
        return certificate
    }

    private var extensions: [(Int32, String)] {
        let identifiers = [
            (NID_subject_key_identifier, "hash"), (NID_authority_key_identifier, "keyid"),
        ]
        let leaf = [
            (NID_basic_constraints, "critical,CA:FALSE"),
            (NID_key_usage, "critical,digitalSignature"),
        ]
        switch purpose {
        case .ca:
            return identifiers + [
                (NID_basic_constraints, "critical,CA:TRUE,pathlen:0"),
                (NID_key_usage, "critical,keyCertSign,cRLSign"),
            ]
        case .client: return identifiers + leaf + [(NID_ext_key_usage, "clientAuth")]
        case .member(let hosts):
            let names = hosts.map { host in
                let isAddress = host.contains(":") || host.allSatisfy { $0.isNumber || $0 == "." }
                return (isAddress ? "IP:" : "DNS:") + host
            }
            return identifiers + leaf + [
                (NID_ext_key_usage, "serverAuth,clientAuth"),
                (NID_subject_alt_name, names.joined(separator: ",")),
            ]
        }
    }

    private static func add(
        _ kind: Int32, _ value: String, to certificate: OpaquePointer, issuer: OpaquePointer
    ) -> Bool {
        // A self-signed certificate needs none.
        if kind == NID_authority_key_identifier, issuer == certificate { return true }
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, issuer, certificate, nil, nil, 0)
        guard let created = X509V3_EXT_conf_nid(nil, &context, kind, value) else { return false }
        defer { X509_EXTENSION_free(created) }
        return X509_add_ext(certificate, created, -1) == 1
    }
}
