// CertificateStore.swift: lists the contents of an OpenSSL X509_STORE.
// Belongs here: listing. Never here: verification (ChainRules.swift, RevocationLists.swift).

import COpenSSL

/// The certificates and revocation lists of a store, which still owns them.
struct CertificateStore {
    let certificates: [OpaquePointer]
    let revocationLists: [OpaquePointer]

    /// Lists a store, which must be locked or not shared, because OpenSSL sorts it during lookups.
    init(_ store: OpaquePointer) {
        let all = Self.elements(of: X509_STORE_get0_objects(store))
        certificates = all.compactMap { X509_OBJECT_get0_X509($0) }
        revocationLists = all.compactMap { X509_OBJECT_get0_X509_CRL($0) }
    }

    /// The elements of an OpenSSL stack; empty for nil.
    static func elements(of stack: OpaquePointer?) -> [OpaquePointer] {
        (0..<max(OPENSSL_sk_num(stack), 0)).compactMap {
            OPENSSL_sk_value(stack, $0).map { OpaquePointer($0) }
        }
    }
}
