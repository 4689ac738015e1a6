// Endpoints.swift: the non-gRPC HTTP endpoints of the client port: health, version, metrics.
// Belongs here: paths, checks, texts. Never here: sockets (Transport).
// Source: etcd's HTTP endpoints: /health, /livez, /readyz, /version, /metrics, with their query parameters.

internal import Calls
internal import Etcd
internal import Formatting
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Services
internal import Settings
internal import Storage
internal import Synchronization
internal import Transport

/// The paths that a listener serves.
enum EndpointSet: Sendable {
    /// All paths, with CORS headers and the Host check.
    case client
    /// The paths for health probes and metrics scrapers.
    case metrics
}

/// Serves HTTP requests on one event loop.
final class Endpoints: HTTPHandler {
    private let set: EndpointSet
    private let router: RequestRouter
    /// Nil if the JSON gateway is disabled on this listener.
    private let gateway: Gateway?
    /// Nil if API v2 is disabled on this listener.
    private let v2: V2Endpoints?
    /// Nil if the discovery service is disabled on this listener.
    private let discovery: DiscoveryEndpoints?
    /// Nil if the status page is disabled.
    var page: StatusPage?
    /// Warns operators when a client requests API v2 while it is disabled.
    var v2Hint: RateLimitedWarning?
    private let metrics: Metrics
    private let corsOrigins: [String]
    /// The CORS headers of every response if all origins are allowed; otherwise nil.
    private let wildcardCORSHeaders: [(String, String)]?
    private let hostWhitelist: [String]

    init(
        set: EndpointSet, router: RequestRouter, gateway: Gateway?, v2: V2Endpoints? = nil,
        discovery: DiscoveryEndpoints? = nil, metrics: Metrics, corsOrigins: [String],
        hostWhitelist: [String]
    ) {
        self.set = set
        self.router = router
        self.gateway = gateway
        self.v2 = v2
        self.discovery = discovery
        self.metrics = metrics
        self.corsOrigins = corsOrigins
        wildcardCORSHeaders = corsOrigins.contains("*") ? Self.corsHeaders(for: "*") : nil
        self.hostWhitelist = hostWhitelist
    }

    /// Dispatches a request to the gateway, API v2 or the discovery service; returns false if none of them serves it.
    func open(_ request: HTTPRequest, _ stream: HTTPStream) -> Bool {
        guard request.method != "OPTIONS", isHostAllowed(request) else { return false }
        if let v2, V2Endpoints.owns(request.path), !stream.isWebSocket {
            v2.open(request, stream, headers: corsHeaders(request))
            return true
        }
        if let discovery, DiscoveryEndpoints.owns(request.path), !stream.isWebSocket {
            discovery.open(request, stream, headers: corsHeaders(request))
            return true
        }
        guard let gateway, GatewayRoutes.owns(request.path) else { return false }
        let origin = request.header("origin")
        gateway.open(
            request, stream, headers: corsHeaders(request),
            acceptsCookie: origin.map { corsOrigins.contains($0) } ?? false)
        return true
    }

    /// Terminates a long-lived response, such as a watch, because the listener is draining.
    func stopping(_ stream: HTTPStream) {
        (stream.context as? V2Exchange)?.stop()
        gateway?.stopping(stream)
    }

    /// Handles the client's half-close, which terminates long-lived responses.
    func halfClosed(_ stream: HTTPStream) {
        (stream.context as? V2Exchange)?.halfClosed()
        gateway?.halfClosed(stream)
    }

    /// Cancels a streamed response whose client has disconnected.
    func closed(_ stream: HTTPStream) {
        (stream.context as? V2Exchange)?.clientDisconnected()
        gateway?.closed(stream)
    }

    func received(_ stream: HTTPStream, _ message: [UInt8]) { gateway?.received(stream, message) }
    func drained(_ stream: HTTPStream) { gateway?.drained(stream) }

