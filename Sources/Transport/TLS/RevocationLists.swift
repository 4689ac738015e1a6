// RevocationLists.swift: certificate revocation lists: loading them, and what they decide.
// Belongs here: the lists in a store of certificates. Never here: when files are read again
// (TLSContextSource.swift). Source: RFC 5280; etcd's --client-crl-file and --peer-crl-file, which
// refuse what a list names and nothing else. So the check is our own: OpenSSL's refuses all
// certificates of an authority whose list has run out, is not valid yet, or is signed by somebody
// else. The operator is told of such lists, but they count.

import COpenSSL

enum RevocationLists {
    /// Reads the lists of a file, PEM or DER, into a store; false leaves the reason with OpenSSL.
    static func load(_ file: String, into store: OpaquePointer) -> Bool {
        guard let lookup = X509_STORE_add_lookup(store, X509_LOOKUP_file()) else { return false }
        if X509_load_crl_file(lookup, file, X509_FILETYPE_PEM) < 1 {
            // The reason that is told is the one for PEM, which nearly all files are.
            let isDER = X509_load_crl_file(lookup, file, X509_FILETYPE_ASN1) == 1
            guard isDER else { return false }
            ERR_clear_error()
        }
        X509_STORE_set_check_revocation(store, check)
        return true
    }

    /// What OpenSSL asks of each chain: 0 if a list names one of its certificates, or another one that was sent.
    private static let check: @convention(c) (OpaquePointer?) -> Int32 = { context in
        guard let store = X509_STORE_CTX_get0_store(context) else { return 0 }
        let chain = CertificateStore.elements(of: X509_STORE_CTX_get0_chain(context))
        guard !chain.isEmpty else { return 0 }
        X509_STORE_lock(store)
        defer { X509_STORE_unlock(store) }
        // An error left behind would end the handshake later.
        defer { ERR_clear_error() }
        let known = CertificateStore(store)
        let path = RevocationLists.extendToRoot(from: chain, known)
        let sent = CertificateStore.elements(of: X509_STORE_CTX_get0_untrusted(context))
        guard let index = (path + sent).firstIndex(where: { RevocationLists.isRevoked($0, known) })
        else { return 1 }
        X509_STORE_CTX_set_error_depth(context, Int32(min(index, chain.count - 1)))
        X509_STORE_CTX_set_error(context, X509_V_ERR_CERT_REVOKED)
        return 0
    }

    /// A chain with the authorities above its end: OpenSSL stops at the first that is trusted, whose issuer may be
    /// revoked.
    private static func extendToRoot(
        from chain: [OpaquePointer], _ known: CertificateStore
    ) -> [OpaquePointer] {
        var path = chain
        while let last = path.last,
            let issuer = known.certificates.first(where: {
                !path.contains($0) && ChainRules.isIssued(last, by: $0)
            })
        { path.append(issuer) }
        return path
    }

    /// Whether a list names the certificate, by its number and the name of its issuer: authorities of one name are one
    /// authority, whatever keys they have (RFC 5280).
    private static func isRevoked(_ certificate: OpaquePointer, _ known: CertificateStore) -> Bool {
        known.revocationLists.contains { X509_CRL_get0_by_cert($0, nil, certificate) == 1 }
    }

    /// What an operator should know of the lists in a store.
    static func warnings(
        in store: OpaquePointer, file: String, caFile: String
    ) -> [String] {
        let known = CertificateStore(store)
        return known.revocationLists.flatMap { list in
            let issuers = known.certificates.filter {
                X509_NAME_cmp(X509_get_subject_name($0), X509_CRL_get_issuer(list)) == 0
            }
            let faults = [issuerFault(of: list, issuers, caFile), timeFault(of: list)]
            return faults.compactMap { $0 }.map { "a revocation list in \(file) \($0)" }
        }
    }

    /// - Parameter issuers: the authorities that have the name of the list's issuer.
    private static func issuerFault(
        of list: OpaquePointer, _ issuers: [OpaquePointer], _ caFile: String
    ) -> String? {
        guard !issuers.isEmpty else {
            return "was issued by none of the CAs in \(caFile): it applies only to "
                + "certificates signed by a CA of that name"
        }
        defer { ERR_clear_error() }
        let signers = issuers.filter { X509_CRL_verify(list, X509_get0_pubkey($0)) == 1 }
        guard !signers.isEmpty else {
            return "was not signed by the CA in \(caFile) that it names: it may be "
                + "corrupt or forged, but its revocations are enforced"
        }
        guard signers.allSatisfy({ X509_get_key_usage($0) & UInt32(KU_CRL_SIGN) == 0 }) else {
            return nil
        }
        return "was signed by a CA whose key usage does not allow it: it is enforced "
            + "anyway"
    }

    private static func timeFault(of list: OpaquePointer) -> String? {
        if let last = X509_CRL_get0_lastUpdate(list), X509_cmp_current_time(last) > 0 {
            return "is not valid yet according to this host's clock: it is enforced anyway"
        }
        if let next = X509_CRL_get0_nextUpdate(list), X509_cmp_current_time(next) < 0 {
            return "has expired: its revocations are still enforced, but later ones are not "
                + "known"
        }
        return nil
    }
}
