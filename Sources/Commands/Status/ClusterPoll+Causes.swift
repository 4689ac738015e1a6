// ClusterPoll+Causes.swift: finds out why a client URL cannot be used, by probing the member again.
// Belongs here: the probes and their messages. Never here: advice (ConnectionFault.swift).

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Logging
internal import Machine
internal import Member
internal import NIOPosix
internal import Server
internal import Settings
internal import Transport

extension ClusterPoll {
    /// Describes an error, probing the port again to narrow down the cause.
    static func explain(_ error: ClientError, at url: EndpointURL, _ target: ClientTarget)
        -> String
    {
        let text = "\(error)"
        if case .tls = error {
            return "a certificate or key of this command cannot be used: \(text)"
        }
        let fault = ConnectionFault(text)
        if fault == .refused, let cause = closedPortCause(at: url, target) { return cause }
        if [.refused, .timedOut, .stalled, .unknownName].contains(fault) { return text }
        if case .refused = error { return "\(url): \(text)" }
        guard let served = target.servedCertificate() else {
            let isPlain = target.tls != nil && fault != .certificate
            return isPlain
                ? "\(url) does not speak TLS, or refuses connections"
                : "\(url) does not speak gRPC, or refuses connections: \(text)"
        }
        guard target.tls != nil else { return "\(url) speaks TLS: use https" }
        let report = CertificateReport(served, use: "server", file: "at \(url)", urls: [url])
        if let cause = clockCause(report, target) { return cause }
        if let mismatch = report.hostMismatchText, text.contains("mismatch") { return mismatch }
        if text.contains("handshake") {
            return
                "\(url): \(text); its certificate is valid until \(Units.time(seconds: served.notAfter))"
        }
        // With TLS 1.3 a server rejects the client's certificate only after the handshake, and may just hang up.
        let own = target.tls?.certificateFile ?? ""
        return own.isEmpty
            ? "\(url) probably needs a client certificate: \(text)"
            : "\(url) probably rejects the client certificate \(own): \(text)"
    }

    /// Why a member has only its peer port open; nil if that is closed too, or is not the default one.
    private static func closedPortCause(at url: EndpointURL, _ target: ClientTarget) -> String? {
        let peer = ClientTarget(host: url.host, port: 2380, tls: target.tls)
        guard url.port == 2379, !url.scheme.isUnix, peer.acceptsConnections else { return nil }
        let (start, now) = (
            "\(url) is closed but the peer port 2380 is open", WallClock.secondsSince1970
        )
        if target.tls != nil,
            let served = peer.servedCertificate(speaking: "\(PeerWire.applicationProtocol)")
        {
            let report = CertificateReport(served, use: "peer", file: "there", urls: [])
            if !report.isValid(at: now), let text = report.expiryText(now: now) {
                return "\(start): \(text)"
            }
        }
        return isWaitingForCluster(
            at: EndpointURL(scheme: url.scheme, host: url.host, port: 2380), target.tls)
            ? "\(start): that member is in no cluster yet"
            : "\(start): that member is starting, or waiting for a quorum"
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
