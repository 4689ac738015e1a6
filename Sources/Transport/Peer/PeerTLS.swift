// PeerTLS.swift: the TLS configuration of peer connections, and the checks of peer certificates.
// Belongs here: the configuration, and the contexts made from it. Never here: TLS I/O (TLSHandler.swift), loading files
// (TLSContext.swift). Source: etcd's --peer-* security flags, with two differences: the host names in a dialer's
// certificate are not resolved (the source address is checked only if the certificate has IP addresses and no host
// names), and the minimum version defaults to TLS 1.3.

import COpenSSL
import NIOCore

/// This member's peer certificates, and the requirements for those of other members.
public struct PeerTLSConfiguration: Sendable {
    /// The PEM file of the certificate and chain presented on inbound connections.
    public var certificateFile: String
    /// The PEM file of the private key for `certificateFile`.
    public var keyFile: String
    /// The certificate presented on outbound connections; nil uses `certificateFile`.
    public var clientCertificateFile: String?
    /// The private key for `clientCertificateFile`; nil uses `keyFile`.
    public var clientKeyFile: String?
    /// The PEM file of the CAs that sign members' certificates; nil uses the system's CAs.
    public var trustedCAFile: String?
    /// The file of certificate revocation lists, applied to inbound and outbound connections; nil for none.
    public var revocationFile: String?
    /// Whether outbound connections verify the peer's certificate; false if members use self-signed certificates.
    public var verifiesServers: Bool
    /// Whether a member that connects without a valid certificate is refused.
    public var requireClientCertificate: Bool
    /// The common names that may connect; empty allows all.
    public var allowedCommonNames: [String]
    /// A dialer's certificate must match one of these host names; empty allows all.
    public var allowedHostnames: [String]
    /// Whether to skip comparing a dialer's source address with the IP addresses in its certificate.
    public var skipClientSANVerification: Bool
    /// Whether all members share one certificate.
    ///
    /// A dialer then does not check it against the peer's host name, and clients may present it on the peer port.
    public var isShared: Bool
    /// Whether a host without a certificate may connect to present a token.
    package var acceptsJoins = false
    /// The IP address from which connections leave while this host has it; nil lets the system choose.
    package var sourceAddress: String?
    /// The minimum TLS version.
    public var minimumVersion: TLSVersion
    /// The maximum TLS version; nil allows the newest that OpenSSL supports.
    public var maximumVersion: TLSVersion?
    /// The TLS 1.2 cipher suites by OpenSSL or IANA name; empty is OpenSSL's default.
    public var cipherSuites: [String]

    /// Creates a configuration.
    public init(
        certificateFile: String, keyFile: String, clientCertificateFile: String? = nil,
        clientKeyFile: String? = nil, trustedCAFile: String? = nil,
        revocationFile: String? = nil, verifiesServers: Bool = true,
        requireClientCertificate: Bool = true, allowedCommonNames: [String] = [],
        allowedHostnames: [String] = [], skipClientSANVerification: Bool = false,
        isShared: Bool = false, minimumVersion: TLSVersion = .tls13,
        maximumVersion: TLSVersion? = nil,
        cipherSuites: [String] = []
    ) {
        self.certificateFile = certificateFile
        self.keyFile = keyFile
        self.clientCertificateFile = clientCertificateFile
        self.clientKeyFile = clientKeyFile
        self.trustedCAFile = trustedCAFile
        self.revocationFile = revocationFile
        self.verifiesServers = verifiesServers
        self.requireClientCertificate = requireClientCertificate
        self.allowedCommonNames = allowedCommonNames
        self.allowedHostnames = allowedHostnames
        self.skipClientSANVerification = skipClientSANVerification
        self.isShared = isShared
        self.minimumVersion = minimumVersion
        self.maximumVersion = maximumVersion
        self.cipherSuites = cipherSuites
    }

    /// Whether a dialer's certificate can be expected to match the host of its peer URL, and so identify the member.
    ///
    /// This holds if members dial with their server certificate, which other members verify against that URL. It is
    /// false with a separate client certificate, with any verification turned off, or with an allowlist of names.
    fileprivate var namesMembers: Bool {
        requireClientCertificate && verifiesServers
            && clientCertificateFile ?? certificateFile == certificateFile
            && !skipClientSANVerification && allowedCommonNames.isEmpty && allowedHostnames.isEmpty
    }

    fileprivate var accepting: TLSConfiguration {
        TLSConfiguration(
            certificateFile: certificateFile, keyFile: keyFile, trustedCAFile: trustedCAFile,
            revocationFile: revocationFile, requireClientCertificate: requireClientCertificate,
            minimumVersion: minimumVersion,
            maximumVersion: maximumVersion, cipherSuites: cipherSuites)
    }

    fileprivate var dialing: TLSConfiguration {
        var configuration = accepting
        configuration.certificateFile = clientCertificateFile ?? certificateFile
        configuration.keyFile = clientKeyFile ?? keyFile
        configuration.requireClientCertificate = false
        configuration.verifiesServer = verifiesServers
        return configuration
    }
}

