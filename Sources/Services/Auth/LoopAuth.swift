// LoopAuth.swift: authenticates calls, and caches users, roles and tokens for one event loop.
// Belongs here: mapping credentials to a caller, for both gRPC and the JSON gateway. Never here: permissions
// (AuthState.swift, AccessTable.swift), logins (LoginService.swift).
// Source: Rules.md G10, A4, A5, A12, A13, A15.
//
// Invariant: each check uses an auth state at least as new as the last published state, so a read observes every auth
// change that precedes it in the log.

internal import Etcd
internal import Member
internal import Raft
internal import Storage

/// The auth state of one event loop; confined to that loop.
final class LoopAuth {
    enum Authentication {
        /// The call carries no credentials.
        case anonymous
        case caller(Caller)
        /// The token is unknown so far, but its login may be in a log entry that this member has not applied yet.
        case pending
    }

    private struct CachedToken {
        let caller: Caller
        /// When the token has to be validated again.
        let validUntil: Tick
        /// The expiry of a JWT, in seconds since 1970; nil for a simple token.
        let expirySeconds: Int64?
        /// The generation of the JWT keys that verified the token; 0 for a simple token.
        var keyGeneration: UInt64 = 0
    }

    let settings: AuthSettings
    private let status: PublishedStatus
    private let store: LoopStore
    private let environment: any LoopEnvironment
    private(set) var state = AuthState()
    private var mark: AuthMark?
    // Looked up by token, never iterated.
    private var tokens: [String: CachedToken] = [:]

    init(
        settings: AuthSettings, status: PublishedStatus, store: LoopStore,
        environment: any LoopEnvironment
    ) {
        self.settings = settings
        self.status = status
        self.store = store
        self.environment = environment
    }

    // MARK: the state

    /// Whether auth is enabled in the newest published state.
    ///
    /// - Throws: if the auth tables cannot be read, in which case nothing may be served.
    func isEnabled() throws(CallFailure) -> Bool {
        if mark != status.authMark { try reload() }
        return state.isEnabled
    }

    /// Whether auth is enabled, in a state at least as new as `view`.
    func isEnabled(reading view: StoreView) throws(CallFailure) -> Bool {
        if mark != view.authMark { try reload() }
        return try isEnabled()
    }

    /// Whether `view` may be served, and has the same users and roles as the cached state.
    func isCurrent(_ view: StoreView) -> Bool { mark == view.authMark && view.isComplete }

    private func reload() throws(CallFailure) {
        do throws(StorageError) {
            (state, mark) = try store.read { (reader, view) throws(StorageError) in
                (try AuthState.read(on: reader.connection), view.authMark)
            }
        } catch {
            store.report(error)
            throw CallFailure(error)
        }
        // Cached tokens carry the old auth revision, and may have been revoked.
        tokens = [:]
    }

    // MARK: authentication

    /// Identifies the caller without waiting, so a token that is still `pending` counts as invalid.
    func caller(_ credentials: Credentials) throws(CallFailure) -> Caller? {
        switch try authenticate(credentials) {
        case .anonymous: return nil
        case .caller(let caller): return caller
        case .pending: throw CallFailure(.invalidAuthToken)
        }
    }

    /// Identifies the caller while auth is enabled; throws `invalidAuthToken` for a bad token.
    func authenticate(_ credentials: Credentials) throws(CallFailure) -> Authentication {
        if let name = credentials.formerUser {
            return .caller(Caller(name: name.utf8Bytes, revision: state.revision))
        }
        guard let given = credentials.token else {
            guard settings.trustsCertificates, let name = credentials.commonName, !name.isEmpty
            else { return .anonymous }
            return .caller(Caller(name: name.utf8Bytes, revision: state.revision))
        }
        guard given.utf8.count <= AuthLimits.tokenBytesMax else {
            throw CallFailure(.invalidAuthToken)
        }
        if let cached = tokens[given], cached.keyGeneration == keyGeneration,
            environment.now < cached.validUntil,
            cached.expirySeconds.map({ environment.wallClockSeconds < $0 }) ?? true
        {
            return .caller(cached.caller)
        }
        let token = Self.withoutScheme(given)
        switch settings.tokens {
        case .simple: return try authenticateSimple(token, as: given)
        case .jwt(let provider): return try authenticateJWT(token, provider, as: given)
        case .none: throw CallFailure(.invalidAuthToken)
        }
    }

