// MemberRegistry.swift: the members on the tip, as rows of the tables `member` and `removed_member`.
// Belongs here: keeping memory and tables consistent. Never here: which changes are allowed (Executor+Cluster.swift),
// the published members (PublishedMembers.swift).
// Source: Rules.md K1, K5.

internal import Storage

/// The members as the writer has them.
struct MemberRegistry {
    private let table: MemberTable
    private let removed: RemovedMemberTable
    /// By ascending id.
    private(set) var rows: [MemberRow]
    /// Whether the open batch has changed them, or wants everybody to look at them again.
    private(set) var hasChanged = false

    init(connection: Connection) throws(StorageError) {
        table = MemberTable(connection: connection)
        removed = RemovedMemberTable(connection: connection)
        rows = try table.all()
    }

    /// A batch begins.
    mutating func beginBatch() { hasChanged = false }

    /// The member of this id.
    subscript(id: UInt64) -> MemberRow? { rows.first { $0.id == id } }

    /// Whether there was a member of this id, which never comes back.
    func wasRemoved(_ id: UInt64) throws(StorageError) -> Bool { try removed.contains(id) }

    /// Adds a member or rewrites it.
    mutating func set(_ row: MemberRow) throws(StorageError) {
        try table.set(row)
        try reload()
    }

    /// Removes a member for good.
    mutating func remove(_ id: UInt64) throws(StorageError) {
        try table.remove(id)
        try removed.add(id)
        try reload()
    }

    /// Has all members look at the tables again.
    mutating func reload() throws(StorageError) {
        rows = try table.all()
        hasChanged = true
    }
}
