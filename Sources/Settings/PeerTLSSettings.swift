// PeerTLSSettings.swift: TLS between members: certificate files, and which peers may connect.
// Belongs here: the settings and their cross-checks. Never here: TLS itself (Transport).
// Source: etcd's --peer-… flags. As in etcd, one certificate serves both directions unless --peer-client-cert-file sets
// another for outgoing connections.

internal import Etcd

/// How members authenticate each other.
package struct PeerTLSSettings: Equatable, Sendable {
    /// The certificate, with its chain, for incoming peer connections; empty for none.
    package var certFile = ""
    package var keyFile = ""
    /// The CA that other members' certificates must come from, in both directions.
    package var trustedCAFile = ""
    /// The certificate revocation lists of that CA; empty for none.
    package var crlFile = ""
    /// Whether a self-signed certificate is generated if `certFile` is empty.
    package var autoTLS = false
    /// Whether the peer's certificate is verified on outgoing connections.
    ///
    /// False if `--peer-auto-tls` is in effect, as in etcd: the peers' self-signed certificates cannot be verified.
    package var verifiesServers = true
    /// `--peer-client-cert-file` and its key; see ``outgoingCertFile``.
    package var clientCertFile = ""
    package var clientKeyFile = ""
    var clientCertAuth = false
    /// A connecting peer's certificate must have one of these common names; empty to allow any.
    package var allowedCommonNames: [String] = []
    /// A connecting peer's certificate must be valid for one of these host names; empty to allow any.
    package var allowedHostnames: [String] = []
    /// Whether a connecting peer's source address need not be in its certificate's SANs.
    package var skipsClientSANVerification = false

    /// Whether all members share one certificate that is its own CA, as k8s-dqlite nodes do.
    ///
    /// The certificate names at most one member's host, so possessing it is the only proof of membership.
    package private(set) var isShared = false

    init() {}

    /// Uses one certificate for all members, in both directions.
    init(sharedCertFile: String, keyFile: String) {
        certFile = sharedCertFile
        self.keyFile = keyFile
        trustedCAFile = sharedCertFile
        isShared = true
        clientCertAuth = true
        skipsClientSANVerification = true
    }

    /// Whether both a certificate and its key are set.
    package var isComplete: Bool { !certFile.isEmpty && !keyFile.isEmpty }

    /// Whether connecting peers must present a certificate; as in etcd, setting a trusted CA is enough.
    package var requiresCertificate: Bool { clientCertAuth || !trustedCAFile.isEmpty }

    /// The certificate presented on outgoing peer connections.
    package var outgoingCertFile: String { clientCertFile.isEmpty ? certFile : clientCertFile }
    package var outgoingKeyFile: String { clientCertFile.isEmpty ? keyFile : clientKeyFile }

    private var isSelfSigned: Bool { autoTLS && !isComplete }

    /// Cross-checks the settings against the peer URLs that this member listens on and advertises.
    ///
    /// - Parameter hasOthers: whether the cluster has other members; some settings only fail on their connections.
    func check(
        listening: [EndpointURL], advertised: [EndpointURL], hasOthers: Bool
    ) throws(ConfigurationError) {
        guard certFile.isEmpty == keyFile.isEmpty else {
            throw .conflict(text: "--peer-cert-file and --peer-key-file must be set together")
        }
        for (flag, urls) in [
            // An advertised TLS URL may be served by a proxy, but this member still needs TLS to reach its peers.
            ("--listen-peer-urls", listening),
            ("--initial-advertise-peer-urls", hasOthers ? advertised : []),
        ] {
            for url in urls where url.scheme.isSecure && !isComplete && !autoTLS {
                throw .conflict(
                    text: "\(flag): \(url) needs --peer-cert-file and --peer-key-file, or "
                        + "--peer-auto-tls")
            }
        }
        // Without any TLS, the remaining settings have no effect, as in etcd.
        guard isComplete || (listening + advertised).contains(where: \.scheme.isSecure) else {
            return
        }
        guard clientCertFile.isEmpty == clientKeyFile.isEmpty else {
            throw .conflict(
                text: "--peer-client-cert-file and --peer-client-key-file must be set together")
        }
        guard allowedCommonNames.isEmpty || allowedHostnames.isEmpty else {
            throw .conflict(
                text:
                    "--peer-cert-allowed-cn and --peer-cert-allowed-hostname are mutually exclusive"
            )
        }
        guard !trustedCAFile.isEmpty else { return try checkWithoutCA() }
        guard !isSelfSigned || !hasOthers else {
            throw .conflict(
                text:
                    """
                    --peer-auto-tls: members would reject each other, because their self-signed \
                    certificates are not issued by --peer-trusted-ca-file: remove one of the two flags
                    """)
        }
    }

    /// Rejects flags that restrict peer certificates but cannot be enforced without a trusted CA.
    private func checkWithoutCA() throws(ConfigurationError) {
        let requestsNoCertificate = !clientCertAuth || isSelfSigned
        for (flag, isGiven) in [
            ("--peer-cert-allowed-cn", !allowedCommonNames.isEmpty && requestsNoCertificate),
            ("--peer-cert-allowed-hostname", !allowedHostnames.isEmpty && requestsNoCertificate),
            ("--peer-crl-file", !crlFile.isEmpty),
        ] where isGiven {
            throw .conflict(
                text:
                    "\(flag) needs --peer-trusted-ca-file with the CA that issues peer certificates"
            )
        }
    }

    /// Turns off `clientCertAuth` if neither a CA nor a certificate is set, as etcd does with `--peer-auto-tls`.
    mutating func dropIneffective() {
        if trustedCAFile.isEmpty, !isComplete { clientCertAuth = false }
    }

    /// The flag that lets any certificate from the CA impersonate any member; nil if no such flag is in effect.
    ///
    /// This mirrors `PeerTLSConfiguration.namesMembers` in Transport: with either flag, a peer's certificate is not
    /// matched against its peer URL. With an allowlist of names the result is nil, as the list limits who connects.
    private var flagAllowingImpersonation: String? {
        guard !isShared, !trustedCAFile.isEmpty, allowedCommonNames.isEmpty,
            allowedHostnames.isEmpty
        else { return nil }
        if skipsClientSANVerification { return "--peer-skip-client-san-verification" }
        return outgoingCertFile == certFile ? nil : "--peer-client-cert-file"
    }

    /// Whether no flag lets a certificate impersonate other members.
    package var distinguishesMembers: Bool { flagAllowingImpersonation == nil }

    /// Warnings about settings that are insecure, or have no effect on these listeners.
    ///
    /// - Parameter hasOthers: whether the cluster has other members that an attacker could impersonate.
    func warnings(listening: [EndpointURL], hasOthers: Bool) -> [String] {
        var warnings: [String] = []
        if autoTLS, isComplete {
            warnings.append("--peer-auto-tls has no effect: --peer-cert-file is set")
        }
        if clientCertAuth, trustedCAFile.isEmpty, listening.contains(where: \.scheme.isSecure) {
            warnings.append(
                isComplete
                    ? """
                    --peer-client-cert-auth without --peer-trusted-ca-file: peer certificates from any \
                    CA in the system trust store are accepted
                    """
                    : """
                    --peer-client-cert-auth has no effect without --peer-trusted-ca-file: anyone who \
                    can reach the peer port can impersonate a member
                    """)
        }
        if let flag = flagAllowingImpersonation, listening.contains(where: { $0.scheme.isSecure }) {
            warnings.append(
                """
                \(flag): any certificate from --peer-trusted-ca-file can impersonate any member: use a \
                dedicated peer CA, --peer-cert-allowed-cn or --peer-cert-allowed-hostname
                """
            )
        }
        for url in listening where !url.scheme.isSecure {
            if let reason = warning(ofPlain: url, hasOthers: hasOthers) {
                warnings.append("\(url) is not TLS: \(reason)")
            }
        }
        return warnings
    }

    private var fileFlags: [(flag: String, file: String)] {
        [
            ("--peer-cert-file", certFile), ("--peer-client-cert-file", clientCertFile),
            ("--peer-client-key-file", clientKeyFile), ("--peer-crl-file", crlFile),
        ]
    }

    /// The warning for a plaintext peer listener; nil if plaintext is harmless and no TLS setting is ignored.
    private func warning(ofPlain url: EndpointURL, hasOthers: Bool) -> String? {
        if hasOthers, !url.isLoopback {
            "anyone who can reach it can impersonate a member, without a certificate or password"
        } else if autoTLS, !isComplete {
            "--peer-auto-tls has no effect there"
        } else if requiresCertificate {
            "peer certificates are not required there"
        } else {
            fileFlags.first { !$0.file.isEmpty }.map { "\($0.flag) has no effect there" }
        }
    }
}
