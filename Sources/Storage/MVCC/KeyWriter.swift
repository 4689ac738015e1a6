// KeyWriter.swift: puts and deletions inside the writer's open transaction.
// Belongs here: revisions, versions, the two key tables. Never here: validation (Etcd, Member), BEGIN and COMMIT.
// Source: Rules.md G2, P1, D3, T3, S1, S2.

/// Writes keys on the one writer connection; confined to the replica loop.
///
/// SQLite's journal is off, so a failed statement is not rolled back. Callers validate a request before its first
/// write, and discard the whole batch on any error.
public final class KeyWriter {
    /// A reader on the same connection, which sees the writes of the open transaction.
    public let reader: KeyReader
    let encoder: ValueEncoder
    private let insertLog: Statement
    private let putKey: Statement
    private let deleteKey: Statement
    private let formerRow: FormerRow
    private var changesInRequest: Int64 = 0

    /// Main revision of the newest request that changed something, in this batch or before.
    public package(set) var revision: Int64

    /// Shorter values are not stored as deltas, because reading the earlier value would cost more than a delta saves.
    public static let encodedBytesMin = 2048

    /// Prepares the statements and reads the current revision.
    ///
    /// - Parameter encodedBytesMin: overrides the default length; only tests and the simulator lower it.
    public init(connection: Connection, encodedBytesMin: Int = KeyWriter.encodedBytesMin)
        throws(StorageError)
    {
        reader = KeyReader(connection: connection)
        encoder = try ValueEncoder(connection: connection, bytesMin: encodedBytesMin)
        insertLog = connection.statement("INSERT INTO log VALUES(?, ?, ?, ?, ?, ?, ?)")
        formerRow = connection.formerRow
        let tombstone = Schema.versionBias
        putKey = connection.statement(
            """
            INSERT INTO cur VALUES(?1, ?2, ?3, \(tombstone + 1), ?4) ON CONFLICT(key) DO \
            UPDATE SET rev = noting(?2, rev, crev, ver, lease), \
            crev = CASE WHEN ver > \(tombstone) THEN crev ELSE ?3 END, \
            ver = CASE WHEN ver > \(tombstone) THEN ver + 1 ELSE \(tombstone + 1) END, \
            lease = ?4
            """)
        deleteKey = connection.statement(
            "UPDATE cur SET rev = ?2, ver = \(tombstone), lease = 0 WHERE key = ?1")
        revision = try reader.currentRevision()
    }

    /// The revision that the current request's changes get.
    public var nextRevision: Int64 { revision + 1 }
    /// Whether the current request has changed anything yet.
    public var hasChanges: Bool { changesInRequest > 0 }
    /// The number of changes that the current request has made.
    public var changeCount: Int { Int(changesInRequest) }

    /// Finishes a request, and increments the revision if the request changed anything (Rules.md G2).
    public func finishRequest() {
        if changesInRequest > 0 { revision += 1 }
        changesInRequest = 0
    }

    private func nextPosition() -> PackedRevision {
        precondition(
            changesInRequest < PackedRevision.changesPerRequestMax,
            "request with \(changesInRequest) changes was not refused")
        defer { changesInRequest += 1 }
        return PackedRevision(main: nextRevision, sub: changesInRequest)
    }

    /// Stores a value (Rules.md P1); returns the key's new record and its former one, which may be a tombstone.
    ///
    /// The UPDATE itself captures the former record, so callers need no separate lookup.
    public func put(
        _ key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, lease: Int64
    ) throws(StorageError) -> (record: KeyRecord, former: KeyRecord?) {
        try put(key, value: value, prepared: nil, lease: lease)
    }

    /// The number of values that this writer has stored as new bases.
    package var baseCount: Int { encoder.baseCount }

    /// Like `put(_:value:lease:)`, with the result of `PreparedBase(value)` if another thread has computed it.
    package func put(
        _ key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, prepared: PreparedBase?,
        lease: Int64
    ) throws(StorageError) -> (record: KeyRecord, former: KeyRecord?) {
        let position = nextPosition()
        var record = KeyRecord(
            revision: position, createRevision: position.main, version: 1, lease: lease)
        let former = try upsert(key, record)
        if let former, former.isLive {
            record.createRevision = former.createRevision
            record.version = former.version + 1
        }
        #if SIMULATION
            if StorageBug.versionNotReset.isPlanted, let former {
                record.version = former.version + 2
            }
            if StorageBug.createRevisionMoves.isPlanted { record.createRevision = position.main }
        #endif
        if encoder.accepts(value, isPrepared: prepared != nil) {
            let previous = try encoder.bases.reference(of: former?.revision.rawValue ?? 0)
            insertLog.bind(
                7,
                text: try encoder.encode(
                    value, at: position.rawValue, after: previous, prepared: prepared))
        } else {
            insertLog.bind(7, value)
        }
        try append(key, record, replacing: former)
        return (record, former)
    }

    /// Applies a put to the key's row in `cur`; returns the former record, or nil if the key had no row.
    private func upsert(
        _ key: UnsafeRawBufferPointer, _ record: KeyRecord
    ) throws(StorageError) -> KeyRecord? {
        formerRow.clear()
        putKey.bind(1, key)
        putKey.bind(2, record.revision.rawValue)
        putKey.bind(3, record.createRevision)
        putKey.bind(4, record.lease)
        try putKey.run()
        return formerRow.numbers.map {
            KeyRecord(
                revision: PackedRevision(rawValue: $0.0), createRevision: $0.1,
                version: $0.2 - Schema.versionBias, lease: $0.3)
        }
    }

    /// Deletes a live key; returns the revision of the tombstone.
    ///
    /// - Parameter current: the key's current record, from `reader.record(of:)`.
    public func delete(
        _ key: UnsafeRawBufferPointer, replacing current: KeyRecord
    ) throws(StorageError) -> PackedRevision {
        precondition(current.isLive, "deleting a key that is not there")
        let position = nextPosition()
        deleteKey.bind(1, key)
        deleteKey.bind(2, position.rawValue)
        try deleteKey.run()
        insertLog.bindNull(7)
        try append(
            key,
            KeyRecord(
                revision: position, createRevision: current.createRevision, version: 0, lease: 0),
            replacing: current)
        return position
    }

    private func append(
        _ key: UnsafeRawBufferPointer, _ record: KeyRecord, replacing former: KeyRecord?
    ) throws(StorageError) {
        insertLog.bind(1, record.revision.rawValue)
        insertLog.bind(2, key)
        insertLog.bind(3, former?.revision.rawValue ?? 0)
        insertLog.bind(4, record.createRevision)
        insertLog.bind(5, record.version + Schema.versionBias)
        insertLog.bind(6, record.lease)
        try insertLog.run()
    }
}
