// CertificateRequest.swift: issues certificates.
// Belongs here: their extensions, and signing. Never here: files, and which certificates a cluster needs.
// Source: RFC 5280.

import COpenSSL
import Glibc

/// The parameters of a certificate to be issued.
package struct CertificateRequest {
    package enum Purpose {
        /// Sign the certificates of members and clients.
        case ca
        /// Serve TLS under these host names, and connect to other members.
        case member(hosts: [String])
        /// Connect to members; the certificate names no host, so it matches no member's peer URL.
        case client
    }

    private let commonName: String
    private let purpose: Purpose
    /// In seconds since 1970.
    private let notBefore: Int64
    private let notAfter: Int64
    /// The text of a member's comment extension; empty for none.
    package var comment = ""

    /// - Parameters:
    ///   - commonName: empty to omit the name, so that the certificate authenticates no user.
    ///   - backdatedSeconds: how long before now the validity starts, to tolerate clock skew.
    package init(commonName: String, purpose: Purpose, days: Int, backdatedSeconds: Int) {
        let now = Int64(time(nil))
        self.init(
            commonName: commonName, purpose: purpose, notBefore: now - Int64(backdatedSeconds),
            notAfter: now + Int64(days) * 86_400)
    }

    package init(commonName: String, purpose: Purpose, notBefore: Int64, notAfter: Int64) {
        self.commonName = commonName
        self.purpose = purpose
        self.notBefore = notBefore
        self.notAfter = notAfter
    }

    /// Issues a certificate for `key`, signed by `ca`, or self-signed if `ca` is nil.
    package func issue(
        for key: PrivateKey, by ca: (certificate: Certificate, key: PrivateKey)? = nil
    ) throws(TransportError) -> Certificate {
        try issue(for: key.publicKey, issuer: ca?.certificate, signedWith: ca?.key ?? key)
    }

    /// - Parameter ca: the certificate of `signer`; nil if that is the subject's own key.
    package func issue(for key: PublicKey, issuer ca: Certificate?, signedWith signer: PrivateKey)
        throws(TransportError) -> Certificate
    {
        ERR_clear_error()
        guard let created = X509_new() else { throw .tlsSetting("out of memory") }
        let certificate = Certificate(owning: created)
        let issuer = ca?.handle ?? created
        let subject = X509_get_subject_name(created)
        let names = [("O", "martlet"), ("CN", commonName)].filter { !$0.1.isEmpty }
        let succeeded =
            X509_set_version(created, 2) == 1
            && ASN1_INTEGER_set_uint64(X509_get_serialNumber(created), .random(in: 1..<1 << 63))
                == 1
            && ASN1_TIME_set(X509_getm_notBefore(created), time_t(notBefore)) != nil
            && ASN1_TIME_set(X509_getm_notAfter(created), time_t(notAfter)) != nil
            && X509_set_pubkey(created, key.handle) == 1
            && names.allSatisfy {
                X509_NAME_add_entry_by_txt(subject, $0.0, MBSTRING_UTF8, $0.1, -1, -1, 0) == 1
            }
            && X509_set_issuer_name(created, X509_get_subject_name(issuer)) == 1
            && extensions.allSatisfy { Self.add($0.0, $0.1, to: created, issuer: issuer) }
            && X509_sign(created, signer.handle, EVP_sha256()) > 0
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
            ] + (comment.isEmpty ? [] : [(NID_netscape_comment, comment)])
        }
    }

    private static func add(
        _ kind: Int32, _ value: String, to certificate: OpaquePointer, issuer: OpaquePointer
    ) -> Bool {
        // A self-signed certificate needs no authority key identifier.
        if kind == NID_authority_key_identifier, issuer == certificate { return true }
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, issuer, certificate, nil, nil, 0)
        guard let created = X509V3_EXT_conf_nid(nil, &context, kind, value) else { return false }
        defer { X509_EXTENSION_free(created) }
        return X509_add_ext(certificate, created, -1) == 1
    }
}
