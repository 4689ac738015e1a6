// LoginRegistry.swift: logins on the tip, as rows of the table `auth_token`, with their deadlines.
// Belongs here: keeping rows and deadlines consistent. Never here: the deadlines alone (LoginClock.swift),
// authentication (Executor+Auth.swift).
// Source: Rules.md A4.

internal import Etcd
internal import Storage

/// The logins as the writer has them.
struct LoginRegistry {
    private let table: AuthTokenTable
    /// When logins that nobody uses end.
    private(set) var clock: LoginClock

    /// Reads the table: all have their full time from now on, for whoever led before knew when they were used.
    ///
    /// - Parameter onRow: called for each row.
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
            if ServerBug.loginsEndWithLeader.isPlanted { clock.endAll(now: now) }
        #endif
        self.clock = clock
    }

    /// Adds a login; if there are too many, the one that was unused for longest ends.
    ///
    /// Clients of Go log in for each stream: refused, they would lose it. Whose login ended logs in again.
    mutating func add(_ row: AuthTokenRow, now: Tick, countMax: Int = AuthLimits.loginsMax)
        throws(StorageError)
    {
        let isShort = row.user.count <= AuthLimits.shortNameBytesMax
        let userMax = isShort ? AuthLimits.loginsPerUserMax : AuthLimits.loginsPerLongNameMax
        if let evicted = clock.evictionCandidate(by: row.user, userMax: userMax, max: countMax) {
            try end([evicted])
        }
        try table.add(row)
        clock.add(row.digest, of: row.user, now: now)
    }

    /// Gives a login its full time again; unknown is no error.
    mutating func renew(_ digest: [UInt8], now: Tick) { clock.renew(digest, now: now) }

    /// Takes over the deadlines of logins that the former writer knew as well.
    mutating func keepDeadlines(of former: LoginClock) { clock.keepDeadlines(of: former) }

    /// Ends logins; ended already is no error.
    mutating func end(_ digests: [[UInt8]]) throws(StorageError) {
        for digest in digests { try table.remove(digest: digest) }
        digests.forEach { clock.remove($0) }
    }

    /// Ends a user's logins.
    mutating func endAll(of user: [UInt8]) throws(StorageError) {
        try end(clock.removeAll(of: user))
    }

    /// Ends all logins.
    mutating func endAll() throws(StorageError) {
        try table.removeAll()
        clock.removeAll()
    }
}
