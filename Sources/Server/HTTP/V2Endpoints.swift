// V2Endpoints.swift: routing and authentication of API v2 requests on one event loop.
// Belongs here: routes. Never here: the responses (V2Exchange.swift, V2Endpoints+*.swift).
// Source: etcd 3.5 with --enable-v2.

internal import Calls
internal import Etcd
internal import Member
internal import Services
internal import Transport
internal import V2Store

/// Serves the paths of API v2 on one event loop.
final class V2Endpoints {
    let router: RequestRouter
    let statistics: V2Statistics
    let peers: PeerMetrics
    private let observer: CallObserver
    private let logins: V2Logins
    private let ticker: V2Ticker?

    /// - Parameter expiresKeys: whether this loop checks for expired keys; true for one loop per member.
    init(
        router: RequestRouter, statistics: V2Statistics, peers: PeerMetrics, observer: CallObserver,
        expiresKeys: Bool
    ) {
        self.router = router
        self.observer = observer
        self.peers = peers
        self.statistics = statistics
        logins = V2Logins(router: router)
        ticker =
            expiresKeys
            ? V2Ticker(router: router) { [statistics] in _ = statistics.leaderSince($0) } : nil
        ticker?.run()
    }

    static func owns(_ path: String) -> Bool { isPath(path, in: "/v2") }

    /// - Parameter headers: added to every response on this port.
    func open(_ request: HTTPRequest, _ stream: HTTPStream, headers: [(String, String)]) {
        let exchange = V2Exchange(
            request: request, stream: stream, router: router, statistics: statistics,
            headers: headers,
            observer: observer)
        let path: [UInt8]
        do throws(V2Form.Malformed) {
            path = try V2Form.decode(Array(request.path.utf8)[...], plusIsSpace: false)
        } catch {
            return exchange.respond(400, text: "400 Bad Request")
        }
        let needed = Self.rights(for: request)
        guard router.context.signer == nil || request.peer.rights >= needed else {
            return exchange.respond(403, message: needed.refusal.rawValue)
        }
        let keys = "/v2/keys"
        let members = "/v2/members"
        let accounts = "/v2/auth"
        switch request.path {
        case let text where Self.isPath(text, in: keys):
            serveKeys(exchange, path: Array(path.dropFirst(keys.utf8.count)))
        case let text where Self.isPath(text, in: members):
            let isRead = ["GET", "HEAD"].contains(request.method)
            admit(exchange, isPublic: isRead) { [self] client in
                let name = String(
                    decoding: path.dropFirst(members.utf8.count + 1), as: UTF8.self)
                guard !isRead else { return serveMembers(exchange, client, name: name) }
                admitRoot(exchange, client) { [self] in serveMembers(exchange, client, name: name) }
            }
        case let text where Self.isPath(text, in: accounts):
            serveAccounts(exchange, path: Array(path.dropFirst(accounts.utf8.count)))
        case "/v2/machines":
            admit(exchange, isPublic: true) { [self] _ in serveMachines(exchange) }
        case "/v2/stats/store":
            admit(exchange, isPublic: true) { [self] _ in serveStoreStatistics(exchange) }
        case "/v2/stats/self":
            admit(exchange, isPublic: true) { [self] _ in serveOwnStatistics(exchange) }
        case "/v2/stats/leader":
            admit(exchange, isPublic: true) { [self] _ in serveLeaderStatistics(exchange) }
        default: exchange.respond(404, text: "404 page not found")
        }
    }

    /// The rights that a request needs with a managed CA; whatever is not known to be harmless needs the most.
    private static func rights(for request: HTTPRequest) -> Rights {
        let isRead = ["GET", "HEAD"].contains(request.method)
        if isPath(request.path, in: "/v2/keys") { return .application }
        guard isPath(request.path, in: "/v2/auth") else {
            return isRead ? .application : .administrator
        }
        return !isRead ? .operator : request.path == "/v2/auth/enable" ? .application : .snapshots
    }

    private static func isPath(_ path: String, in directory: String) -> Bool {
        guard path.hasPrefix(directory) else { return false }
        let next = path.utf8.dropFirst(directory.utf8.count).first
        return next == nil || next == UInt8(ascii: "/")
    }

    private func serveKeys(_ exchange: V2Exchange, path: [UInt8]) {
        guard exchange.isAllowed("HEAD", "GET", "PUT", "POST", "DELETE") else { return }
        do throws(V2Error) {
            let request = try V2KeysRequest(exchange.request, path: path)
            exchange.keys = request
            admit(exchange) { exchange.run(request, by: $0) }
        } catch {
            exchange.refuse(error)
        }
    }

    /// Authenticates the client and calls `next`, or refuses the request.
    ///
    /// - Parameter isPublic: whether v2 auth allows this request for every client.
    func admit(
        _ exchange: V2Exchange, isPublic: Bool = false, _ next: @escaping (V2Client) -> Void
    ) {
        exchange.admit(by: logins, isPublic: isPublic, refuse: { Self.refuse(exchange, $0) }, next)
    }

    private static func refuse(_ exchange: V2Exchange, _ refusal: V2Refusal) {
        let isForKeys = isPath(exchange.request.path, in: "/v2/keys")
        switch refusal {
        case .credentials where isForKeys, .password where isForKeys:
            exchange.refuse(V2Error.credentials)
        case .credentials, .password:
            let refusal = V2AccountRefusal.credentials
            exchange.respond(refusal.status, message: refusal.text)
        case .failure(let status) where isForKeys: exchange.refuse(status)
        case .failure(let status): exchange.respond(500, message: status.message)
        }
    }
}
