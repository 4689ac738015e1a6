// DiscoveryEndpoints.swift: a discovery service on the client port, for bootstrapping other clusters.
// Belongs here: the accepted requests and their limits. Never here: keys and watches of API v2 (V2Exchange.swift).
// Source: the public service's protocol: GET /new?size=3 returns the URL of a token, which holds _config/size and one
// key per member. As in that service, tokens are stored in the API v2 tree under /_etcd/registry.
//
// A client that knows a token may read and add keys under it, but cannot change or delete them, or reach other keys.
// With authentication enabled, only creating a token needs a user, because initial members have no credentials.

internal import Calls
internal import Etcd
internal import Member
internal import Services
internal import Transport
internal import V2Store

/// Serves discovery requests on one event loop.
final class DiscoveryEndpoints {
    private let router: RequestRouter
    private let statistics: V2Statistics
    private let observer: CallObserver
    private let logins: V2Logins
    /// Expires tokens when API v2 is disabled; otherwise `V2Endpoints` expires them.
    private let ticker: V2Ticker?

    /// The allowed number of initial members; a larger cluster is slower but no safer.
    private static let sizeRange = 1...9
    private static let defaultSize = 3
    private static let tokensMax = 1000
    /// Maximum registrations per token, including those beyond the requested cluster size.
    private static let registrationsMax = 100
    private static let registrationBytesMax = 16 << 10
    /// One day; a cluster that has not bootstrapped by then needs a new token.
    private static let tokenTTLSeconds: Int64 = 86_400
    /// A token with less time left refuses registrations: a key written after the token expired would never expire.
    private static let remainingSecondsMin: Int64 = 60

    init(router: RequestRouter, statistics: V2Statistics, observer: CallObserver, expiresKeys: Bool)
    {
        self.router = router
        self.statistics = statistics
        self.observer = observer
        logins = V2Logins(router: router)
        ticker = expiresKeys ? V2Ticker(router: router) { _ in } : nil
        ticker?.run()
    }

    /// Whether a path is /new or begins with a token.
    static func owns(_ path: String) -> Bool {
        path == "/new" || token(of: path) != nil
    }

    private static func token(of path: String) -> V2Token? {
        path.hasPrefix("/")
            ? V2Token(path.utf8.dropFirst().prefix { $0 != UInt8(ascii: "/") }) : nil
    }

    /// - Parameter headers: added to every response on this port.
    func open(_ request: HTTPRequest, _ stream: HTTPStream, headers: [(String, String)]) {
        let token = Self.token(of: request.path)
        // A token is a secret, so requests that contain one are not logged.
        let exchange = V2Exchange(
            request: request, stream: stream, router: router, statistics: statistics,
            headers: headers,
            observer: token == nil ? observer : nil)
        guard let token else { return admit(exchange) { [self] in createToken(exchange, $0) } }
        let client = V2Client(discoveryToken: token, load: request.peer.load)
        let name = request.path.dropFirst(1 + token.text.utf8.count)
        let path = String(decoding: token.path.text, as: UTF8.self) + name
        switch request.method {
        case "GET" where Self.isReadable(name): read(exchange, path, token, client)
        case "GET": exchange.respond(404, text: "404 page not found")
        case "PUT" where Self.isMember(name): register(exchange, path, token, client)
        default: exchange.respond(405, text: "Method Not Allowed", [("allow", "GET, PUT")])
        }
    }

    /// Whether the path after a token may be read; the allowlist prevents path traversal.
    private static func isReadable(_ name: Substring) -> Bool {
        ["", "/", "/_config", "/_config/size"].contains(name) || isMember(name)
    }

    /// Whether the path after a token is a member ID.
    private static func isMember(_ name: Substring) -> Bool {
        name.hasPrefix("/") && V2Token.isMemberID(Array(name.utf8.dropFirst()))
    }

    // MARK: /new

    /// Calls `next` if authentication is disabled or succeeds; permissions are checked later, for each path.
    private func admit(_ exchange: V2Exchange, _ next: @escaping (V2Client) -> Void) {
        exchange.admit(
            by: logins, isPublic: false,
            refuse: { refusal in
                switch refusal {
                case .failure(let status): exchange.respond(503, text: status.message)
                case .credentials, .password:
                    exchange.respond(401, text: Self.authenticationRequiredMessage)
                }
            }, next)
    }

    private static let authenticationRequiredMessage =
        "authentication is enabled: send the request as root (curl -u root:PASSWORD). The URL then needs no user"

    private static let tooManyTokensMessage =
        "there are \(tokensMax) tokens: try again once some have expired"
    private static let tooManyMembersMessage = "too many members have registered"

