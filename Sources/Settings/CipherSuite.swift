// CipherSuite.swift: the names that --cipher-suites accepts, and their OpenSSL equivalents.
// Belongs here: the table. Never here: TLS itself (Transport).
// Source: the IANA TLS cipher suite registry, limited to the suites that etcd 3.5 accepts.

/// A suite of TLS 1.2 or 1.3 that both etcd and OpenSSL know.
package struct CipherSuite: Hashable, Sendable {
    /// The IANA name, which etcd's flag uses.
    let name: String
    /// The name for OpenSSL's cipher list, or for its list of TLS 1.3 suites.
    package let openSSLName: String
    let isTLS13: Bool

    static let all: [CipherSuite] = [
        CipherSuite("TLS_AES_128_GCM_SHA256", openSSLName: "TLS_AES_128_GCM_SHA256", isTLS13: true),
        CipherSuite("TLS_AES_256_GCM_SHA384", openSSLName: "TLS_AES_256_GCM_SHA384", isTLS13: true),
        CipherSuite(
            "TLS_CHACHA20_POLY1305_SHA256", openSSLName: "TLS_CHACHA20_POLY1305_SHA256",
            isTLS13: true),
        CipherSuite("TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", openSSLName: "ECDHE-ECDSA-AES128-SHA"),
        CipherSuite("TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", openSSLName: "ECDHE-ECDSA-AES256-SHA"),
        CipherSuite("TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", openSSLName: "ECDHE-RSA-AES128-SHA"),
        CipherSuite("TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA", openSSLName: "ECDHE-RSA-AES256-SHA"),
        CipherSuite(
            "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256", openSSLName: "ECDHE-ECDSA-AES128-SHA256"),
        CipherSuite(
            "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256", openSSLName: "ECDHE-RSA-AES128-SHA256"),
        CipherSuite(
            "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", openSSLName: "ECDHE-ECDSA-AES128-GCM-SHA256"),
        CipherSuite(
            "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", openSSLName: "ECDHE-ECDSA-AES256-GCM-SHA384"),
        CipherSuite(
            "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", openSSLName: "ECDHE-RSA-AES128-GCM-SHA256"),
        CipherSuite(
            "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", openSSLName: "ECDHE-RSA-AES256-GCM-SHA384"),
        CipherSuite(
            "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
            openSSLName: "ECDHE-ECDSA-CHACHA20-POLY1305"),
        CipherSuite(
            "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", openSSLName: "ECDHE-ECDSA-CHACHA20-POLY1305"),
        CipherSuite(
            "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
            openSSLName: "ECDHE-RSA-CHACHA20-POLY1305"),
        CipherSuite(
            "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", openSSLName: "ECDHE-RSA-CHACHA20-POLY1305"),
    ]

    /// Suites that etcd accepts but Martlet never uses: RC4, 3DES and static RSA key exchange.
    static let obsoleteNames: Set<String> = [
        "TLS_RSA_WITH_RC4_128_SHA", "TLS_RSA_WITH_3DES_EDE_CBC_SHA", "TLS_RSA_WITH_AES_128_CBC_SHA",
        "TLS_RSA_WITH_AES_256_CBC_SHA", "TLS_RSA_WITH_AES_128_CBC_SHA256",
        "TLS_RSA_WITH_AES_128_GCM_SHA256", "TLS_RSA_WITH_AES_256_GCM_SHA384",
        "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA", "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
        "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    ]

    private init(_ name: String, openSSLName: String, isTLS13: Bool = false) {
        self.name = name
        self.openSSLName = openSSLName
        self.isTLS13 = isTLS13
    }

    static func named(_ name: String) -> CipherSuite? { all.first { $0.name == name } }
}
