// MemberTables.swift: the tables of current and removed members.
// Belongs here: rows and their SQL statements. Never here: which changes are allowed (Member/StateMachine).
// Source: Rules.md K1, K5. Invariant: no id is in both tables.

/// A stored member.
public struct MemberRow: Equatable, Sendable {
    /// A member's role in the Raft group.
    public enum Role: Int64, Sendable {
        case voter = 0
        /// Receives the log but does not vote until it is explicitly promoted.
        case learner = 1
        /// A learner that has no data yet, and that the leader promotes automatically once it has caught up.
        case joining = 2
    }

    /// The member's id.
    public var id: UInt64
    /// The member's name; empty from MemberAdd until the member's first start.
    public var name: String
    /// URLs for other members.
    public var peerURLs: [String]
    /// URLs for clients; empty until the member's first start.
    public var clientURLs: [String]
    /// The member's role in the Raft group.
    public var role: Role

    /// Creates a member with any role.
    public init(
        id: UInt64, name: String, peerURLs: [String], clientURLs: [String], role: Role
    ) {
        self.id = id
        self.name = name
        self.peerURLs = peerURLs
        self.clientURLs = clientURLs
        self.role = role
    }

    /// Creates a voter or a learner.
    public init(
        id: UInt64, name: String, peerURLs: [String], clientURLs: [String], isLearner: Bool
    ) {
        self.init(
            id: id, name: name, peerURLs: peerURLs, clientURLs: clientURLs,
            role: isLearner ? .learner : .voter)
    }

    /// Whether the member does not vote, which includes the role `joining`.
    public var isLearner: Bool { role != .voter }
}

/// Table `member`.
public struct MemberTable {
    private let selectAll: Statement
    private let replace: Statement
    private let delete: Statement

    /// Prepares the statements on `connection`.
    public init(connection: Connection) {
        selectAll = connection.statement(
            "SELECT id, name, peer_urls, client_urls, learner FROM member")
        replace = connection.statement("INSERT OR REPLACE INTO member VALUES(?, ?, ?, ?, ?)")
        delete = connection.statement("DELETE FROM member WHERE id = ?")
    }

    /// All members by ascending id (Rules.md K1).
    public func all() throws(StorageError) -> [MemberRow] {
        defer { selectAll.reset() }
        var rows: [MemberRow] = []
        while try selectAll.step() {
            let role = selectAll.integer(4)
            guard let role = MemberRow.Role(rawValue: role) else {
                throw .incompatible(file: "db", found: "a member of role \(role)")
            }
            rows.append(
                MemberRow(
                    id: UInt64(bitPattern: selectAll.integer(0)), name: selectAll.text(1),
                    peerURLs: Self.list(selectAll.text(2)),
                    clientURLs: Self.list(selectAll.text(3)), role: role))
        }
        // SQLite orders the IDs as signed integers, so sort them again as unsigned.
        return rows.sorted { $0.id < $1.id }
    }

    /// Inserts or replaces a member.
    public func set(_ row: MemberRow) throws(StorageError) {
        replace.bind(1, Int64(bitPattern: row.id))
        replace.bind(2, row.name)
        replace.bind(3, row.peerURLs.joined(separator: ","))
        replace.bind(4, row.clientURLs.joined(separator: ","))
        replace.bind(5, row.role.rawValue)
        try replace.run()
    }

    /// Removes a member, if it exists.
    public func remove(_ id: UInt64) throws(StorageError) {
        delete.bind(1, Int64(bitPattern: id))
        try delete.run()
    }

    private static func list(_ text: String) -> [String] {
        text.utf8.split(separator: UInt8(ascii: ",")).map { String(decoding: $0, as: UTF8.self) }
    }
}

/// Table `removed_member`: member IDs that must never be reused (Rules.md K5).
public struct RemovedMemberTable {
    private let select: Statement
    private let selectAll: Statement
    private let insert: Statement

    /// Prepares the statements; the table must exist before their first use (`Schema.isCurrent`).
    public init(connection: Connection) {
        select = connection.statement("SELECT 1 FROM removed_member WHERE id = ?")
        selectAll = connection.statement("SELECT id FROM removed_member ORDER BY id")
        insert = connection.statement("INSERT OR IGNORE INTO removed_member VALUES(?)")
    }

    /// All ids that were removed.
    public func all() throws(StorageError) -> [UInt64] {
        defer { selectAll.reset() }
        var ids: [UInt64] = []
        while try selectAll.step() { ids.append(UInt64(bitPattern: selectAll.integer(0))) }
        return ids
    }

    /// Whether the member with this ID was removed.
    public func contains(_ id: UInt64) throws(StorageError) -> Bool {
        defer { select.reset() }
        select.bind(1, Int64(bitPattern: id))
        return try select.step()
    }

    /// Records an ID as removed; idempotent.
    public func add(_ id: UInt64) throws(StorageError) {
        insert.bind(1, Int64(bitPattern: id))
        try insert.run()
    }
}
