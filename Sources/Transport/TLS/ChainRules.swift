// ChainRules.swift: makes OpenSSL accept the certificate chains that Go, and therefore etcd, accepts.
// Belongs here: trust anchors, issuer selection, key usage. Never here: client names (CertificateRules.swift),
// revocation (RevocationLists.swift). Source: crypto/x509 of Go.

import COpenSSL

enum ChainRules {
    /// The maximum number of intermediate CAs between a leaf certificate and its trust anchor.
    private static let intermediatesMax: Int32 = 10

    /// Makes every certificate in the context's store a trust anchor, root or not, and selects issuers by signature.
    ///
    /// A non-CA certificate in the store is then trusted itself, but certificates that it signed are not.
    static func apply(to context: OpaquePointer) {
        // Limit the depth, because each link costs signature checks before the chain is known to be trusted.
        SSL_CTX_set_verify_depth(context, intermediatesMax)
        // The common name is not treated as a host name, so a CA's name constraints do not apply to it.
        X509_VERIFY_PARAM_set_hostflags(
            SSL_CTX_get0_param(context), OpenSSLConstants.neverCheckSubject)
        let store = SSL_CTX_get_cert_store(context)
        X509_STORE_set_flags(store, UInt(X509_V_FLAG_PARTIAL_CHAIN))
        // OpenSSL uses this callback for the untrusted certificates that the remote side sent.
        X509_STORE_set_check_issued(store) { _, certificate, issuer in
            ChainRules.seemsIssued(certificate, by: issuer) ? 1 : 0
        }
        X509_STORE_set_get_issuer(store) { found, context, certificate in
            guard let issuer = ChainRules.issuer(of: certificate, context) else { return 0 }
            found?.pointee = issuer
            return 1
        }
    }

    /// The CA in the store that signed a certificate, for the caller to free; nil if there is none.
    ///
    /// Among CAs with the same key, this prefers a currently valid one, and then the one that the certificate names.
    private static func issuer(
        of certificate: OpaquePointer?, _ context: OpaquePointer?
    ) -> OpaquePointer? {
        // Discard lookup errors: a name that is missing from the store must not fail the handshake.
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
    /// OpenSSL also compares the certificate's authority key identifier and issuer serial number. Mismatches are
    /// ignored here, because those fields may refer to an earlier certificate with the same key.
    static func isIssued(_ certificate: OpaquePointer?, by issuer: OpaquePointer?) -> Bool {
        switch X509_check_issued(issuer, certificate) {
        case X509_V_OK, X509_V_ERR_AKID_SKID_MISMATCH, X509_V_ERR_AKID_ISSUER_SERIAL_MISMATCH: break
        default: return false
        }
        // Discard verification errors: a candidate with the wrong key must not fail the handshake.
        ERR_set_mark()
        defer { ERR_pop_to_mark() }
        return X509_verify(certificate, X509_get0_pubkey(issuer)) == 1
    }

    /// Whether a candidate issuer from the remote side has the name and key identifier that the certificate specifies.
    ///
    /// Signatures are checked only once the chain is complete, because an attacker could send hundreds of certificates
    /// that take seconds to verify.
    private static func seemsIssued(
        _ certificate: OpaquePointer?, by issuer: OpaquePointer?
    ) -> Bool {
        switch X509_check_issued(issuer, certificate) {
        case X509_V_OK: return true
        // This error means that the key identifiers already matched, provided that both certificates have one.
        case X509_V_ERR_AKID_ISSUER_SERIAL_MISMATCH:
            return X509_get0_authority_key_id(certificate) != nil
                && X509_get0_subject_key_id(issuer) != nil
        default: return false
        }
    }

    /// Whether a CA in the store is outside its validity period and the remote side sent a valid CA of the same name.
    ///
    /// OpenSSL prefers the CA in the store, and would never try the replacement.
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

    static let clientVerifyCallback: @convention(c) (Int32, OpaquePointer?) -> Int32 = {
        isGood, context in
        guard TLSHandler.examine(context, isGood: isGood != 0) else { return 0 }
        return isGood != 0 || ChainRules.rebuildChain(context, X509_TRUST_SSL_CLIENT)
            || ChainRules.acceptByExtendedKeyUsage(context, XKU_SSL_CLIENT) ? 1 : 0
    }

    static let serverVerifyCallback: @convention(c) (Int32, OpaquePointer?) -> Int32 = {
        isGood, context in
        isGood != 0 || ChainRules.rebuildChain(context, X509_TRUST_SSL_SERVER)
            || ChainRules.acceptByExtendedKeyUsage(context, XKU_SSL_SERVER)
            || ChainRules.acceptByHostName(context) ? 1 : 0
    }

    /// Overrides a host name mismatch if Go would match the name; returns whether it did.
    private static func acceptByHostName(_ context: OpaquePointer?) -> Bool {
        guard X509_STORE_CTX_get_error(context) == X509_V_ERR_HOSTNAME_MISMATCH,
            let host = X509_VERIFY_PARAM_get0_host(X509_STORE_CTX_get0_param(context), 0),
            let leaf = X509_STORE_CTX_get0_cert(context),
            CertificateRules.matches(String(cString: host), leaf)
        else { return false }
        X509_STORE_CTX_set_error(context, X509_V_OK)
        return true
    }

    /// Rebuilds the chain by signatures if OpenSSL's chain reaches no trusted CA; returns whether that succeeded.
    ///
    /// OpenSSL can miss a valid chain in two ways: it takes a certificate for self-signed if its subject equals its
    /// issuer's and it has no authority key identifier, and it tries only one of several issuers that were sent. This
    /// function only chooses the links; OpenSSL still checks the chain as usual: signatures, dates, CA flags, purposes,
    /// key sizes, names, revocation.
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

    /// Overrides an invalid-purpose error if the extended key usage is absent or has `usage` or "any".
    ///
    /// Returns whether it did. Unlike Go, OpenSSL rejects anyExtendedKeyUsage and also requires matching key usage
    /// bits, which widely copied templates omit. OpenSSL checks the CA flag separately, so that check is unaffected.
    private static func acceptByExtendedKeyUsage(_ context: OpaquePointer?, _ usage: Int32) -> Bool
    {
        guard X509_STORE_CTX_get_error(context) == X509_V_ERR_INVALID_PURPOSE,
            let certificate = X509_STORE_CTX_get_current_cert(context),
            X509_get_extended_key_usage(certificate) & UInt32(usage | XKU_ANYEKU) != 0
        else { return false }
        X509_STORE_CTX_set_error(context, X509_V_OK)
        return true
    }
}