    func rejection(tooLarge request: HTTPRequest) -> HTTPResponse {
        guard let gateway, GatewayRoutes.owns(request.path), isHostAllowed(request) else {
            return Endpoints.text(413, "Request Entity Too Large\n")
        }
        return gateway.tooLargeResponse(headers: corsHeaders(request))
    }

    /// Whether a request may upgrade to a WebSocket, which only the gateway's paths support.
    ///
    /// Browsers do not apply CORS to WebSockets, so the origin is checked here.
    func accepts(webSocket request: HTTPRequest) -> Bool {
        guard gateway != nil, GatewayRoutes.owns(request.path), isHostAllowed(request) else {
            return false
        }
        guard let origin = request.header("origin") else { return true }
        return corsOrigins.contains("*") || corsOrigins.contains(origin)
    }

    /// Serves a request; `respond` may be called in a later turn.
    func handle(_ request: HTTPRequest, respond: @escaping (HTTPResponse) -> Void) {
        guard set == .client else { return route(request, respond) }
        guard isHostAllowed(request) else {
            return respond(Endpoints.text(421, "Misdirected Request\n"))
        }
        let headers = corsHeaders(request)
        guard request.method != "OPTIONS" else {
            return respond(HTTPResponse(status: 200, headers: headers))
        }
        route(request) { response in
            var response = response
            response.headers += headers
            respond(response)
        }
    }

    private func route(_ request: HTTPRequest, _ respond: @escaping (HTTPResponse) -> Void) {
        let path = request.path
        let client = request.peer.address
        if path == "/health" { return health(request, respond) }
        if path == "/metrics" {
            guard router.context.admits(report: Self.metricsBytes, client: client) else {
                return respond(Self.overloaded)
            }
            metrics.v2?.noteExpired(router)
            metrics.quotas.refresh(hidingNames: !router.seesNames(Credentials()))
            metrics.server.refreshAlarms(router.context)
            return KeyCount(router: router, metrics: metrics.mvcc).refresh { [metrics] in
                let type = ("content-type", Metrics.contentType)
                respond(HTTPResponse(status: 200, headers: [type], body: metrics.exposition()))
            }
        }
        if path == "/version", set == .client {
            return getOnly(request, respond) { respond(Endpoints.version) }
        }
        if path == "/debug/vars", set == .client {
            return getOnly(request, respond) { respond(debugVariables) }
        }
        for probe in Probe.allCases where path == probe.path || path.hasPrefix(probe.path + "/") {
            return run(probe, request, respond)
        }
        if let page, StatusPage.owns(path) {
            return getOnly(request, respond) {
                page.respond(to: path, seesNames: router.seesNames(Credentials())) {
                    [router] response in
                    let fits = router.context.admits(report: response.body.count, client: client)
                    respond(fits ? response : Self.overloaded)
                }
            }
        }
        if set == .client, v2 == nil, path == "/v2" || path.hasPrefix("/v2/") {
            v2Hint?.log(
                "refused a request to API v2, which is off: set --enable-v2 on all members to serve it",
                ["remote": "\(request.peer.address)"], at: MonotonicClock.now)
        }
        respond(Endpoints.text(404, "404 page not found\n"))
    }

    /// Whether a path is for probes and operators, and so is served while the member turns clients away.
    ///
    /// `/version` is not: clients such as Patroni request it to choose a member.
    static func isDiagnostic(_ path: String) -> Bool {
        path == "/health" || path == "/metrics" || StatusPage.owns(path)
            || Probe.allCases.contains { path.hasPrefix($0.path) }
    }

    /// An upper bound on the size of a scrape, checked against the memory budget before the metrics are rendered.
    private static let metricsBytes = 256 << 10
    private static let overloaded = text(503, "the member is short of memory: retry later\n")

    private func getOnly(
        _ request: HTTPRequest, _ respond: (HTTPResponse) -> Void, _ body: () -> Void
    ) {
        guard request.method == "GET" else {
            var response = Endpoints.text(405, "Method Not Allowed\n")
            response.headers.append(("allow", "GET"))
            return respond(response)
        }
        body()
    }

