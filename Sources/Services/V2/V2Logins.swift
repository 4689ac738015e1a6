// V2Logins.swift: authenticates API v2 requests.
// Belongs here: the name and password that v2 clients send with each request. Never here: verifying passwords
// (Auth/LoginService.swift), permissions (RequestRouter+V2.swift, V2Store).
// While v3 auth is enabled, the credentials are those of a v3 user; otherwise those of a v2 user.

package import Calls
internal import Etcd
internal import Member
internal import V2Store

/// Why a v2 request was not authenticated.
package enum V2Refusal: Error {
    /// The credentials are missing, malformed or insufficient.
    case credentials
    /// The name or password is wrong.
    case password(name: String)
    /// The credentials could not be checked.
    case failure(RPCStatus)
}

/// Authenticates v2 clients; confined to its event loop.
package final class V2Logins {
    private let router: RequestRouter
    /// The v3 token from each login with Basic credentials, keyed by a digest of the header; never iterated.
    private var tokens: [[UInt8]: String] = [:]
    /// The auth revision at which `tokens` were issued.
    ///
    /// The tokens are dropped when the revision changes, or an old password would keep working through its cached JWT.
    private var revision: UInt64 = 0

    private static let tokensMax = 1000

    package init(router: RequestRouter) {
        self.router = router
    }

    /// Authenticates a client, and passes the result to `next`.
    ///
    /// - Parameters:
    ///   - authorization: the Authorization header: a v3 token, or Basic credentials.
    ///   - isPublic: whether v2 auth allows the request without credentials.
    /// - Returns: the pending login, or nil if there is none to wait for.
    package func admit(
        authorization: String?, from peer: PeerInfo, isPublic: Bool,
        _ next: @escaping (Result<V2Client, V2Refusal>) -> Void
    ) -> (any ServiceCall)? {
        let commonName = peer.certificateCommonName
        let anonymous = V2Client(
            credentials: Credentials(of: peer), load: peer.load, remoteAddress: peer.address)
        do throws(CallFailure) {
            guard try router.auth.isEnabled() else {
                guard !isPublic else {
                    next(.success(anonymous))
                    return nil
                }
                return try identify(authorization, commonName, anonymous, next)
            }
        } catch {
            next(.failure(.failure(error.status)))
            return nil
        }
        guard let authorization, let login = AuthenticateRequest(authorization: authorization)
        else {
            let credentials = anonymous.credentials.naming(
                token: authorization, commonName: commonName)
            next(check(credentials, of: anonymous))
            return nil
        }
        let revision = router.auth.state.revision
        if self.revision != revision {
            tokens = [:]
            self.revision = revision
        }
        let digest = SHA256.of(Array(authorization.utf8))
        if let token = tokens[digest] {
            let known = check(anonymous.credentials.naming(token: token), of: anonymous)
            if case .success = known {
                next(known)
                return nil
            }
        }
        return router.callV3(.authenticate, login, by: anonymous) { [self] in
            next(completeLogin($0, digest, asOf: revision, anonymous, name: login.name))
        }
    }

    private func completeLogin(
        _ result: Result<ReceivedAuthenticateResponse, RPCStatus>, _ digest: [UInt8],
        asOf revision: UInt64, _ anonymous: V2Client, name: String
    ) -> Result<V2Client, V2Refusal> {
        switch result {
        case .success(let response):
            if tokens.count >= Self.tokensMax { tokens = [:] }
            if self.revision == revision { tokens[digest] = response.token }
            return check(anonymous.credentials.naming(token: response.token), of: anonymous)
        case .failure(EtcdError.authenticationFailed.status):
            return .failure(.password(name: name))
        case .failure(let status): return .failure(.failure(status))
        }
    }

    private func check(_ credentials: Credentials, of anonymous: V2Client) -> Result<
        V2Client, V2Refusal
    > {
        let client = V2Client(
            credentials: credentials, load: anonymous.load, remoteAddress: anonymous.remoteAddress)
        do throws(CallFailure) {
            try router.admitV2(client)
            return .success(client)
        } catch {
            let refusals: [EtcdError] = [
                .userNameEmpty, .userNotFound, .permissionDenied, .invalidAuthToken,
            ]
            return .failure(
                refusals.contains { $0.status == error.status }
                    ? .credentials : .failure(error.status))
        }
    }

    // MARK: v2 users

    /// Authenticates a client as a v2 user, if v2 auth is enabled.
    private func identify(
        _ authorization: String?, _ commonName: String?, _ anonymous: V2Client,
        _ next: @escaping (Result<V2Client, V2Refusal>) -> Void
    ) throws(CallFailure) -> (any ServiceCall)? {
        guard let authorization else {
            next(.success(try identifyByCertificate(commonName, anonymous)))
            return nil
        }
        let given = AuthenticateRequest(authorization: authorization)
        guard let user = try router.userV2(given?.name.utf8Bytes ?? []) else {
            next(.success(anonymous))
            return nil
        }
        guard let given else {
            next(.failure(.credentials))
            return nil
        }
        let call = router.callV2(anonymous) { (result: Result<V2Response, RPCStatus>) in
            switch result {
            case .success: next(.success(anonymous.authenticated(user)))
            case .failure(EtcdError.authenticationFailed.status):
                next(.failure(.password(name: given.name)))
            case .failure(let status): next(.failure(.failure(status)))
            }
        }
        do throws(CallFailure) {
            try router.logins.check(
                given.password.utf8Bytes, user.hash.array, of: user.name.array, for: call
            ) { call.finish(.ok) }
        } catch {
            call.finish(error.status)
        }
        return call.isOpen ? call : nil
    }

    /// Authenticates the v2 user that a certificate names; without such a user, the client stays anonymous.
    private func identifyByCertificate(
        _ commonName: String?, _ anonymous: V2Client
    ) throws(CallFailure) -> V2Client {
        guard router.auth.settings.trustsCertificates, let commonName,
            let user = try router.userV2(commonName.utf8Bytes), !user.hash.isEmpty
        else { return anonymous }
        return anonymous.authenticated(V2Login(name: user.name.array, hash: []))
    }
}

extension V2Client {
    fileprivate func authenticated(_ login: V2Login) -> V2Client {
        V2Client(
            credentials: credentials, load: load, remoteAddress: remoteAddress, login: login)
    }
}

extension AuthenticateRequest {
    /// Parses a Basic Authorization header; nil if the header has another form.
    package init?(authorization: String) {
        let scheme = "basic "
        guard authorization.lowercased().hasPrefix(scheme),
            let bytes = Base64.decode(Array(authorization.utf8.dropFirst(scheme.utf8.count))),
            let colon = bytes.firstIndex(of: UInt8(ascii: ":"))
        else { return nil }
        self = .with {
            $0.name = String(decoding: bytes[..<colon], as: UTF8.self)
            $0.password = String(decoding: bytes[(colon + 1)...], as: UTF8.self)
        }
    }
}
