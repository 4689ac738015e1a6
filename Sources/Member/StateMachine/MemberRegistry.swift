// MemberRegistry.swift: the members on the tip, as rows of the tables `member` and `removed_member`.
// Belongs here: keeping memory and tables consistent. Never here: which changes are allowed (Executor+Cluster.swift),
// the published members (PublishedMembers.swift).
// Source: Rules.md K1, K5.

internal import Raft
internal import Storage

struct MemberRegistry {
    private let table: MemberTable
    private let removed: RemovedMemberTable
    /// Sorted by ascending id.
    private(set) var rows: [MemberRow]
    /// Whether every member must reload the membership once the open batch is committed.
    private(set) var hasChanged = false

    init(connection: Connection) throws(StorageError) {
        table = MemberTable(connection: connection)
        removed = RemovedMemberTable(connection: connection)
        rows = try table.all()
    }

    mutating func beginBatch() { hasChanged = false }

    subscript(id: MemberID) -> MemberRow? { rows.first { $0.member == id } }

    /// Returns whether this id belonged to a removed member; such an id is never reused.
    func wasRemoved(_ id: MemberID) throws(StorageError) -> Bool {
        try removed.contains(id.rawValue)
    }

    mutating func set(_ row: MemberRow) throws(StorageError) {
        try table.set(row)
        try reload()
    }

    /// Removes a member permanently.
    mutating func remove(_ id: MemberID) throws(StorageError) {
        try table.remove(id.rawValue)
        try removed.add(id.rawValue)
        try reload()
    }

    /// Rereads the rows, and marks the batch as changing the membership.
    mutating func reload() throws(StorageError) {
        rows = try table.all()
        hasChanged = true
    }
}
