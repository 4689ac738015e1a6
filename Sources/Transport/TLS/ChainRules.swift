// ChainRules.swift: where OpenSSL refuses a chain of certificates that Go takes, and so etcd.
// Belongs here: where a chain may end, who issued what, and what for. Never here: names of clients
// (CertificateRules.swift), revocation (RevocationLists.swift). Source: crypto/x509 of Go.

import COpenSSL

enum ChainRules {
    /// Authorities in a chain between the certificate and the one that is trusted.
    private static let intermediatesMax: Int32 = 10

    /// Has chains end at any certificate of a context's store, be it a root or not, and go by who signed what.
    ///
    /// A certificate that is no authority's is trusted by itself then, but nothing that it signed.
    static func apply(to context: OpaquePointer) {
        // Each link of a chain costs checks of signatures before it is known who signed it.
        SSL_CTX_set_verify_depth(context, intermediatesMax)
        // A common name is no host's, so the names that an authority may certify don't restrict it.
        X509_VERIFY_PARAM_set_hostflags(
            SSL_CTX_get0_param(context), OpenSSLConstants.neverCheckSubject)
        let store = SSL_CTX_get_cert_store(context)
        X509_STORE_set_flags(store, UInt(X509_V_FLAG_PARTIAL_CHAIN))
        // Asked about what the other side sent.
        X509_STORE_set_check_issued(store) { _, certificate, issuer in
            ChainRules.seemsIssued(certificate, by: issuer) ? 1 : 0
        }
        X509_STORE_set_get_issuer(store) { found, context, certificate in
            guard let issuer = ChainRules.issuer(of: certificate, context) else { return 0 }
            found?.pointee = issuer
            return 1
        }
    }

    /// The authority of the store that signed a certificate, for the caller to free; nil if none did.
    ///
    /// Of several with the same key it is a valid one, if there is one, and the one that the certificate names.
    private static func issuer(
        of certificate: OpaquePointer?, _ context: OpaquePointer?
    ) -> OpaquePointer? {
        // That a name is not in the store is no error of the handshake.
        ERR_set_mark()
        defer { ERR_pop_to_mark() }
        guard let named = X509_STORE_CTX_get1_certs(context, X509_get_issuer_name(certificate))
        else { return nil }
        defer { OPENSSL_sk_pop_free(named) { X509_free($0.map { OpaquePointer($0) }) } }
        let signers = CertificateStore.elements(of: named).filter {
            !isReplaced($0, context) && isIssued(certificate, by: $0)
        }
        let valid = signers.filter { isValidNow($0) }
        let issuer =
            valid.first { X509_check_issued($0, certificate) == X509_V_OK } ?? valid.first
            ?? signers.first
        if let issuer { X509_up_ref(issuer) }
        return issuer
    }

    /// Whether the issuer's key signed the certificate.
    ///
    /// OpenSSL goes by names, and by the key identifier and serial number that the certificate gives for its issuer.
    /// These may be missing, or of an earlier certificate of the same key.
    static func isIssued(_ certificate: OpaquePointer?, by issuer: OpaquePointer?) -> Bool {
        switch X509_check_issued(issuer, certificate) {
        case X509_V_OK, X509_V_ERR_AKID_SKID_MISMATCH, X509_V_ERR_AKID_ISSUER_SERIAL_MISMATCH: break
        default: return false
        }
        // A wrong signature is no error of the handshake.
        ERR_set_mark()
        defer { ERR_pop_to_mark() }
        return X509_verify(certificate, X509_get0_pubkey(issuer)) == 1
    }

    /// Whether an issuer that was sent has the name and the key identifier that the certificate asks for.
    ///
    /// Anybody could send hundreds of certificates whose signatures take seconds to check. Those of the chain are
    /// checked once it is complete.
    private static func seemsIssued(
        _ certificate: OpaquePointer?, by issuer: OpaquePointer?
    ) -> Bool {
        switch X509_check_issued(issuer, certificate) {
        case X509_V_OK: return true
        // OpenSSL has compared the key identifiers before, if both have one.
        case X509_V_ERR_AKID_ISSUER_SERIAL_MISMATCH:
            return X509_get0_authority_key_id(certificate) != nil
                && X509_get0_subject_key_id(issuer) != nil
        default: return false
        }
    }

    /// Whether an authority of a store has run out and the other side sent a valid one of its name.
    ///
    /// OpenSSL takes what is in the store first, and never tries what was sent.
    private static func isReplaced(_ ca: OpaquePointer?, _ context: OpaquePointer?) -> Bool {
        guard !isValidNow(ca) else { return false }
        let name = X509_get_subject_name(ca)
        return CertificateStore.elements(of: X509_STORE_CTX_get0_untrusted(context)).contains {
            X509_check_ca($0) != 0 && isValidNow($0)
                && X509_NAME_cmp(X509_get_subject_name($0), name) == 0
        }
    }

