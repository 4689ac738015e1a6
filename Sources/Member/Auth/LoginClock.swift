// LoginClock.swift: when logins that nobody uses end, by the leader's monotonic clock.
// Belongs here: deadlines and their order, counts. Never here: stored logins (Storage), tokens (LoopAuth.swift).
// Source: Rules.md A4: a token dies so long after its last use. Invariant: all logins live equally long, so the
// one that was unused for longest ends first.

/// All logins with their deadlines; on the leader only.
struct LoginClock {
    private struct Login {
        let user: [UInt8]
        let deadline: Tick
    }

    /// How long a login lives after its last use, in milliseconds.
    private let lifetimeMilliseconds: UInt64
    private var logins = LRUList<Login>()
    // Looked up by name, never iterated. Users without a login are not in it.
    private var loginsByUser: [[UInt8]: LRUList<Void>] = [:]

    init(lifetimeMilliseconds: UInt64) {
        self.lifetimeMilliseconds = lifetimeMilliseconds
    }

    /// The number of logins.
    var count: Int { logins.count }

    /// The number of a user's logins.
    func count(of user: [UInt8]) -> Int { loginsByUser[user]?.count ?? 0 }

    /// When to look again; nil without logins.
    var nextDeadline: Tick? { logins.first?.value.deadline }

    /// The login that has to end before a user gets another; nil if there is room.
    ///
    /// It is the one that was unused for longest, of the user's if it has as many as it may, else of all.
    func evictionCandidate(
        by user: [UInt8], userMax: Int = AuthLimits.loginsPerUserMax,
        max: Int = AuthLimits.loginsMax
    ) -> [UInt8]? {
        if count(of: user) >= userMax { return loginsByUser[user]?.first?.digest }
        return count >= max ? logins.first?.digest : nil
    }

    /// Adds a login.
    mutating func add(_ digest: [UInt8], of user: [UInt8], now: Tick) {
        set(digest, Login(user: user, deadline: now.advanced(milliseconds: lifetimeMilliseconds)))
    }

    private mutating func set(_ digest: [UInt8], _ login: Login) {
        logins.set(login, for: digest)
        loginsByUser[login.user, default: LRUList()].set((), for: digest)
    }

    /// Gives a login its full time again; unknown is no error.
    mutating func renew(_ digest: [UInt8], now: Tick) {
        guard let login = logins[digest] else { return }
        add(digest, of: login.user, now: now)
    }

    /// Takes over the deadlines of logins that both know.
    mutating func keepDeadlines(of former: LoginClock) {
        let present = logins
        removeAll()
        // Those that only this one knows have their full time, as nobody can have more.
        for digest in former.logins.prefix() + present.prefix() where logins[digest] == nil {
            guard let login = present[digest] else { continue }
            set(digest, former.logins[digest] ?? login)
        }
    }

    /// Forgets a login.
    mutating func remove(_ digest: [UInt8]) {
        guard let login = logins.remove(digest) else { return }
        loginsByUser[login.user]?.remove(digest)
        if count(of: login.user) == 0 { loginsByUser[login.user] = nil }
    }

    /// Forgets a user's logins; returns their digests, unused for longest first.
    mutating func removeAll(of user: [UInt8]) -> [[UInt8]] {
        let digests = loginsByUser[user]?.prefix() ?? []
        digests.forEach { remove($0) }
        return digests
    }

    /// Forgets all logins.
    mutating func removeAll() {
        self = LoginClock(lifetimeMilliseconds: lifetimeMilliseconds)
    }

    #if SIMULATION
        /// Leaves no login any time.
        mutating func endAll(now: Tick) {
            for digest in logins.prefix() {
                guard let login = logins[digest] else { continue }
                set(digest, Login(user: login.user, deadline: now))
            }
        }
    #endif

    /// Up to `limit` logins whose time is over, soonest first; they stay until `remove`.
    func expired(now: Tick, limit: Int) -> [[UInt8]] {
        logins.prefix(limit) { $0.deadline <= now }
    }
}