    // MARK: /health

    private func health(_ request: HTTPRequest, _ respond: @escaping (HTTPResponse) -> Void) {
        getOnly(request, respond) {
            let excluded = request.query.filter { $0.0 == "exclude" }.map { $0.1 }
            checkHealth(excluded: excluded, isLocal: Endpoints.isLocal(request)) { reason in
                (reason == nil
                    ? self.metrics.server.healthSuccesses
                    : self.metrics.server.healthFailures).increment()
                respond(Endpoints.healthResponse(reason))
            }
        }
    }

    /// Whether the health check covers only this member, and does not require a leader.
    private static func isLocal(_ request: HTTPRequest) -> Bool {
        request.query.contains { $0.0 == "serializable" && $0.1 == "true" }
    }

    private static func healthResponse(_ reason: String?) -> HTTPResponse {
        let type = ("content-type", "text/plain; charset=utf-8")
        guard let reason else {
            return HTTPResponse(
                status: 200, headers: [type], body: Array(#"{"health":"true","reason":""}"#.utf8))
        }
        let text = #"{"health":"false","reason":\#(JSONText.quoted(reason))}"# + "\n"
        return HTTPResponse(status: 503, headers: [type], body: Array(text.utf8))
    }

    // In etcd's order: alarms, leader, one read.
    private func checkHealth(
        excluded: [String], isLocal: Bool, _ report: @escaping (String?) -> Void
    ) {
        let kinds = router.context.status.published.alarmKinds
        for kind in [AlarmType.noSpace, .corrupt] where !excluded.contains(kind.name) {
            // A restart of this member would not clear an alarm of its source.
            let isOnSource = !isLocal && router.context.status.relay.condition.hasSourceAlarm(kind)
            if kinds & 1 << UInt8(kind.rawValue) != 0 || isOnSource {
                return report("ALARM \(kind.name)")
            }
        }
        if !isLocal, router.context.status.raft.leader == nil { return report("RAFT NO LEADER") }
        // The alarm is missing if raising it needs a corrupt page. A liveness probe must not interrupt a repair.
        if !isLocal, router.context.status.corruption.hasLocalCorruption,
            !excluded.contains("CORRUPT")
        {
            return report("the database is corrupt or unreadable")
        }
        router.probeRead(linearizable: !isLocal, isLiveness: isLocal) { error in
            report(error.map { "RANGE ERROR:\($0)" })
        }
    }

    // MARK: /livez, /readyz

    private enum Probe: CaseIterable {
        case live, ready

        var path: String { self == .live ? "/livez" : "/readyz" }

        var checks: [String] {
            self == .live
                ? ["serializable_read"]
                : ["data_corruption", "serializable_read", "linearizable_read", "non_learner"]
        }
    }

    private func run(
        _ probe: Probe, _ request: HTTPRequest, _ respond: @escaping (HTTPResponse) -> Void
    ) {
        getOnly(request, respond) {
            var checks = probe.checks
            if request.path != probe.path {
                let name = String(request.path.dropFirst(probe.path.count + 1))
                guard checks.contains(name) else {
                    return respond(Endpoints.text(404, "404 page not found\n"))
                }
                checks = [name]
            }
            let excluded = request.query.filter { $0.0 == "exclude" }.map { $0.1 }
            checks.removeAll { excluded.contains($0) }
            let isVerbose = request.query.contains { $0.0 == "verbose" }
            runChecks(checks[...], of: probe, results: []) { [metrics] results in
                let type = String(probe.path.dropFirst())
                for result in results {
                    metrics.server.healthChecks.counter([
                        result.name, result.error == nil ? "success" : "error", type,
                    ]).increment()
                    metrics.server.lastHealthChecks.set(
                        [result.name, type], to: result.error == nil)
                }
                respond(Endpoints.probeResponse(results, isVerbose: isVerbose))
            }
        }
    }

    private typealias CheckResult = (name: String, error: String?)

    private func runChecks(
        _ left: ArraySlice<String>, of probe: Probe, results: [CheckResult],
        _ report: @escaping ([CheckResult]) -> Void
    ) {
        guard let name = left.first else { return report(results) }
        run(check: name, of: probe) { error in
            self.runChecks(left.dropFirst(), of: probe, results: results + [(name, error)], report)
        }
    }

    private func run(check name: String, of probe: Probe, _ report: @escaping (String?) -> Void) {
        switch name {
        case "data_corruption":
            let isCorrupt =
                router.context.status.published.isCorrupt
                || router.context.status.relay.condition.hasSourceAlarm(.corrupt)
            // Other members still serve, so a load balancer should skip this member until it is repaired.
            let isDatabaseCorrupt = router.context.status.corruption.hasLocalCorruption
            report(
                isCorrupt
                    ? "alarm activated: CORRUPT"
                    : isDatabaseCorrupt ? "the database is corrupt: it is being repaired" : nil)
        case "linearizable_read":
            router.probeRead(linearizable: true) { [metrics] error in
                let isClosed = metrics.awaitsClientPorts.load(ordering: .acquiring)
                report(error ?? (isClosed ? "the client ports are not open yet" : nil))
            }
        case "serializable_read":
            router.probeRead(linearizable: false, isLiveness: probe == .live, report)
        case "non_learner":
            report(router.context.status.raft.refusesAsLearner ? "not supported for learner" : nil)
        default: report(nil)
        }
    }

    private static func probeResponse(_ results: [CheckResult], isVerbose: Bool) -> HTTPResponse {
        var body = ""
        var isFailed = false
        for result in results {
            if let error = result.error {
                isFailed = true
                body += "[-]\(result.name) failed: \(error)\n"
            } else if isVerbose {
                body += "[+]\(result.name) ok\n"
            }
        }
        if isFailed {
            // A failure always shows the whole list.
            let passed = results.filter { $0.error == nil && !isVerbose }
            body += passed.map { "[+]\($0.name) ok\n" }.joined()
            return text(503, body + "\n")
        }
        return text(200, body + "ok\n")
    }

    // MARK: probes without a store

    /// The response of a member that is starting or stopping and has no store: live, but not ready.
    ///
    /// kubeadm's liveness probe must pass: it is `/health?serializable=true`, or `/livez` in newer releases.
    static func response(withoutStore request: HTTPRequest) -> HTTPResponse {
        let reason = "the member is starting or stopping"
        switch request.path {
        case "/livez": return text(200, "ok\n")
        case "/health": return healthResponse(isLocal(request) ? nil : reason)
        default: return text(503, "\(reason)\n")
        }
    }

    // MARK: helpers

    /// The body of /debug/vars: the subset of Go's expvar variables that applies to Martlet.
    private var debugVariables: HTTPResponse {
        let status = router.context.status
        let process = ProcessStatistics.read()
        let arguments = Flag.redacting(ProcessArguments.all).map(JSONText.quoted)
            .joined(separator: ",")
        let isLeading = status.raft.leader == router.context.identity.member
        let role = isLeading ? "StateLeader" : "StateFollower"
        let text = """
            {"cmdline":[\(arguments)],\
            "file_descriptor_limit":\(UInt64(process.maxFiles)),\
            "memstats":{"Sys":\(UInt64(process.residentBytes))},\
            "raft.status":{"id":"\(router.context.identity.member.idText)",\
            "term":\(status.raft.term.rawValue),"lead":"\(status.raft.leader?.idText ?? "0")",\
            "commit":\(status.raft.committed.rawValue),"applied":\(status.published.applied.rawValue),\
            "raftState":"\(role)"}}

            """
        return HTTPResponse(
            status: 200, headers: [("content-type", "application/json; charset=utf-8")],
            body: Array(text.utf8))
    }

    private static var version: HTTPResponse {
        let text = """
            {"etcdserver":"\(Product.etcdVersion)","etcdcluster":"\(Product.clusterVersion)",\
            "storage":"\(Product.storageVersion)"}
            """
        return HTTPResponse(
            status: 200, headers: [("content-type", "application/json")], body: Array(text.utf8))
    }

    private static func text(_ status: Int, _ body: String) -> HTTPResponse {
        HTTPResponse(
            status: status,
            headers: [
                ("content-type", "text/plain; charset=utf-8"),
                ("x-content-type-options", "nosniff"),
            ], body: Array(body.utf8))
    }

    private func corsHeaders(_ request: HTTPRequest) -> [(String, String)] {
        if let wildcardCORSHeaders { return wildcardCORSHeaders }
        guard let origin = request.header("origin"), corsOrigins.contains(origin) else { return [] }
        return Self.corsHeaders(for: origin)
    }

    private static func corsHeaders(for origin: String) -> [(String, String)] {
        [
            ("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"),
            ("access-control-allow-origin", origin),
            ("access-control-allow-headers", "accept, content-type, authorization"),
        ]
    }

    // Prevents DNS rebinding, by which a web page could reach a server on its user's private network.
    private func isHostAllowed(_ request: HTTPRequest) -> Bool {
        guard !request.peer.isTLS, !hostWhitelist.contains("*") else { return true }
        let host = request.header("host") ?? ""
        // Strip the port, and the brackets of an IPv6 address.
        let name =
            host.hasPrefix("[")
            ? host.dropFirst().prefix { $0 != "]" } : host.prefix { $0 != ":" }
        return hostWhitelist.contains(String(name))
    }
}

extension RequestRouter {
    /// Checks health by reading one key, which need not exist; reports the error text, or nil on success.
    func probeRead(
        linearizable: Bool, isLiveness: Bool = false, _ report: @escaping (String?) -> Void
    ) {
        // This loop could still read, but requests that need the hung loop are blocked.
        if let loop = context.status.threads.hungLoop {
            return report("\(Watchdog.name(of: loop)) is unresponsive")
        }
        // A restart would begin the wait for unreadable pages again, and so could prevent their repair from a peer.
        if isLiveness, context.status.corruption.readErrors != .absent,
            !context.status.raft.leadsAsSoleVoter
        {
            return report(nil)
        }
        if linearizable, context.status.published.access == .incomplete {
            return report(EtcdError.standbyIncomplete.rawValue)
        }
        // Corruption has checks of its own, which a caller may have excluded.
        let health = context.status.health
        if linearizable, health.state != .corrupt || health.turnsClientsAway,
            let reason = health.unreadiness
        {
            return report("this member \(reason)")
        }
        // A hung disk can block the replica too, which then cannot report it, and a sole voter reads without it.
        if linearizable, context.status.raft.leadsAsSoleVoter,
            let oldest = context.status.saves.oldestSave,
            context.environment.now.since(oldest) >= context.limits.requestTimeoutMilliseconds
        {
            return report("a disk write has stalled")
        }
        let call = InternalCall { status, _ in report(status.code == .ok ? nil : status.message) }
        do throws(CallFailure) {
            if linearizable {
                try replicaClient.whenLinearizable(call) { () throws(CallFailure) in
                    try self.probe(call)
                }
            } else {
                try probe(call)
            }
        } catch {
            call.finish(error.status)
        }
    }

    private func probe(_ call: InternalCall) throws(CallFailure) {
        // During bootstrap there is no database to read yet, which does not make this member unhealthy.
        guard context.status.published.totalBytes > 0 else { return call.finish(.ok) }
        _ = try context.reading { (reader, _) throws(StorageError) in
            try Bytes("health").withUnsafeBytes { (key) throws(StorageError) in
                try reader.record(of: key)
            }
        }
        call.finish(.ok)
    }
}
