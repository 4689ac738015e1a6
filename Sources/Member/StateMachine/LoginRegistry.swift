// LoginRegistry.swift: logins on the tip, as rows of the table `auth_token`, with their deadlines.
// Belongs here: keeping rows and deadlines consistent. Never here: the deadlines alone (LoginClock.swift),
// authentication (Executor+Auth.swift).
// Source: Rules.md A4.

internal import Etcd
internal import Storage

struct LoginRegistry {
    private let table: AuthTokenTable
    private(set) var clock: LoginClock

    /// Loads the table and gives every login a full lifetime, because only the previous leader knew when each was used.
    ///
    /// `onRow` is called for each loaded row, so that the caller can send heartbeats.
    init(
        connection: Connection, lifetimeMilliseconds: UInt64, now: Tick, onRow: () -> Void = {}
    ) throws(StorageError) {
        table = AuthTokenTable(connection: connection)
        var clock = LoginClock(lifetimeMilliseconds: lifetimeMilliseconds)
        try table.forEach { row in
            clock.add(row.digest, of: row.user, now: now)
            onRow()
        }
        #if SIMULATION
            if ServerBug.loginsEndWithLeader.isPlanted { clock.expireAll(now: now) }
        #endif
        self.clock = clock
    }

    /// Adds a login, evicting the least recently used login if there are too many.
    ///
    /// Eviction is safer than refusing the new login. Go clients log in for each stream, and a refusal would break that
    /// stream, whereas an evicted client just logs in again.
    mutating func add(_ row: AuthTokenRow, now: Tick, countMax: Int = AuthLimits.loginsMax)
        throws(StorageError)
    {
        let isShort = row.user.count <= AuthLimits.shortNameBytesMax
        let userMax = isShort ? AuthLimits.loginsPerUserMax : AuthLimits.loginsPerLongNameMax
        if let evicted = clock.evictionCandidate(by: row.user, userMax: userMax, max: countMax) {
            try remove([evicted])
        }
        try table.add(row)
        clock.add(row.digest, of: row.user, now: now)
    }

    /// Restarts a login's lifetime; an unknown digest is ignored.
    mutating func renew(_ digest: [UInt8], now: Tick) { clock.renew(digest, now: now) }

    /// Takes the deadlines from `former` for the logins that still exist; used after a batch is discarded.
    mutating func keepDeadlines(of former: LoginClock) { clock.keepDeadlines(of: former) }

    /// Removes logins; unknown digests are ignored.
    mutating func remove(_ digests: [[UInt8]]) throws(StorageError) {
        for digest in digests { try table.remove(digest: digest) }
        digests.forEach { clock.remove($0) }
    }

    mutating func removeAll(of user: [UInt8]) throws(StorageError) {
        try remove(clock.removeAll(of: user))
    }

    mutating func removeAll() throws(StorageError) {
        try table.removeAll()
        clock.removeAll()
    }
}
