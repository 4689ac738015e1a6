// ClusterPoll+Causes.swift: finds out why a client URL cannot be used, by probing the member again.
// Belongs here: the probes and their messages. Never here: advice (ConnectionFault+Advice.swift).

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import NIOPosix
internal import Settings
internal import Transport

extension ClusterPoll {
    /// The errors with which a server asks for a login, or rejects one.
    private static let loginErrors: [EtcdError] = [
        .userNameEmpty, .authenticationFailed, .permissionDenied, .invalidAuthToken,
    ]

    /// Describes an error, probing the port again to narrow down the cause.
    static func explain(_ error: ClientError, at url: EndpointURL, _ target: ClientTarget)
        -> ConnectionFailure
    {
        let fault = error.fault
        let text = "\(error)"
        if case .refused(let status) = error {
            let needsLogin = loginErrors.contains { $0.status.message == status.message }
            return ConnectionFailure(needsLogin ? .login : .other, description: "\(url): \(text)")
        }
        switch fault {
        case .localFile:
            return ConnectionFailure(
                fault, description: "a certificate or key of this command cannot be used: \(text)")
        case .refused:
            return closedPortCause(at: url, target) ?? ConnectionFailure(fault, description: text)
        case .timedOut, .stalled, .unknownName, .lookupTimedOut:
            return ConnectionFailure(fault, description: text)
        default: return protocolCause(fault, text, at: url, target)
        }
    }

    /// Why a port that accepts connections cannot be used.
    private static func protocolCause(
        _ fault: ConnectionFault, _ text: String, at url: EndpointURL, _ target: ClientTarget
    ) -> ConnectionFailure {
        guard let served = target.servedCertificate() else {
            if fault.isCertificate {
                return ConnectionFailure(fault, description: "\(url): \(text)")
            }
            return ConnectionFailure(
                .scheme,
                description: target.tls != nil
                    ? "\(url) does not speak TLS, or refuses connections"
                    : "\(url) does not speak gRPC, or refuses connections: \(text)")
        }
        guard target.tls != nil else {
            return ConnectionFailure(.scheme, description: "\(url) speaks TLS: use https")
        }
        let report = CertificateReport(served, use: "server", file: "at \(url)", urls: [url])
        if let cause = clockCause(report, target) {
            return ConnectionFailure(.clock, description: cause)
        }
        if fault == .certificateHost, let mismatch = report.hostMismatchText {
            return ConnectionFailure(fault, description: mismatch)
        }
        if fault == .untrustedCertificate || fault == .certificateHost {
            let expiry = Units.time(seconds: served.notAfter)
            return ConnectionFailure(
                fault, description: "\(url): \(text); its certificate is valid until \(expiry)")
        }
        if fault == .scheme {
            return ConnectionFailure(fault, description: "\(url) does not speak gRPC: \(text)")
        }
        // With TLS 1.3 a server rejects the client's certificate only after the handshake, and may just hang up.
        let own = target.tls?.certificateFile ?? ""
        return ConnectionFailure(
            .rejectedCertificate,
            description: own.isEmpty
                ? "\(url) probably needs a client certificate: \(text)"
                : "\(url) probably rejects the client certificate \(own): \(text)")
    }

    /// Why a member has only its peer port open; nil if that is closed too, or is not the default one.
    private static func closedPortCause(at url: EndpointURL, _ target: ClientTarget)
        -> ConnectionFailure?
    {
        let peer = ClientTarget(host: url.host, port: 2380, tls: target.tls)
        guard url.port == 2379, !url.scheme.isUnix, peer.acceptsConnections else { return nil }
        let start = "\(url) is closed but the peer port 2380 is open"
        let now = WallClock.secondsSince1970
        if target.tls != nil,
            let served = peer.servedCertificate(speaking: "\(PeerWire.applicationProtocol)")
        {
            let report = CertificateReport(served, use: "peer", file: "there", urls: [])
            if !report.isValid(at: now), let text = report.expiryText(now: now) {
                return ConnectionFailure(.untrustedCertificate, description: "\(start): \(text)")
            }
        }
        return isWaitingForCluster(
            at: EndpointURL(scheme: url.scheme, host: url.host, port: 2380), target.tls)
            ? ConnectionFailure(
                .starting, description: "\(start): that member is in no cluster yet")
            : ConnectionFailure(
                .awaitingQuorum,
                description: "\(start): that member is starting, or waiting for a quorum")
    }

    /// Whether the member itself says that it has no data and no cluster.
    private static func isWaitingForCluster(at url: EndpointURL, _ tls: ClientTLS?) -> Bool {
        var peerTLS: PeerTLS?
        if let tls {
            let settings = PeerTLSConfiguration(
                certificateFile: tls.certificateFile, keyFile: tls.keyFile,
                trustedCAFile: tls.trustedCAFile.isEmpty ? nil : tls.trustedCAFile)
            guard case .success(let loaded) = Result(catching: { try PeerTLS(settings) { _ in } })
            else { return false }
            peerTLS = loaded
        }
        let logger = Logger(label: "martlet") { _ in SwiftLogNoOpLogHandler() }
        let client = BootstrapClient(name: "", group: .singleton, tls: peerTLS, logger: logger)
        let requests = PeerRequests(client: client, gate: JoinGate(.closed, challengeKey: []))
        var failures: [String] = []
        return MemberSeeds(at: [url]).resolve(
            defaultingTo: url, names: SystemResolver(), failures: &failures
        )
        .contains { requests.probe(at: $0)?.state == .waiting }
    }

    /// Blames the local clock if a member's certificate is invalid now, but valid by that member's own clock.
    private static func clockCause(_ certificate: CertificateReport, _ target: ClientTarget)
        -> String?
    {
        let now = WallClock.secondsSince1970
        guard !certificate.isValid(at: now), let expiry = certificate.expiryText(now: now) else {
            return nil
        }
        // The request is empty and has no password. Only the time is taken from the unverified response.
        var tls = target.tls
        tls?.skipsVerification = true
        let response = Result { () throws -> ClusterReport in
            try GRPCClient(to: ClientTarget(host: target.host, port: target.port, tls: tls)).call(
                .report, [])
        }
        let start = "\(expiry); the clock of this machine shows \(Units.time(seconds: now))"
        guard case .success(let cluster) = response,
            let time = cluster.reports.first.map({ $0.time / 1000 })
        else {
            return now < certificate.notBefore ? start : nil
        }
        return certificate.isValid(at: time)
            ? "\(start), but the member's shows \(Units.time(seconds: time))" : nil
    }
}
