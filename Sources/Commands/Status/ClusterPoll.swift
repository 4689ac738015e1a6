// ClusterPoll.swift: requests reports from all members in parallel, discovering the members from any endpoint.
// Belongs here: which URLs to query. Never here: etcd's responses (EtcdReport.swift).

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import Transport

/// One round of requests to client URLs.
struct ClusterPoll {
    /// Bounds the fan-out, because an endpoint can return arbitrarily many URLs.
    private static let urlsMax = 4 * ClusterLimits.membersMax

    private let endpoints: EndpointFlags

    private let request: ReportRequest

    init(_ endpoints: EndpointFlags, request: ReportRequest = .empty) {
        self.endpoints = endpoints
        self.request = request
    }

    /// Returns one attempt for each URL that was tried; `deadline` is in monotonic nanoseconds.
    ///
    /// - Parameter only: the URLs to query; nil for the endpoints and all members that they name.
    func run(only: [EndpointURL]? = nil, until deadline: UInt64) -> [Survey.Attempt] {
        let parallel = Parallel<Survey.Attempt>()
        var urls: [EndpointURL] = []
        func start(_ url: EndpointURL) {
            guard !urls.contains(url), urls.count < Self.urlsMax else { return }
            urls.append(url)
            parallel.start { [endpoints, request] in
                Self.query(url, endpoints, request, until: deadline)
            }
        }
        for url in only ?? endpoints.urls + endpoints.guessedURLs { start(url) }
        let results = parallel.wait(until: deadline) { attempts in
            guard only == nil else { return }
            let members = attempts.flatMap { $0?.reports.first?.members ?? [] }
            for url in members.flatMap(\.clientURLs).compactMap(EndpointURL.init(valid:)) {
                start(url)
            }
        }
        return zip(urls, results).map { url, result in
            var attempt =
                result
                ?? Survey.Attempt(
                    url: url,
                    failure: ConnectionFailure(
                        .timedOut, description: "no response from \(url) in time"))
            attempt.isGiven = endpoints.urls.contains(url)
            return attempt
        }
    }

    /// Like `run`, but asks again while the leader seems to be changing; members pause between their rounds.
    func runUntilSettled(until deadline: UInt64) -> [Survey.Attempt] {
        var attempts = run(until: deadline)
        while MonotonicClock.nanoseconds < deadline, Survey(attempts: attempts).mayBeChangingLeader
        {
            let again = run(until: deadline)
            // A round that the deadline has cut short would show members as down.
            guard MonotonicClock.nanoseconds < deadline else { break }
            attempts = again
        }
        return attempts
    }

    private static func query(
        _ url: EndpointURL, _ endpoints: EndpointFlags, _ request: ReportRequest,
        until deadline: UInt64
    )
        -> Survey.Attempt
    {
        let target = endpoints.target(url)
        do throws(ClientError) {
            let client = try GRPCClient(to: target)
            // A login needs a quorum, so log in only if the server requires it.
            var token = ""
            func call<Response: WireDecodable>(_ method: Method) throws(ClientError) -> Response {
                let message = method == .report ? request.encoded() : []
                do throws(ClientError) {
                    return try client.call(method, message, token: token)
                } catch .refused(let status)
                    where status == EtcdError.userNameEmpty.status && token.isEmpty
                {
                    token = try endpoints.logIn(client, at: url)
                    return try client.call(method, message, token: token)
                }
            }
            do throws(ClientError) {
                var response: ClusterReport = try call(.report)
                if token.isEmpty, response.reports.contains(where: \.hidesNames),
                    response.reports[0].state == .healthy,
                    case .success(let login) = Result(catching: {
                        try endpoints.logIn(client, at: url)
                    }),
                    !login.isEmpty
                {
                    token = login
                    response = try call(.report)
                }
                guard !response.reports.isEmpty else {
                    throw .protocolError(reason: "its report is empty")
                }
                // One history needs one clock, and `--since` refers to this host's.
                let now = WallClock.nanosecondsSince1970 / 1_000_000
                for index in response.reports.indices where request.hasAllEvents {
                    response.reports[index].events?.adjust(receivedAt: now)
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
}
