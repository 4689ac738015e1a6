// RevocationLists.swift: loads and enforces certificate revocation lists (CRLs).
// Belongs here: the CRLs in a certificate store. Never here: when files are reloaded (TLSContextSource.swift).
// Source: RFC 5280; etcd's --client-crl-file and --peer-crl-file, which reject only the certificates that a CRL lists.
// OpenSSL's own check would reject all certificates of a CA whose CRL is expired, not yet valid or wrongly signed, so
// it is replaced here. Such CRLs cause a warning, but are enforced.

import COpenSSL

package enum RevocationLists {
    /// The serial numbers that the CRLs in a PEM or DER file list; etcd goes by these alone.
    package static func serials(in file: String) throws(TransportError) -> [String] {
        try withLists(in: file) { lists in
            lists.flatMap { CertificateStore.elements(of: X509_CRL_get_REVOKED($0)) }
                .map { OpenSSLText.serial(X509_REVOKED_get0_serialNumber($0)) }
        }
    }

    /// Those of the CAs that a CRL in the file names as its issuer; none if the file cannot be read.
    package static func issuers(in file: String, among candidates: [Certificate]) -> [Certificate] {
        do throws(TransportError) {
            return try withLists(in: file) { lists in
                candidates.filter { ca in
                    lists.contains {
                        X509_NAME_cmp(X509_get_subject_name(ca.handle), X509_CRL_get_issuer($0))
                            == 0
                    }
                }
            }
        } catch {
            return []
        }
    }

    private static func withLists<Result>(in file: String, _ body: ([OpaquePointer]) -> Result)
        throws(TransportError) -> Result
    {
        ERR_clear_error()
        guard let store = X509_STORE_new() else { throw .tlsSetting("out of memory") }
        defer { X509_STORE_free(store) }
        guard load(file, into: store) else {
            throw .tlsFile(path: file, reason: PEMFault.reason(of: file, wanted: .revocationList))
        }
        return body(CertificateStore(store).revocationLists)
    }

    /// Loads the CRLs of a PEM or DER file into a store; on false, the reason is in OpenSSL's error queue.
    static func load(_ file: String, into store: OpaquePointer) -> Bool {
        guard let lookup = X509_STORE_add_lookup(store, X509_LOOKUP_file()) else { return false }
        if X509_load_crl_file(lookup, file, X509_FILETYPE_PEM) < 1 {
            // If DER fails too, the PEM error is reported, since nearly all files are PEM.
            let isDER = X509_load_crl_file(lookup, file, X509_FILETYPE_ASN1) == 1
            guard isDER else { return false }
            ERR_clear_error()
        }
        X509_STORE_set_check_revocation(store, check)
        return true
    }

    /// OpenSSL's revocation callback: returns 0 if a CRL lists any certificate in the chain or sent with it.
    private static let check: @convention(c) (OpaquePointer?) -> Int32 = { context in
        guard let store = X509_STORE_CTX_get0_store(context) else { return 0 }
        let chain = CertificateStore.elements(of: X509_STORE_CTX_get0_chain(context))
        guard !chain.isEmpty else { return 0 }
        X509_STORE_lock(store)
        defer { X509_STORE_unlock(store) }
        // An error left in OpenSSL's queue would fail the handshake later.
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

    /// Extends a chain to its root, since OpenSSL stops at the first trusted CA, whose issuer may be revoked.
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

    /// Whether a CRL lists the certificate's serial number and issuer name; under RFC 5280, CAs with the same name are
    /// the same CA even if their keys differ.
    private static func isRevoked(_ certificate: OpaquePointer, _ known: CertificateStore) -> Bool {
        known.revocationLists.contains { X509_CRL_get0_by_cert($0, nil, certificate) == 1 }
    }

    /// Returns warnings about CRLs in the store that are expired, not yet valid or not properly signed.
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

    /// Describes a problem with a CRL's signature, if any; `issuers` are the CAs that have its issuer's name.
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
