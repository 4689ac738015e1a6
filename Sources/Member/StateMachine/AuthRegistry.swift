// AuthRegistry.swift: users, roles and permissions on the tip, with cached permission checks for leases.
// Belongs here: keeping tables and memory consistent. Never here: validating changes (Executor+Auth.swift),
// authorization (AuthState.swift).
// Source: Rules.md A1, A2, A8.

internal import Etcd
internal import Storage

/// The auth tables as the writer has them.
struct AuthRegistry {
    private let table: AuthTable
    /// What they say.
    private(set) var state: AuthState
    /// Grants that cover every key of a lease: who has one may attach more without all of them being read again.
    ///
    /// Looked up by lease, never iterated; void with the users they are of.
    private var grants: [Int64: AuthState.Grant] = [:]
    #if SIMULATION
        /// What they said when the open batch began.
        private(set) var stateOfBatch: AuthState?
    #endif

    init(connection: Connection) throws(StorageError) {
        table = AuthTable(connection: connection)
        state = try AuthState(table)
    }

    #if SIMULATION
        /// A batch begins.
        mutating func beginBatch() { stateOfBatch = state }
    #endif

    /// Changes the tables; from here on requests are checked against what they say then.
    ///
    /// - Parameter raisesRevision: whether it is a change of what users and roles say (A2).
    mutating func write(
        raisesRevision: Bool = true, _ body: (AuthTable) throws(StorageError) -> Void
    ) throws(StorageError) {
        try body(table)
        if raisesRevision { try table.setRevision(state.revision + 1) }
        state = try AuthState(table)
        grants = [:]
    }

    // MARK: keys of leases

    /// Whether a grant is known to cover every key of a lease.
    func covers(_ lease: Int64, _ grant: AuthState.Grant) -> Bool { grants[lease] === grant }

    /// Notes that a grant covers every key of a lease.
    mutating func note(_ grant: AuthState.Grant, covering lease: Int64) { grants[lease] = grant }

    /// Notes that a key hangs on a lease: whoever may write all others of it need not be allowed to write this one.
    mutating func attached(_ key: Bytes, to lease: Int64) {
        guard !grants.isEmpty, let grant = grants[lease],
            !grant.writable.covers(KeyBounds(start: key, end: .single))
        else { return }
        grants[lease] = nil
    }

    /// Notes that a lease has ended: the next one of its id has other keys.
    mutating func ended(_ lease: Int64) { grants[lease] = nil }
}