    private static func isValidNow(_ certificate: OpaquePointer?) -> Bool {
        let begin = X509_get0_notBefore(certificate)
        return X509_cmp_timeframe(nil, begin, X509_get0_notAfter(certificate)) == 0
    }

    /// What OpenSSL asks at each step when a client's certificate is verified.
    static let clientVerifyCallback: @convention(c) (Int32, OpaquePointer?) -> Int32 = { isGood, context in
        isGood != 0 || ChainRules.rebuildChain(context, X509_TRUST_SSL_CLIENT)
            || ChainRules.acceptByExtendedKeyUsage(context, XKU_SSL_CLIENT) ? 1 : 0
    }

    /// The same for a server's.
    static let serverVerifyCallback: @convention(c) (Int32, OpaquePointer?) -> Int32 = { isGood, context in
        isGood != 0 || ChainRules.rebuildChain(context, X509_TRUST_SSL_SERVER)
            || ChainRules.acceptByExtendedKeyUsage(context, XKU_SSL_SERVER) ? 1 : 0
    }

    /// Builds the chain again by signatures where OpenSSL's ends at no trusted CA; returns whether there is one.
    ///
    /// OpenSSL takes a certificate for self-signed if it has its issuer's subject and no authority key identifier tells
    /// the two apart, and of several issuers that were sent it tries only one. This only chooses the links. OpenSSL
    /// goes on to check the chain as any other: signatures, dates, CA flags, purposes, key sizes, names, revocation.
    private static func rebuildChain(_ context: OpaquePointer?, _ trust: Int32) -> Bool {
        let deadEnds = [
            X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN,
            X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
        ]
        guard deadEnds.contains(X509_STORE_CTX_get_error(context)),
            let chain = X509_STORE_CTX_get0_chain(context),
            let leaf = X509_STORE_CTX_get0_cert(context),
            let issuers = issuers(of: leaf, context), let trusted = issuers.last,
            X509_check_trust(trusted, trust, 0) != X509_TRUST_REJECTED
        else { return false }
        X509_STORE_CTX_set_current_cert(context, leaf)
        X509_STORE_CTX_set_error_depth(context, 0)
        while OPENSSL_sk_num(chain) > 1 { X509_free(OpaquePointer(OPENSSL_sk_pop(chain))) }
        guard issuers.allSatisfy({ X509_add_cert(chain, $0, X509_ADD_FLAG_UP_REF) == 1 }) else {
            return false
        }
        X509_STORE_CTX_set_error(context, X509_V_OK)
        return true
    }

    /// The shortest path from a certificate's issuer to a CA of the store; nil if there is none.
    ///
    /// The search goes down from the store, so it never computes with a key that no trusted CA has certified.
    private static func issuers(of leaf: OpaquePointer, _ context: OpaquePointer?)
        -> [OpaquePointer]?
    {
        let sent = CertificateStore.elements(of: X509_STORE_CTX_get0_untrusted(context))
            .filter { $0 != leaf && X509_check_ca($0) == 1 }.prefix(Int(intermediatesMax))
        var unreached = [leaf] + sent.filter(isValidNow) + sent.filter { !isValidNow($0) }
        var paths: [[OpaquePointer]] = []
        for certificate in unreached {
            guard let trusted = issuer(of: certificate, context) else { continue }
            // The store keeps its own reference.
            X509_free(trusted)
            paths.append([certificate, trusted])
        }
        while !paths.isEmpty {
            unreached.removeAll { certificate in paths.contains { $0[0] == certificate } }
            let path = paths.removeFirst()
            if path[0] == leaf { return Array(path.dropFirst()) }
            paths += unreached.filter { isIssued($0, by: path[0]) }.map { [$0] + path }
        }
        return nil
    }

    /// Takes back that a certificate is for another purpose, if its extended key usage has this one or any; returns
    /// whether it did.
    ///
    /// OpenSSL does not take any for this one, and wants a key usage too, which widely copied templates leave out.
    /// Whether an authority is one it checks apart from this.
    private static func acceptByExtendedKeyUsage(_ context: OpaquePointer?, _ usage: Int32) -> Bool {
        guard X509_STORE_CTX_get_error(context) == X509_V_ERR_INVALID_PURPOSE,
            let certificate = X509_STORE_CTX_get_current_cert(context),
            X509_get_extended_key_usage(certificate) & UInt32(usage | XKU_ANYEKU) != 0
        else { return false }
        X509_STORE_CTX_set_error(context, X509_V_OK)
        return true
    }
}
