// FormatConverter.swift: changes the format of a store, and rewrites its values in small steps.
// Belongs here: which rows are rewritten, and in which order. Never here: when a step runs (Member/Background).
// In format 2, a large value is encoded as a delta against a "base": a separately stored copy of one version of its
// key. A base is "stale" once that version's row in `log` is compacted while later versions still use the base.
// Invariant: the versions that share a base are consecutive in the history of one key.

/// Re-encodes stored values inside the writer's open transaction, without changing their logical content.
///
/// Confined to the replica loop. The progress of a conversion or a cleanup is stored, so the next leader continues it.
public final class FormatConverter {
    /// The format as of the writer's tip.
    public private(set) var state: FormatState
    /// The cleanup's state as of the writer's tip.
    public private(set) var cleanup: CleanupState
    private let connection: Connection
    private let table: FormatTable
    private let encoder: ValueEncoder
    private let ascending: Statement
    private let descending: Statement
    private let selectValue: Statement
    private let selectNewest: Statement
    private let update: Statement
    private let selectRecord: Statement
    private let delete: Statement
    private let insert: Statement

    /// The bytes of values after which a step stops; rewriting them takes about 10 ms.
    public static let bytesPerStepMax = 2 << 20
    /// The number of rows that can be scanned in the time that one put or delete takes.
    private static let rowsPerChange = 4

    /// Reads the format of the store that `keys` writes.
    public init(keys: KeyWriter) throws(StorageError) {
        connection = keys.reader.connection
        encoder = keys.encoder
        table = FormatTable(connection: connection)
        state = try table.state()
        cleanup = try table.cleanup()
        ascending = connection.statement(
            """
            SELECT rev, prev, CASE typeof(val) WHEN 'blob' THEN length(val) END FROM log \
            WHERE rev >= ? ORDER BY rev
            """)
        descending = connection.statement(
            """
            SELECT rev, prev, CASE typeof(val) WHEN 'text' THEN val END FROM log \
            WHERE rev <= ? ORDER BY rev DESC
            """)
        selectValue = connection.statement("SELECT val FROM log WHERE rev = ?")
        selectNewest = connection.statement(
            "SELECT rev, prev FROM log WHERE rev = (SELECT rev FROM cur WHERE key = ?)")
        update = connection.statement("UPDATE log SET val = ?2 WHERE rev = ?1")
        selectRecord = connection.statement(
            "SELECT key, prev, crev, ver, lease FROM log WHERE rev = ?")
        delete = connection.statement("DELETE FROM log WHERE rev = ?")
        insert = connection.statement("INSERT INTO log VALUES(?, ?, ?, ?, ?, ?, ?)")
    }

    /// Switches new writes to `format`, and starts converting the stored values.
    public func change(to format: StoreFormat) throws(StorageError) {
        precondition(format <= .newest, "format \(format) is unknown")
        try table.change(to: format)
        try reload()
    }

    private func reload() throws(StorageError) {
        state = try table.state()
        encoder.isEnabled = state.target >= .encodedValues
    }

    // MARK: conversion

    /// Converts the next values; returns whether more are left.
    ///
    /// - Parameters:
    ///   - limit: the step's time limit, expressed as a number of puts or deletes.
    ///   - pageLoadsMax: the maximum pages to read from the database file, exceeded by at most one value.
    public func step(limit: Int, pageLoadsMax: Int) throws(StorageError) -> Bool {
        guard let cursor = state.cursor else { return false }
        let isEncoding = encoder.isEnabled
        let scan = isEncoding ? ascending : descending
        let loads = connection.pageLoads
        var rows: [(revision: Int64, previous: Int64)] = []
        var count = 0
        var bytes = 0
        var next: Int64?
        scan.bind(1, cursor.rawValue)
        while try scan.step() {
            let isFull =
                count >= limit * Self.rowsPerChange || bytes >= Self.bytesPerStepMax
                || connection.pageLoads - loads >= pageLoadsMax / 2
            if isFull, count > 0 {
                next = scan.integer(0)
                break
            }
            count += 1
            let size = scan.valueByteCount(2)
            guard size >= (isEncoding ? encoder.bytesMin : 1) else { continue }
            rows.append((scan.integer(0), scan.integer(1)))
            bytes += size
        }
        scan.reset()
        for (index, row) in rows.enumerated() {
            if index > 0, connection.pageLoads - loads >= pageLoadsMax {
                next = row.revision
                break
            }
            try isEncoding
                ? encode(row.revision, previous: row.previous)
                : decode(row.revision, previous: row.previous)
        }
        if let next { try table.continueConversion(at: next) } else { try table.finishConversion() }
        try reload()
        return next != nil
    }

