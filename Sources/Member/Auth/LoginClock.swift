// LoginClock.swift: expires idle logins by the leader's monotonic clock.
// Belongs here: deadlines and their order, counts. Never here: stored logins (Storage), tokens (LoopAuth.swift).
// Source: Rules.md A4: a token expires a fixed time after its last use. Invariant: all logins have the same lifetime,
// so the least recently used login expires first.

internal import Etcd

/// All logins (issued tokens), keyed by the token's digest, with their deadlines; kept on the leader only.
struct LoginClock {
    private struct Login {
        let user: [UInt8]
        let deadline: Tick
    }

    /// How long a login stays valid after its last use.
    private let lifetimeMilliseconds: UInt64
    private var logins = LRUList<Login>()
    // Looked up by name, never iterated. Users without a login have no entry.
    private var loginsByUser: [[UInt8]: LRUList<Void>] = [:]

    init(lifetimeMilliseconds: UInt64) {
        self.lifetimeMilliseconds = lifetimeMilliseconds
    }

    var count: Int { logins.count }

    func count(of user: [UInt8]) -> Int { loginsByUser[user]?.count ?? 0 }

    var nextDeadline: Tick? { logins.first?.value.deadline }

    /// The login to evict before `user` gets another; nil if no limit is reached.
    ///
    /// A user at its own limit loses its least recently used login. At the global limit, the least recently used login
    /// of any user is evicted.
    func evictionCandidate(
        by user: [UInt8], userMax: Int = AuthLimits.loginsPerUserMax,
        max: Int = AuthLimits.loginsMax
    ) -> [UInt8]? {
        if count(of: user) >= userMax { return loginsByUser[user]?.first?.digest }
        return count >= max ? logins.first?.digest : nil
    }

    mutating func add(_ digest: [UInt8], of user: [UInt8], now: Tick) {
        set(digest, Login(user: user, deadline: now.advanced(milliseconds: lifetimeMilliseconds)))
    }

    private mutating func set(_ digest: [UInt8], _ login: Login) {
        logins.set(login, for: digest)
        loginsByUser[login.user, default: LRUList()].set((), for: digest)
    }

    /// Resets a login's deadline; ignores an unknown digest.
    mutating func renew(_ digest: [UInt8], now: Tick) {
        guard let login = logins[digest] else { return }
        add(digest, of: login.user, now: now)
    }

    /// Adopts the deadlines of `former` for the logins that both clocks contain.
    mutating func keepDeadlines(of former: LoginClock) {
        let present = logins
        removeAll()
        // Logins that `former` lacks still have their full lifetime, so adding them last keeps the deadlines sorted.
        for digest in former.logins.prefix() + present.prefix() where logins[digest] == nil {
            guard let login = present[digest] else { continue }
            set(digest, former.logins[digest] ?? login)
        }
    }

    mutating func remove(_ digest: [UInt8]) {
        guard let login = logins.remove(digest) else { return }
        loginsByUser[login.user]?.remove(digest)
        if count(of: login.user) == 0 { loginsByUser[login.user] = nil }
    }

    /// Removes a user's logins and returns their digests, least recently used first.
    mutating func removeAll(of user: [UInt8]) -> [[UInt8]] {
        let digests = loginsByUser[user]?.prefix() ?? []
        digests.forEach { remove($0) }
        return digests
    }

    mutating func removeAll() {
        self = LoginClock(lifetimeMilliseconds: lifetimeMilliseconds)
    }

    #if SIMULATION
        /// Makes every login expire now.
        mutating func expireAll(now: Tick) {
            for digest in logins.prefix() {
                guard let login = logins[digest] else { continue }
                set(digest, Login(user: login.user, deadline: now))
            }
        }
    #endif

    /// Returns up to `limit` expired logins, oldest first, without removing them.
    func expired(now: Tick, limit: Int) -> [[UInt8]] {
        logins.prefix(limit) { $0.deadline <= now }
    }
}