/// The loaded peer certificates; changed files are reloaded for new connections.
public final class PeerTLS: Sendable {
    private let configuration: PeerTLSConfiguration
    private let acceptingSource: TLSContextSource
    private let dialingSource: TLSContextSource
    /// The certificates of inbound connections, if the cluster manages its CA.
    package let dialers: ClientCertificates?

    /// This member's peer certificates as a client configuration, for HTTP requests to a peer URL.
    package var clientTLS: ClientTLS {
        var tls = ClientTLS()
        tls.trustedCAFile = configuration.trustedCAFile ?? ""
        tls.certificateFile = configuration.clientCertificateFile ?? configuration.certificateFile
        tls.keyFile = configuration.clientKeyFile ?? configuration.keyFile
        tls.skipsVerification = !configuration.verifiesServers
        return tls
    }

    /// Loads all files; `report` receives later reloads, reload failures and warnings.
    public init(
        _ configuration: PeerTLSConfiguration, report: @escaping @Sendable (PeerEvent) -> Void
    ) throws(TransportError) {
        guard (configuration.clientCertificateFile == nil) == (configuration.clientKeyFile == nil)
        else {
            throw .tlsSetting("a peer client certificate and its key must be set together")
        }
        let names = configuration.allowedCommonNames + configuration.allowedHostnames
        guard names.isEmpty || configuration.requireClientCertificate else {
            throw .tlsSetting(
                "allowed names of peer certificates need peer client certificates to be required")
        }
        let reportReload: @Sendable (TransportEvent) -> Void = { event in
            switch event {
            case .certificateReloadFailed(let reason):
                report(.certificateReloadFailed(reason: reason))
            case .certificatesReloaded, .certificateWarning: report(.certificates("\(event)"))
            default: break
            }
        }
        self.configuration = configuration
        dialers = configuration.acceptsJoins ? ClientCertificates(isForPeers: true) : nil
        let purpose: TLSPurpose = configuration.acceptsJoins ? .peerAcceptingJoins : .peerAccepting
        acceptingSource = try TLSContextSource(
            configuration.accepting,
            purpose: configuration.isShared ? .peerAcceptingClients : purpose,
            report: reportReload)
        dialingSource = try TLSContextSource(
            configuration.dialing, purpose: .peerDialing, report: reportReload)
    }

    /// The address to bind before connecting to one of `destinations`; nil if the system has to choose.
    func source(for destinations: [SocketAddress]) -> SocketAddress? {
        guard let text = configuration.sourceAddress, HostAddresses.isOwn(text),
            case .success(let source) = Result(catching: {
                try SocketAddress(ipAddress: text, port: 0)
            }),
            destinations.contains(where: { $0.protocol == source.protocol })
        else { return nil }
        return source
    }

    /// Creates the TLS handler of one connection; `report` is called on its event loop.
    func handler(
        _ role: TLSRole, address: String, remoteIP: String?, loop: any EventLoop,
        limits: PeerLimits, report: @escaping (TransportEvent) -> Void
    ) -> TLSHandler {
        let now = Int64(loop.now.uptimeNanoseconds)
        let source = if case .accepting = role { acceptingSource } else { dialingSource }
        var role = role
        if case .dialing = role, configuration.isShared { role = .dialing(host: nil) }
        let handler = TLSHandler(
            role: role, buffers: TLSBuffers(), context: source.current(at: now), peer: address,
            timeoutNanoseconds: limits.handshakeNanoseconds, report: report,
            inspect: { [configuration, dialers] ssl in
                guard case .accepting = role else { return TLSInspection() }
                // Every member has the key of a managed CA, so a thief of a member's key could sign for any address.
                let remoteIP = dialers?.isManaged(ssl) == true ? nil : remoteIP
                return TLSInspection(
                    fault: Self.fault(of: ssl, remoteIP: remoteIP, configuration),
                    certificate: configuration.namesMembers ? PeerCertificate(of: ssl) : nil)
            })
        if case .accepting = role { handler.clientCertificates = dialers }
        return handler
    }

    /// Returns the reason to reject a dialer's certificate; nil if it is acceptable.
    private static func fault(
        of ssl: OpaquePointer, remoteIP: String?, _ configuration: PeerTLSConfiguration
    ) -> String? {
        guard configuration.requireClientCertificate else { return nil }
        guard let certificate = SSL_get0_peer_certificate(ssl) else { return "no certificate" }
        let rules = CertificateRules(
            commonNames: configuration.allowedCommonNames,
            hostnames: configuration.allowedHostnames)
        if let fault = rules.fault(of: ssl) { return fault }
        // The source address is checked only if that needs no DNS.
        guard !configuration.skipClientSANVerification, let remoteIP,
            CertificateRules.names(GEN_DNS, in: certificate).isEmpty,
            !CertificateRules.names(GEN_IPADD, in: certificate).isEmpty,
            X509_check_ip_asc(certificate, remoteIP, 0) != 1
        else { return nil }
        return
            "its certificate is not for \(remoteIP), where it connects from; SetMemberLocalAddr may help"
    }
}