    private func createToken(_ exchange: V2Exchange, _ client: V2Client) {
        guard exchange.isAllowed("GET", "PUT", "POST") else { return }
        let text = exchange.request.query.first { $0.0 == "size" }?.1 ?? "\(Self.defaultSize)"
        guard let size = Int(text), Self.sizeRange.contains(size) else {
            return exchange.respond(
                400,
                text: "size is the number of initial members, \(Self.sizeRange.lowerBound) to "
                    + "\(Self.sizeRange.upperBound)")
        }
        list(exchange, V2Token.registry, client) { [self] directory in
            guard (directory?["nodes"]?.elements ?? []).count < Self.tokensMax else {
                return exchange.respond(503, text: Self.tooManyTokensMessage)
            }
            let token = V2Token(
                bytes: (0..<V2Token.byteCount).map { _ in UInt8.random(in: .min ... .max) })
            var createDirectory = Self.createCommand(token.path)
            createDirectory.isDirectory = true
            createDirectory.entriesMax = UInt64(Self.tokensMax)
            createDirectory.timeToLive = UInt64(Self.tokenTTLSeconds)
            var config = Self.createCommand(
                V2Path(.keys, text: token.path.text + "/_config/size".utf8))
            config.value = Bytes(Array("\(size)".utf8))
            change(exchange, createDirectory, client) { [self] in
                change(exchange, config, client) {
                    let request = exchange.request
                    let scheme = request.peer.isTLS ? "https" : "http"
                    exchange.respond(
                        200,
                        Array("\(scheme)://\(request.header("host") ?? "")/\(token.text)".utf8),
                        type: "text/plain; charset=utf-8")
                }
            }
        }
    }

    private static func createCommand(_ path: V2Path) -> V2Command {
        var command = V2Command(.put, path: path)
        command.previousExists = false
        return command
    }

    /// Executes a command, and calls `next` if it succeeds; otherwise responds with the error.
    private func change(
        _ exchange: V2Exchange, _ command: V2Command, _ client: V2Client,
        _ next: @escaping () -> Void
    ) {
        exchange.call = router.changeV2(command, by: client) { result in
            switch result {
            case .success(let response) where response.refusal == .directoryFull:
                exchange.respond(503, text: Self.tooManyTokensMessage)
            case .success(let response) where response.error == nil: next()
            case .success(let response): exchange.refuse(response.error ?? V2Error(.raftInternal))
            case .failure(let status): exchange.respond(503, text: status.message)
            }
        }
    }

    // MARK: tokens

    private func read(
        _ exchange: V2Exchange, _ path: String, _ token: V2Token, _ client: V2Client
    ) {
        do throws(V2Error) {
            let request = try V2KeysRequest(exchange.request, path: Array(path.utf8))
            guard case .watch = request else { return exchange.run(request, by: client) }
            // Check that the token exists, so that a made-up token cannot hold a watch or cause a scan of the event
            // history.
            list(exchange, token.path, client) { directory in
                guard directory != nil else {
                    return exchange.refuse(V2Error(.keyNotFound, cause: "/\(token.text)"))
                }
                exchange.run(request, by: client)
            }
        } catch {
            exchange.refuse(error)
        }
    }

    private func register(
        _ exchange: V2Exchange, _ path: String, _ token: V2Token, _ client: V2Client
    ) {
        let given: Bytes
        do throws(V2Error) {
            guard
                case .change(let command) = try V2KeysRequest(
                    exchange.request, path: Array(path.utf8)),
                command.operation == .create, command.value.count <= Self.registrationBytesMax
            else { return exchange.respond(403, text: "a member can only be added") }
            given = command.value
        } catch {
            return exchange.refuse(error)
        }
        list(exchange, token.path, client) { directory in
            guard let directory, let remainingSeconds = directory["ttl"]?.integer,
                remainingSeconds >= Self.remainingSecondsMin
            else { return exchange.refuse(V2Error(.keyNotFound, cause: "/\(token.text)")) }
            guard (directory["nodes"]?.elements ?? []).count < Self.registrationsMax else {
                return exchange.respond(403, text: Self.tooManyMembersMessage)
            }
            var command = Self.createCommand(V2Path(.keys, text: path.utf8))
            command.value = given
            exchange.keys = .change(command)
            exchange.client = client
            // The leader enforces the limit; the check above only saves a write. The extra entry is _config.
            command.entriesMax = UInt64(Self.registrationsMax + 1)
            exchange.call = self.router.changeV2(command, by: client) { result in
                if case .success(let response) = result, response.refusal == .directoryFull {
                    return exchange.respond(403, text: Self.tooManyMembersMessage)
                }
                exchange.respond(result, to: .create)
            }
        }
    }

    /// Reads a directory linearizably, and passes it to `next`; passes nil if it does not exist.
    private func list(
        _ exchange: V2Exchange, _ path: V2Path, _ client: V2Client,
        _ next: @escaping (JSONValue?) -> Void
    ) {
        let need = V2AccessRequirement(
            path, endsWithSlash: false, isWriting: false, isRecursive: false)
        exchange.call = router.readV2(
            path, need, isRecursive: false, isLinearizable: true, by: client
        ) { result in
            switch result {
            case .failure(let status): exchange.respond(503, text: status.message)
            case .success(let response):
                if let error = response.error {
                    return error.code == .keyNotFound ? next(nil) : exchange.refuse(error)
                }
                do throws(JSONError) {
                    next(try JSONValue(response.body.array)["node"])
                } catch {
                    exchange.respond(500, text: "\(error)")
                }
            }
        }
    }
}
