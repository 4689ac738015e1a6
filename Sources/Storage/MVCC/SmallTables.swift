// SmallTables.swift: the tables of leases and alarms.
// Belongs here: rows and statements. Never here: expiry (Member/Lease), what an alarm forbids (Member/StateMachine),
// members (MemberTables.swift).
// Source: Rules.md L1, L11, M2.

/// A stored lease.
public struct LeaseRow: Equatable, Sendable {
    /// The lease's id, any int64 but 0.
    public var id: Int64
    /// Granted time to live in seconds.
    public var timeToLive: Int64
    /// The seconds left at the leader's last lease checkpoint (`timeToLive` before the first one), or 0 if the lease
    /// has expired but its keys are not all deleted yet.
    public var remaining: Int64

    /// Creates a lease row.
    public init(id: Int64, timeToLive: Int64, remaining: Int64) {
        self.id = id
        self.timeToLive = timeToLive
        self.remaining = remaining
    }
}

/// Table `lease`.
public struct LeaseTable {
    private let selectAll: Statement
    private let replace: Statement
    private let delete: Statement

    /// Prepares the statements on `connection`.
    public init(connection: Connection) {
        selectAll = connection.statement("SELECT id, ttl, remaining FROM lease ORDER BY id")
        replace = connection.statement("INSERT OR REPLACE INTO lease VALUES(?, ?, ?)")
        delete = connection.statement("DELETE FROM lease WHERE id = ?")
    }

    /// Calls `body` for each lease, by ascending id.
    public func forEach(_ body: (LeaseRow) -> Void) throws(StorageError) {
        defer { selectAll.reset() }
        while try selectAll.step() {
            body(
                LeaseRow(
                    id: selectAll.integer(0), timeToLive: selectAll.integer(1),
                    remaining: selectAll.integer(2)))
        }
    }

    /// All leases by ascending id.
    public func all() throws(StorageError) -> [LeaseRow] {
        var rows: [LeaseRow] = []
        try forEach { rows.append($0) }
        return rows
    }

    /// Inserts or replaces a lease.
    public func set(_ row: LeaseRow) throws(StorageError) {
        replace.bind(1, row.id)
        replace.bind(2, row.timeToLive)
        replace.bind(3, row.remaining)
        try replace.run()
    }

    /// Removes a lease, if it exists.
    public func remove(_ id: Int64) throws(StorageError) {
        delete.bind(1, id)
        try delete.run()
    }
}

/// A stored alarm: the member that raised it, and etcd's AlarmType number.
public struct AlarmRow: Hashable, Sendable {
    /// Member id as a bit pattern.
    public var member: UInt64
    /// 1 NOSPACE, 2 CORRUPT.
    public var kind: Int32

    /// Creates an alarm row.
    public init(member: UInt64, kind: Int32) {
        self.member = member
        self.kind = kind
    }
}

/// Table `alarm`.
public struct AlarmTable {
    private let selectAll: Statement
    private let insert: Statement
    private let delete: Statement

    /// Prepares the statements on `connection`.
    public init(connection: Connection) {
        selectAll = connection.statement("SELECT member, kind FROM alarm ORDER BY member, kind")
        insert = connection.statement("INSERT OR IGNORE INTO alarm VALUES(?, ?)")
        delete = connection.statement("DELETE FROM alarm WHERE member = ? AND kind = ?")
    }

    /// All alarms, by member and kind.
    public func all() throws(StorageError) -> [AlarmRow] {
        defer { selectAll.reset() }
        var rows: [AlarmRow] = []
        while try selectAll.step() {
            rows.append(
                AlarmRow(
                    member: UInt64(bitPattern: selectAll.integer(0)),
                    kind: Int32(truncatingIfNeeded: selectAll.integer(1))))
        }
        return rows
    }

    /// Raises an alarm; idempotent.
    public func raise(_ row: AlarmRow) throws(StorageError) {
        insert.bind(1, Int64(bitPattern: row.member))
        insert.bind(2, Int64(row.kind))
        try insert.run()
    }

    /// Clears an alarm; idempotent.
    public func clear(_ row: AlarmRow) throws(StorageError) {
        delete.bind(1, Int64(bitPattern: row.member))
        delete.bind(2, Int64(row.kind))
        try delete.run()
    }
}