    private var keyGeneration: UInt64 {
        if case .jwt(let provider) = settings.tokens { provider.generation } else { 0 }
    }

    /// Strips the "Bearer" scheme of RFC 6750, which newer releases of etcd accept.
    private static func withoutScheme(_ text: String) -> String {
        let scheme = "bearer "
        guard text.utf8.count > scheme.utf8.count,
            text.prefix(scheme.count).lowercased() == scheme
        else { return text }
        return String(text.dropFirst(scheme.count))
    }

    // MARK: simple tokens, of the form "SECRET.INDEX", where INDEX is the log index of the login

    private func authenticateSimple(_ token: String, as given: String) throws(CallFailure)
        -> Authentication
    {
        let parts = token.split(separator: ".", omittingEmptySubsequences: false)
        // Only the canonical form of the index is valid: "+7" and "07" are not.
        guard parts.count == 2, !parts[0].isEmpty, let index = UInt64(parts[1]),
            parts[1] == String(index)
        else { throw CallFailure(.invalidAuthToken) }
        let digest = SHA256.of(Array(parts[0].utf8))
        // Read `applied` before the store; in the other order, a login applied in between would look invalid.
        let isAhead = LogIndex(index) > status.applied
        let row: AuthTokenRow?
        do throws(StorageError) {
            row = try store.read { (reader, _) throws(StorageError) in
                guard try AuthTable.exists(on: reader.connection) else { return nil }
                return try AuthTokenTable(connection: reader.connection).row(digest: digest)
            }
        } catch {
            store.report(error)
            throw CallFailure(error)
        }
        guard let row, row.index == index else {
            if row == nil, isAhead { return .pending }
            throw CallFailure(.invalidAuthToken)
        }
        let caller = Caller(name: row.user, revision: state.revision)
        cache(
            given, CachedToken(caller: caller, validUntil: nextRenewal, expirySeconds: nil))
        renew(digest)
        return .caller(caller)
    }

    private var nextRenewal: Tick {
        environment.now.advanced(
            milliseconds: settings.tokenTTLSeconds * 1000 / AuthLimits.renewalsPerLifetime)
    }

    // Asks the leader to restart the token's TTL. If the request is lost, a later use of the token sends another.
    private func renew(_ digest: [UInt8]) {
        _ = environment.submit(
            ReplicaRequest(
                origin: .nobody, body: .loginUsed(.with { $0.digest = Bytes(digest) }),
                byteCount: digest.count))
    }

    func makeSecret() -> String {
        var letters: [UInt8] = []
        while letters.count < AuthLimits.secretLength {
            var bits = environment.nonce
            for _ in 0..<10 where letters.count < AuthLimits.secretLength {
                // Skipping values beyond the alphabet keeps the letters uniformly distributed.
                if let letter = Self.letter(Int(bits & 63)) { letters.append(letter) }
                bits >>= 6
            }
        }
        return String(decoding: letters, as: UTF8.self)
    }

    private static func letter(_ number: Int) -> UInt8? {
        switch number {
        case 0..<26: UInt8(ascii: "a") + UInt8(number)
        case 26..<52: UInt8(ascii: "A") + UInt8(number - 26)
        default: nil
        }
    }

    func randomBytes(_ count: Int) -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < count {
            withUnsafeBytes(of: environment.nonce.littleEndian) { bytes.append(contentsOf: $0) }
        }
        return Array(bytes.prefix(count))
    }

    // MARK: JWT

    private func authenticateJWT(
        _ token: String, _ provider: JWTProvider, as given: String
    ) throws(CallFailure) -> Authentication {
        // Read the generation first, so that a token verified during a key rotation is verified again.
        let generation = provider.generation
        guard let claims = provider.verify(token, now: environment.wallClockSeconds) else {
            throw CallFailure(.invalidAuthToken)
        }
        let caller = Caller(name: claims.user, revision: claims.revision)
        cache(
            given,
            CachedToken(
                caller: caller, validUntil: nextRenewal, expirySeconds: claims.expiresAt,
                keyGeneration: generation))
        return .caller(caller)
    }

    private func cache(_ token: String, _ cached: CachedToken) {
        if tokens.count >= AuthLimits.tokensPerLoopMax { tokens = [:] }
        tokens[token] = cached
    }
}