    private func encode(_ revision: Int64, previous: Int64) throws(StorageError) {
        var former = try encoder.bases.reference(of: previous)
        // Do not reuse a stale base: a cleanup visits each only once, and may be done with this one.
        if let base = former?.base, try encoder.bases.reference(of: base)?.base != base {
            former = nil
        }
        try value(of: revision).withUnsafeBufferPointer { (value) throws(StorageError) in
            let plain = UnsafeRawBufferPointer(value)
            guard encoder.accepts(plain) else { return }
            try store(try encoder.encode(plain, at: revision, after: former), at: revision)
        }
    }

    private func decode(_ revision: Int64, previous: Int64) throws(StorageError) {
        guard let base = try encoder.bases.reference(of: revision)?.base else { return }
        let plain = try value(of: revision)
        update.bind(1, revision)
        plain.withUnsafeBytes { update.bind(2, copying: $0) }
        try update.run()
        try release(base, unlessUsedBy: previous)
    }

    // MARK: stale bases

    /// Records the time from which the interval before the first cleanup counts.
    public func scheduleCleanup(from second: Int64) throws(StorageError) {
        try record(CleanupState(second: second, end: nil))
    }

    /// Begins a cleanup of the bases that are stale now, in place of any that is running.
    ///
    /// Newer bases are left to the next cleanup, so this one ends however often the store is compacted.
    public func beginCleanup(at second: Int64) throws(StorageError) {
        let end = try encoder.isEnabled ? encoder.bases.newestStale() : nil
        try record(CleanupState(second: second, end: end))
    }

    /// Replaces the next stale bases of the running cleanup, or finishes it; returns the bytes of values rewritten.
    ///
    /// The newest version of each affected key becomes a new base. The old base is removed at once if no older version
    /// uses it, and otherwise when those versions are compacted. The limits are exceeded by at most one value.
    @discardableResult
    public func continueCleanup(
        limit: Int, bytesMax: Int = FormatConverter.bytesPerStepMax, pageLoadsMax: Int
    ) throws(StorageError) -> Int {
        guard let end = cleanup.end else { return 0 }
        let loads = connection.pageLoads
        var count = 0
        var bytes = 0
        repeat {
            guard encoder.isEnabled, let (base, key) = try encoder.bases.takeStale(through: end)
            else {
                try record(CleanupState(second: cleanup.second, end: nil))
                break
            }
            bytes += try replace(base, of: key)
            count += 1
        } while count < limit && bytes < bytesMax && connection.pageLoads - loads < pageLoadsMax
        return bytes
    }

    private func record(_ new: CleanupState) throws(StorageError) {
        try table.record(new)
        cleanup = new
    }

    /// Makes the key's newest version a base if it still uses `base`; returns the number of bytes rewritten.
    private func replace(_ base: Int64, of key: [UInt8]) throws(StorageError) -> Int {
        key.withUnsafeBytes { selectNewest.bind(1, copying: $0) }
        let hasRow = try selectNewest.step()
        let newest = selectNewest.integer(0)
        let previous = selectNewest.integer(1)
        selectNewest.reset()
        guard hasRow, try encoder.bases.reference(of: newest)?.base == base else { return 0 }
        let plain = try value(of: newest)
        try plain.withUnsafeBufferPointer { (value) throws(StorageError) in
            try store(
                try encoder.encode(UnsafeRawBufferPointer(value), at: newest, after: nil),
                at: newest)
        }
        try release(base, unlessUsedBy: previous)
        return plain.count
    }

    // MARK: rows

    private func release(_ base: Int64, unlessUsedBy previous: Int64) throws(StorageError) {
        var isUsed = try encoder.bases.reference(of: previous)?.base == base
        #if SIMULATION
            if StorageBug.rewriteDropsSharedBase.isPlanted { isUsed = false }
        #endif
        if !isUsed { try encoder.bases.remove(base) }
    }

    private func value(of revision: Int64) throws(StorageError) -> [UInt8] {
        defer { selectValue.reset() }
        selectValue.bind(1, revision)
        guard try selectValue.step() else { throw KeyReader.missingRowError }
        return Array(try encoder.decoder.value(selectValue, 0))
    }

    /// Replaces a row's value by DELETE and INSERT, because SQLite does not merge the pages that an UPDATE shrinks.
    private func store(_ encoded: UnsafeRawBufferPointer, at revision: Int64) throws(StorageError) {
        selectRecord.bind(1, revision)
        guard try selectRecord.step() else { throw KeyReader.missingRowError }
        insert.bind(1, revision)
        insert.bind(2, copying: selectRecord.bytes(0))
        for column: Int32 in 1...4 { insert.bind(column + 2, selectRecord.integer(column)) }
        insert.bind(7, text: encoded)
        selectRecord.reset()
        delete.bind(1, revision)
        try delete.run()
        try insert.run()
    }
}
