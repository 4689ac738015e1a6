// AuthRegistry.swift: users, roles and permissions on the tip, with cached permission checks for leases.
// Belongs here: keeping tables and memory consistent. Never here: validating changes (Executor+Auth.swift),
// authorization (AuthState.swift).
// Source: Rules.md A1, A2, A8.

internal import Etcd
internal import Storage

/// The auth tables on the tip.
struct AuthRegistry {
    private let table: AuthTable
    /// The tables' contents in memory.
    private(set) var state: AuthState
    /// For each lease, a grant (one user's permissions) that is known to allow writing all of the lease's keys.
    ///
    /// It saves rereading those keys for each permission check. Never iterated; cleared when the auth tables change.
    private var grants: [Int64: AuthState.Grant] = [:]
    #if SIMULATION
        /// The state when the open batch began.
        private(set) var stateAtBatchStart: AuthState?
    #endif

    init(connection: Connection) throws(StorageError) {
        table = AuthTable(connection: connection)
        state = try AuthState(table)
    }

    #if SIMULATION
        mutating func beginBatch() { stateAtBatchStart = state }
    #endif

    /// Changes the tables; later requests are checked against the new state.
    ///
    /// - Parameter raisesRevision: whether to increment the auth revision; false only for enabling auth (A2).
    mutating func write(
        raisesRevision: Bool = true, _ body: (AuthTable) throws(StorageError) -> Void
    ) throws(StorageError) {
        try body(table)
        if raisesRevision { try table.setRevision(state.revision + 1) }
        state = try AuthState(table)
        grants = [:]
    }

    // MARK: keys of leases

    /// Returns whether the grant is cached as allowing writes to every key of the lease.
    func covers(_ lease: Int64, _ grant: AuthState.Grant) -> Bool { grants[lease] === grant }

    mutating func note(_ grant: AuthState.Grant, covering lease: Int64) { grants[lease] = grant }

    /// Drops a lease's cached grant if it does not allow writing a newly attached key.
    mutating func attached(_ key: Bytes, to lease: Int64) {
        guard !grants.isEmpty, let grant = grants[lease],
            !grant.writable.covers(KeyBounds(start: key, end: .single))
        else { return }
        grants[lease] = nil
    }

    /// Drops the cached grant of a removed lease, because its id may be reused with other keys.
    mutating func ended(_ lease: Int64) { grants[lease] = nil }
}
