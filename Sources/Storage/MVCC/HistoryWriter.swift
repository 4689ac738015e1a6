// HistoryWriter.swift: imports changes from another store with their original revisions.
// Belongs here: writing `log` (all changes) and `cur` (each key's newest). Never here: reading the source (Offline).
// Source: the tables of Schema.swift. KeyWriter assigns revisions; HistoryWriter takes them from the caller.

/// Appends imported changes inside the write connection's open transaction; confined to that connection's thread.
///
/// Changes must arrive in ascending order of revision. SQLite's journal is off, so a failed statement is not undone,
/// and the caller must discard the whole transaction after an error.
public final class HistoryWriter {
    private let insertLog: Statement
    private let insertKey: Statement
    private let updateKey: Statement
    private let formerRow: FormerRow
    /// The revision of the last change; the next change must have a higher one.
    public private(set) var last: PackedRevision

    /// Prepares the statements and reads the last revision.
    public init(connection: Connection) throws(StorageError) {
        formerRow = connection.formerRow
        insertLog = connection.statement("INSERT INTO log VALUES(?, ?, ?, ?, ?, ?, ?)")
        insertKey = connection.statement("INSERT INTO cur VALUES(?, ?, ?, ?, ?)")
        updateKey = connection.statement(
            """
            UPDATE cur SET rev = noting(?2, rev, crev, ver, lease), crev = ?3, ver = ?4, lease = ?5 \
            WHERE key = ?1
            """)
        last = PackedRevision(rawValue: try connection.integer("SELECT max(rev) FROM log") ?? 0)
    }

    /// Appends a put; `record` is the key's metadata after it.
    public func put(
        _ key: UnsafeRawBufferPointer, _ record: KeyRecord, value: UnsafeRawBufferPointer
    ) throws(StorageError) {
        precondition(record.isLive, "a put of version \(record.version)")
        let former = try update(key, record)
        insertLog.bind(7, value)
        try append(key, record, previous: former?.position ?? 0)
    }

    /// Appends a tombstone with the create revision of the deleted key, or 0 if that is unknown.
    public func delete(
        _ key: UnsafeRawBufferPointer, at position: PackedRevision
    ) throws(StorageError) {
        var record = KeyRecord(revision: position, createRevision: 0, version: 0, lease: 0)
        let former = try update(key, record)
        record.createRevision = former?.createRevision ?? 0
        if record.createRevision != 0 { _ = try update(key, record) }
        insertLog.bindNull(7)
        try append(key, record, previous: former?.position ?? 0)
    }

    /// Stores `record` as the key's row in `cur`; returns the previous row's revisions, or nil for a new key.
    private func update(
        _ key: UnsafeRawBufferPointer, _ record: KeyRecord
    ) throws(StorageError) -> (position: Int64, createRevision: Int64)? {
        formerRow.clear()
        bind(updateKey, key, record)
        try updateKey.run()
        if let (position, createRevision, _, _) = formerRow.numbers {
            return (position, createRevision)
        }
        bind(insertKey, key, record)
        try insertKey.run()
        return nil
    }

    private func bind(
        _ statement: Statement, _ key: UnsafeRawBufferPointer, _ record: KeyRecord
    ) {
        statement.bind(1, key)
        statement.bind(2, record.revision.rawValue)
        statement.bind(3, record.createRevision)
        statement.bind(4, record.version + Schema.versionBias)
        statement.bind(5, record.lease)
    }

    private func append(
        _ key: UnsafeRawBufferPointer, _ record: KeyRecord, previous: Int64
    ) throws(StorageError) {
        precondition(record.revision > last, "\(record.revision) is not after \(last)")
        insertLog.bind(1, record.revision.rawValue)
        insertLog.bind(2, key)
        insertLog.bind(3, previous)
        insertLog.bind(4, record.createRevision)
        insertLog.bind(5, record.version + Schema.versionBias)
        insertLog.bind(6, record.lease)
        try insertLog.run()
        last = record.revision
    }
}
