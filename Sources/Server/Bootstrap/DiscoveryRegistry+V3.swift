// DiscoveryRegistry+V3.swift: a client for an etcd with API v3 at which the initial members register.
// Belongs here: its keys, requests and responses. Never here: when they are sent (DiscoveryRegistry.swift).
// Source: etcd 3.6's v3 discovery: /_etcd/registry/TOKEN/_config/size, /_etcd/registry/TOKEN/members/ID.

internal import Calls
internal import Etcd
internal import Member
internal import Settings
internal import Transport

/// The v3 keys of one discovery token.
struct V3DiscoveryRegistry: DiscoveryRegistry {
    private let settings: RegistrySettings
    private let targets: [ClientTarget]
    private let prefix: String

    var location: String { settings.endpoints.joined(separator: ",") }

    init(_ settings: RegistrySettings) throws(RegistryError) {
        self.settings = settings
        prefix = "/_etcd/registry/\(settings.token)"
        var tls = ClientTLS()
        tls.trustedCAFile = settings.trustedCAFile
        tls.certificateFile = settings.certFile
        tls.keyFile = settings.keyFile
        tls.skipsVerification = settings.insecureSkipTLSVerify
        let hasFiles = !settings.trustedCAFile.isEmpty || !settings.certFile.isEmpty
        let scheme: EndpointURL.Scheme = hasFiles || !settings.insecureTransport ? .https : .http
        var targets: [ClientTarget] = []
        for text in settings.endpoints {
            do throws(ValueError) {
                let url = try EndpointURL(endpoint: text, defaultScheme: scheme)
                targets.append(
                    ClientTarget(
                        host: url.host, port: url.scheme.isUnix ? nil : url.port,
                        tls: url.scheme.isSecure ? tls : nil))
            } catch {
                // Do not quote the endpoint, which may contain a password.
                throw .refused(
                    "--discovery-endpoints: endpoint \(targets.count + 1): expected \(error.expected)"
                )
            }
        }
        self.targets = targets
    }

    func size() throws(RegistryRequestError) -> String? {
        let request = RangeRequest.with { $0.key = Bytes("\(prefix)/_config/size".utf8Bytes) }
        let found = try range(request).first
        return found.map { String(decoding: $0.value.array, as: UTF8.self) }
    }

    func registrations() throws(RegistryRequestError) -> [Registration] {
        let request = RangeRequest.with { ($0.key, $0.rangeEnd) = members }
        return try range(request).map { kv in
            Registration(
                id: String(decoding: kv.key.array.dropFirst(members.key.count), as: UTF8.self),
                text: String(decoding: kv.value.array, as: UTF8.self), order: kv.createRevision)
        }
    }

    func register(id: String, text: String) throws(RegistryRequestError) {
        let request = PutRequest.with {
            $0.key = Bytes("\(prefix)/members/\(id)".utf8Bytes)
            $0.value = Bytes(text.utf8Bytes)
        }
        _ = try sendRequest(.put, request.encoded())
    }

    func awaitRegistration(after order: Int64) {
        let request = WatchCreateRequest.with {
            ($0.key, $0.rangeEnd) = members
            $0.startRevision = order + 1
        }
        for target in targets {
            do throws(ClientError) {
                let client = try GRPCClient(to: target)
                try client.begin(
                    Method.watch.path, WatchRequest.create(request).encoded(),
                    token: try logIn(client), timeoutMilliseconds: Self.watchMilliseconds)
                // The first message only confirms that the watch was created.
                if try client.next() != nil { _ = try client.next() }
                return
            } catch {
                // The watch's timeout arrives here too. The next call of `registrations()` reports any lasting error.
                if case .refused = error { return }
            }
        }
    }

    private static let watchMilliseconds = 10_000

    /// The key range of all member registrations; "0" is the character after "/".
    private var members: (key: Bytes, rangeEnd: Bytes) {
        (Bytes("\(prefix)/members/".utf8Bytes), Bytes("\(prefix)/members0".utf8Bytes))
    }

    private func range(_ request: RangeRequest) throws(RegistryRequestError) -> [WireKeyValue] {
        let bytes = try sendRequest(.range, request.encoded())
        do throws(WireError) {
            return try ReceivedRangeResponse(decoding: bytes).kvs
        } catch {
            throw .permanent(.badEndpoint("cannot decode a response from \(location): \(error)"))
        }
    }

    /// Sends a request to the first reachable endpoint.
    private func sendRequest(_ method: Method, _ request: [UInt8]) throws(RegistryRequestError)
        -> [UInt8]
    {
        var reasons: [String] = []
        for target in targets {
            do throws(ClientError) {
                let client = try GRPCClient(to: target)
                return try call(client, method, request, token: try logIn(client))
            } catch {
                guard case .unreachable(let reason) = RegistryRequestError(error) else {
                    throw RegistryRequestError(error)
                }
                reasons.append(reason)
            }
        }
        throw .unreachable(reasons.joined(separator: "; "))
    }

    /// Logs in and returns the auth token; empty if no user is configured.
    private func logIn(_ client: GRPCClient) throws(ClientError) -> String {
        let (name, password) = settings.user.splitOnce(at: ":")
        guard !name.isEmpty else { return "" }
        let login = AuthenticateRequest.with {
            $0.name = name
            $0.password = password ?? settings.password
        }
        let response = try call(client, .authenticate, login.encoded(), token: "")
        do throws(WireError) {
            return try ReceivedAuthenticateResponse(decoding: response).token
        } catch {
            throw .protocolError(reason: "cannot decode the authentication response: \(error)")
        }
    }

    private func call(
        _ client: GRPCClient, _ method: Method, _ request: [UInt8], token: String
    ) throws(ClientError) -> [UInt8] {
        let limit = settings.requestTimeout.milliseconds
        try client.begin(
            method.path, request, token: token,
            timeoutMilliseconds: limit > 0 ? Int(clamping: limit) : nil)
        guard let response = try client.next(), try client.next() == nil else {
            throw .protocolError(reason: "the call returned no response")
        }
        return response
    }
}
