// FlagTable+Security.swift: the flags for TLS and authentication, and the unsafe flags.
// Belongs here: their table entries. A flag that restricts access is never ignored where etcd would enforce it, and
// fails startup if it cannot be enforced (Configuration+Checks.swift).

internal import Etcd

extension FlagTable {
    static let security: [Flag] = clientSecurity + peerSecurity

    private static let clientSecurity: [Flag] = [
        Flag(
            "cert-file", key: "client-transport-security.cert-file", default: "", group: .security,
            value: .text(\.certFile),
            help: "Server certificate for client connections (PEM, including its chain)."),
        Flag(
            "key-file", key: "client-transport-security.key-file", default: "", group: .security,
            value: .text(\.keyFile), help: "Private key for --cert-file."),
        Flag(
            "trusted-ca-file", key: "client-transport-security.trusted-ca-file", default: "",
            group: .security, value: .text(\.trustedCAFile),
            help:
                "CA for verifying client certificates. If set, clients must present a certificate (mTLS)."
        ),
        Flag(
            "client-cert-auth", key: "client-transport-security.client-cert-auth", default: "false",
            group: .security, value: .boolean(\.clientCertAuth),
            help: "Require clients to present a certificate (mTLS)."),
        Flag(
            "tls-min-version", default: "TLS1.2", group: .security,
            value: .tlsVersion(\.tlsMinVersion),
            help: "Minimum TLS version: TLS1.2 or TLS1.3."),
        Flag(
            "tls-max-version", default: "", group: .security, value: .tlsVersion(\.tlsMaxVersion),
            help: "Maximum TLS version. If empty, the newest supported version is allowed."),
        Flag(
            "cipher-suites", default: "", group: .security,
            value: .custom(FlagValue.listPlaceholder) { text, configuration throws(ValueError) in
                (configuration.cipherSuites, configuration.obsoleteCipherSuites) =
                    try CipherSuite.list(text)
            },
            help:
                "TLS 1.2 cipher suites, by IANA name. If empty, a secure default is used. Obsolete suites are ignored."
        ),
        Flag(
            "auto-tls", key: "client-transport-security.auto-tls", default: "false",
            group: .security,
            value: .boolean(\.autoTLS),
            help:
                "Generate a self-signed certificate for client connections if --cert-file is not set."
        ),
        Flag(
            "client-cert-allowed-hostname", key: "client-transport-security.allowed-hostname",
            default: "", group: .security, value: .words(\.clientAllowedHostnames),
            help: "Allowed host names. A client certificate must be valid for one of them."),
        Flag(
            "client-crl-file", key: nil, default: "", group: .security,
            value: .text(\.clientCRLFile),
            help: "Certificate revocation lists (PEM or DER) for client certificates."),
        Flag(
            "client-cert-file", key: "client-transport-security.client-cert-file", default: "",
            group: .security,
            support: .withoutEffect("the server never connects to itself as a client"),
            value: .anyText,
            help: "Certificate that the server presents when it acts as a client."),
        Flag(
            "client-key-file", key: "client-transport-security.client-key-file", default: "",
            group: .security,
            support: .withoutEffect("the server never connects to itself as a client"),
            value: .anyText,
            help: "Private key for --client-cert-file."),
        Flag(
            "self-signed-cert-validity", default: "1", group: .security,
            value: .limit(\.selfSignedCertValidityYears, in: 1...100, zeroMeans: 1),
            help:
                "Validity in years of the certificates that --auto-tls and --peer-auto-tls generate."
        ),
    ]

    /// Help text shared by two flags; ``PeerTLSSettings`` gives the same warning at startup.
    private static let impersonationWarning =
        """
        With this flag, any certificate from the peer CA can impersonate any member: use a dedicated peer \
        CA, --peer-cert-allowed-cn or --peer-cert-allowed-hostname.
        """

