// ClusterPoll.swift: requests reports from all members in parallel, discovering the members from any endpoint.
// Belongs here: which URLs to query, and why one is unusable. Never here: etcd's responses (EtcdReport.swift).

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Member
internal import Server
internal import Transport

/// One round of requests to client URLs.
struct ClusterPoll {
    /// Bounds the fan-out, because an endpoint can return arbitrarily many URLs.
    private static let urlsMax = 4 * ClusterLimits.membersMax

    private let endpoints: EndpointFlags

    init(_ endpoints: EndpointFlags) { self.endpoints = endpoints }

    /// Returns one attempt for each URL that was tried; `deadline` is in monotonic nanoseconds.
    func run(until deadline: UInt64) -> [Survey.Attempt] {
        let parallel = Parallel<Survey.Attempt>()
        var urls: [EndpointURL] = []
        func start(_ url: EndpointURL) {
            guard !urls.contains(url), urls.count < Self.urlsMax else { return }
            urls.append(url)
            parallel.start { [endpoints] in Self.query(url, endpoints, until: deadline) }
        }
        for url in endpoints.urls + endpoints.guessedURLs { start(url) }
        let results = parallel.wait(until: deadline) { attempts in
            let members = attempts.flatMap { $0?.reports.first?.members ?? [] }
            for url in members.flatMap(\.clientURLs).compactMap(EndpointURL.init(valid:)) {
                start(url)
            }
        }
        return zip(urls, results).map { url, result in
            var attempt =
                result ?? Survey.Attempt(url: url, failure: "no response from \(url) in time")
            attempt.isGiven = endpoints.urls.contains(url)
            return attempt
        }
    }

    private static func query(
        _ url: EndpointURL, _ endpoints: EndpointFlags, until deadline: UInt64
    )
        -> Survey.Attempt
    {
        let target = endpoints.target(url)
        do throws(ClientError) {
            let client = try GRPCClient(to: target)
            // A login needs a quorum, so log in only if the server requires it.
            var token = ""
            func call<Response: WireDecodable>(_ method: Method) throws(ClientError) -> Response {
                do throws(ClientError) {
                    return try client.call(method, [], token: token)
                } catch .refused(let status)
                    where status == EtcdError.userNameEmpty.status && token.isEmpty
                {
                    token = try endpoints.logIn(client, at: url)
                    return try client.call(method, [], token: token)
                }
            }
            do throws(ClientError) {
                let response: ClusterReport = try call(.report)
                guard !response.reports.isEmpty else {
                    throw .protocolError(reason: "its report is empty")
                }
                return Survey.Attempt(url: url, reports: response.reports)
            } catch .refused(let status) where status.code == .unimplemented {
                var report = EtcdReport(try call(.status))
                do throws(ClientError) {
                    report.add(try call(.memberList))
                } catch .refused {
                    // Learners refuse MemberList; the list comes from a voter.
                }
                report.add(client.serverCertificate, at: url)
                report.addMetrics(from: target, until: deadline)
                return Survey.Attempt(url: url, reports: [report.report])
            }
        } catch {
            return Survey.Attempt(url: url, failure: explain(error, at: url, target))
        }
    }

    /// Describes an error, probing the port again to narrow down the cause.
    private static func explain(_ error: ClientError, at url: EndpointURL, _ target: ClientTarget)
        -> String
    {
        let text = "\(error)"
        if case .tls = error {
            return "a certificate or key of this command cannot be used: \(text)"
        }
        let fault = ConnectionFault(text)
        if fault == .refused, url.port == 2379, !url.scheme.isUnix,
            ClientTarget(host: url.host, port: 2380).acceptsConnections
        {
            return
                "\(url) is closed but the peer port 2380 is open: that member probably is in no cluster yet"
        }
        if [.refused, .timedOut, .unknownName].contains(fault) { return text }
        if case .refused = error { return "\(url): \(text)" }
        guard let served = target.servedCertificate() else {
            let isPlain = target.tls != nil && fault != .certificate
            return isPlain
                ? "\(url) does not speak TLS, or refuses connections"
                : "\(url) does not speak gRPC, or refuses connections: \(text)"
        }
        guard target.tls != nil else { return "\(url) speaks TLS: use https" }
        let report = CertificateReport(served, use: "server", file: "at \(url)", urls: [url])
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
}
