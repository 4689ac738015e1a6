// PeerTLSSettings.swift: TLS between members: files, and who may connect.
// Belongs here: the settings and what must hold between them. Never here: TLS itself (Transport).
// Source: etcd's --peer-… flags; as there one certificate serves both directions unless the flags
// --peer-client-… give another for the connections that this member opens.

internal import Etcd

/// How members prove to each other who they are.
package struct PeerTLSSettings: Equatable, Sendable {
    /// The certificate shown to members that connect, with its chain; empty for none.
    package var certFile = ""
    package var keyFile = ""
    /// The CA that other members' certificates must come from, in both directions.
    package var trustedCAFile = ""
    /// Lists of certificates of that CA that count no more; empty for none.
    package var crlFile = ""
    /// Whether this member makes its own certificate where none is given: `--peer-auto-tls`.
    package var autoTLS = false
    /// Whether the certificates of members that this one connects to are checked.
    ///
    /// As in etcd not so where this member's is its own make: nobody could check those of the others.
    package var verifiesServers = true
    /// `--peer-client-cert-file` and its key; see ``outgoingCertFile``.
    package var clientCertFile = ""
    package var clientKeyFile = ""
    var clientCertAuth = false
    /// Common names of which a connecting member's certificate must carry one; empty for any.
    package var allowedCommonNames: [String] = []
    /// Host names of which a connecting member's certificate must carry one; empty for any.
    package var allowedHostnames: [String] = []
    /// Whether the address a member connects from may be missing in its certificate.
    package var skipsClientSANVerification = false

    /// Whether all members have one certificate, which is its own authority, as nodes of k8s-dqlite do.
    ///
    /// It names the host of one of them at most: who has it is a member.
    package private(set) var isShared = false

    /// Nothing is set.
    init() {}

    /// One certificate for all members, in both directions.
    init(sharedCertFile: String, keyFile: String) {
        (certFile, self.keyFile, trustedCAFile) = (sharedCertFile, keyFile, sharedCertFile)
        (isShared, clientCertAuth, skipsClientSANVerification) = (true, true, true)
    }

    /// Whether this member can serve TLS to others.
    package var isComplete: Bool { !certFile.isEmpty && !keyFile.isEmpty }

    /// Whether members that connect must show a certificate; as in etcd a trusted CA alone suffices.
    package var requiresCertificate: Bool { clientCertAuth || !trustedCAFile.isEmpty }

    /// The certificate shown to members that this one connects to.
    package var outgoingCertFile: String { clientCertFile.isEmpty ? certFile : clientCertFile }
    /// The key of that certificate.
    package var outgoingKeyFile: String { clientCertFile.isEmpty ? keyFile : clientKeyFile }

    /// Whether this member's certificate is its own make, which nobody can check.
    private var isSelfSigned: Bool { autoTLS && !isComplete }

    /// Checks what was given together, for these places to listen at and these that others are told.
    ///
    /// - Parameter hasOthers: whether there are other members, who would be refused.
    func check(
        listening: [EndpointURL], advertised: [EndpointURL], hasOthers: Bool
    ) throws(ConfigurationError) {
        guard certFile.isEmpty == keyFile.isEmpty else {
            throw .conflict(text: "--peer-cert-file and --peer-key-file must be set together")
        }
        for (flag, urls) in [
            // Others connect there by TLS, which something in front of this member may speak; it connects to them too.
            ("--listen-peer-urls", listening),
            ("--initial-advertise-peer-urls", hasOthers ? advertised : []),
        ] {
            for url in urls where url.scheme.isSecure && !isComplete && !autoTLS {
                throw .conflict(
                    text: "\(flag): \(url) needs --peer-cert-file and --peer-key-file, or "
                        + "--peer-auto-tls")
            }
        }
        // Elsewhere there is no TLS, and nothing of it has an effect, as in etcd.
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

    /// Ends the start where members are to be told apart by certificates whose issuer is not known.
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

    /// Takes back what can't have an effect, and was warned of: with a certificate of its own make etcd asks for none.
    mutating func dropIneffective() {
        if trustedCAFile.isEmpty, !isComplete { clientCertAuth = false }
    }

    /// The flag by which any certificate of the CA passes for any member; nil if each must be for its member's host.
    ///
    /// Transport decides so (`PeerTLSConfiguration`): a second certificate need not name the host, and none need where
    /// the operator skips that. A list of who may connect decides alone.
    private var flagAllowingImpersonation: String? {
        guard !isShared, !trustedCAFile.isEmpty, allowedCommonNames.isEmpty,
            allowedHostnames.isEmpty
        else { return nil }
        if skipsClientSANVerification { return "--peer-skip-client-san-verification" }
        return outgoingCertFile == certFile ? nil : "--peer-client-cert-file"
    }

    /// Whether a certificate passes for its own member alone.
    package var distinguishesMembers: Bool { flagAllowingImpersonation == nil }

    /// What of these settings has no effect at these places to listen at, and whom they let in.
    ///
    /// - Parameter hasOthers: whether the cluster has other members, for which somebody could pass.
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

    /// What a place without TLS lacks; nil if nobody expects it there.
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

extension EndpointURL {
    /// Whether only this machine reaches a listener there.
    fileprivate var isLoopback: Bool {
        scheme.isUnix || host == "localhost" || host == "::1" || host.hasPrefix("127.")
    }
}