    private static let peerSecurity: [Flag] = [
        peer(
            "peer-cert-file", "cert-file", .text(\.peerTLS.certFile),
            "Certificate for peer connections (PEM, including its chain)."),
        peer(
            "peer-key-file", "key-file", .text(\.peerTLS.keyFile),
            "Private key for --peer-cert-file."),
        peer(
            "peer-trusted-ca-file", "trusted-ca-file", .text(\.peerTLS.trustedCAFile),
            "CA for verifying peer certificates. If set, peers must present a certificate (mTLS)."),
        peer(
            "peer-client-cert-file", "client-cert-file", .text(\.peerTLS.clientCertFile),
            "Certificate for outgoing peer connections, instead of --peer-cert-file. \(impersonationWarning)"
        ),
        peer(
            "peer-client-key-file", "client-key-file", .text(\.peerTLS.clientKeyFile),
            "Private key for --peer-client-cert-file."),
        peer(
            "peer-cert-allowed-cn", "allowed-cn", .words(\.peerTLS.allowedCommonNames),
            "Allowed common names (CN). A peer certificate must have one of them."),
        peer(
            "peer-cert-allowed-hostname", "allowed-hostname", .words(\.peerTLS.allowedHostnames),
            "Allowed host names. A peer certificate must be valid for one of them."),
        peer(
            "peer-client-cert-auth", "client-cert-auth", default: "false",
            .boolean(\.peerTLS.clientCertAuth), "Require peers to present a certificate (mTLS)."),
        Flag(
            "peer-skip-client-san-verification",
            key: "peer-transport-security.skip-client-san-verification", default: "false",
            group: .security, former: ["experimental-peer-skip-client-san-verification"],
            value: .boolean(\.peerTLS.skipsClientSANVerification),
            help:
                "Skip checking a peer's address against the SANs of its certificate. \(impersonationWarning)"
        ),
        Flag(
            "peer-crl-file", key: nil, default: "", group: .security,
            value: .text(\.peerTLS.crlFile),
            help:
                "Certificate revocation lists (PEM or DER) for incoming and outgoing peer connections."
        ),
        Flag(
            "peer-auto-tls", key: "peer-transport-security.auto-tls", default: "false",
            group: .security,
            value: .boolean(\.peerTLS.autoTLS),
            help:
                "Generate a self-signed certificate for peer connections. Peers are then not verified."
        ),
        Flag(
            "martlet-ca-dir", default: "", group: .security, value: .text(\.caDirectory),
            help: """
                Folder with the key of a managed CA, with which the member renews its certificates and admits hosts \
                that have a token. "martlet cluster create" and "martlet cluster join" set it.
                """),
    ]

    private static func peer(
        _ name: String, _ key: String, default defaultText: String = "", _ value: FlagValue,
        _ help: String
    ) -> Flag {
        Flag(
            name, key: "peer-transport-security.\(key)", default: defaultText, group: .security,
            value: value,
            help: help)
    }

    static let auth: [Flag] = [
        Flag(
            "auth-token", default: "simple", group: .auth,
            value: .custom("text") { text, configuration throws(ValueError) in
                configuration.authToken = try AuthTokenSetting(text)
            },
            help: """
                Type of authentication token: "simple" or \
                "jwt,sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=10m".
                """),
        Flag(
            "auth-token-ttl", default: "300", group: .auth,
            value: .limit(\.authTokenTTLSeconds, in: 1...Int(Int32.max), zeroMeans: 300),
            help: "Seconds after its last use at which a simple token expires."),
        Flag(
            "martlet-administrator", default: "", group: .auth, value: .words(\.administrators),
            help:
                "Common names (CN) of the client certificates that may change the cluster settings. With this, "
                + "members also store the cluster's recovery key and credentials."),
        Flag(
            "martlet-anonymous-status", default: "false", group: .auth,
            value: .boolean(\.allowsAnonymousStatus),
            help:
                "Allow Status and MemberList without a login, as etcd did up to 3.5.27. RabbitMQ and Patroni need this "
                + "if authentication is on."),
        Flag(
            "bcrypt-cost", default: "10", group: .auth,
            value: .custom("number") { text, configuration throws(ValueError) in
                let cost: Int = try FlagValue.requireInteger(text, in: 0...Int.max)
                let isInRange = (4...31).contains(cost)
                configuration.bcryptCost = isInRange ? cost : 10
                if !isInRange {
                    configuration.parserWarnings.append(
                        "using 10, because the cost must be between 4 and 31")
                }
            },
            help:
                "bcrypt cost for hashing passwords, from 4 to 31. Each increment doubles the time."),
    ]

    static let unsafe: [Flag] = [
        Flag(
            "unsafe-no-fsync", default: "false", group: .unsafe, value: .boolean(\.unsafeNoFsync),
            help: "Disable fsync. A host crash or power failure loses acknowledged writes."),
        Flag(
            "force-new-cluster", default: "false", group: .unsafe,
            value: .boolean(\.forceNewCluster),
            help: """
                Recover from permanent quorum loss: keep this member's data and remove all other members, \
                once. Set it on one member only, and remove it afterwards.
                """
        ),
    ]
}

extension FlagValue {
    fileprivate static func tlsVersion(_ field: Field<TLSVersionSetting?>) -> FlagValue {
        custom("version") { text, configuration throws(ValueError) in
            configuration[keyPath: field] = text.isEmpty ? nil : try requireChoice(text)
        }
    }
}

extension CipherSuite {
    /// Parses a comma-separated list into the supported suites and the names of obsolete ones.
    fileprivate static func list(
        _ text: String
    ) throws(ValueError) -> (good: [CipherSuite], old: [String]) {
        var suites: [CipherSuite] = []
        var old: [String] = []
        for name in text.split(separator: ",").map(String.init) {
            if let suite = named(name) {
                suites.append(suite)
            } else if obsoleteNames.contains(name) {
                old.append(name)
            } else {
                let names = all.map(\.name).joined(separator: ", ")
                throw ValueError(
                    expected: "a supported cipher suite instead of \"\(name)\": \(names)")
            }
        }
        return (suites, old)
    }
}
