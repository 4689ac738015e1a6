// LoopStore.swift: the readers of one event loop.
// Belongs here: read transactions, the reader pool. Never here: queries.
// Source: Architecture.md, "The read path": a reader sees the state that was committed when its transaction began.

package import Storage

/// One reader with its statements; confined to an event loop.
package final class LoopReader {
    package let keys: KeyReader
    private let pages: StoreReader
    private let begin: Statement
    private let touch: Statement
    private let end: Statement
    /// The state that the open transaction sees.
    package private(set) var view = StoreView(revision: 1, compacted: -1)

    package init(_ pages: StoreReader) throws(StorageError) {
        self.pages = pages
        keys = KeyReader(connection: pages.connection)
        begin = pages.connection.statement("BEGIN")
        touch = pages.connection.statement("SELECT 1 FROM meta LIMIT 1")
        end = pages.connection.statement("COMMIT")
    }

    /// Begins a transaction on the newest published state.
    package func open() throws(StorageError) {
        try begin.run()
        // BEGIN is deferred: SQLite pins a state only on the first read.
        _ = try touch.step()
        touch.reset()
        view = pinnedView
    }

    private var pinnedView: StoreView {
        guard let header = pages.pinned?.header else {
            preconditionFailure("a transaction that reads has no state")
        }
        return StoreView(
            revision: header.revision, compacted: header.compactedRevision,
            authMark: AuthMark(header: header),
            isComplete: StoreAccess(header: header) != .incomplete,
            hasQuotaCounts: header.hasQuotaCounts)
    }

    /// Reads the current version of a key; returns nil if the key does not exist.
    ///
    /// This is the most common request, so it runs as one statement in an implicit transaction.
    func readLiveKey<Result>(
        _ key: UnsafeRawBufferPointer,
        _ body: (StoreView, KeyRecord, UnsafeRawBufferPointer) -> Result
    ) throws(StorageError) -> Result? {
        try keys.withLiveKey(key) { record, value in body(pinnedView, record, value) }
    }

    /// Runs a single statement in an implicit transaction.
    ///
    /// - Parameter body: may call `view` only while the statement is positioned on a row.
    func readSingleStatement<Result>(
        _ body: (KeyReader, _ view: () -> StoreView) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        try body(keys) { pinnedView }
    }

    /// Returns the page store failure behind an SQLite error, or the error itself if there is none.
    package func explain(_ error: StorageError) -> StorageError {
        pages.takeFailure() ?? error
    }

    /// Resumes the open transaction, runs `body`, and suspends the transaction again.
    ///
    /// While suspended, the transaction holds only the old versions of pages that have changed since it began.
    ///
    /// - Parameter suspend: must reset the statements that `body` leaves active. No statement may be active on entry.
    package func readResumable<Result>(
        _ body: (KeyReader) throws(StorageError) -> Result, suspend: () -> Void = {}
    ) throws(StorageError) -> Result {
        pages.resume()
        defer {
            suspend()
            pages.suspend()
        }
        return try body(keys)
    }

    /// Whether the open transaction pins more page versions in memory than allowed.
    package func isTooOld(overlayBytesMax: Int) -> Bool {
        pages.isTooOld(overlayBytesMax: overlayBytesMax)
    }

    func close() throws(StorageError) {
        try end.run()
    }
}

/// Read access to the store from one event loop.
package final class LoopStore {
    /// The most long reads (reads that run in several steps) that one loop runs at a time; further ones wait.
    package static let longReadsMax = 8
    /// The limit on concurrent long reads, adjusted for this member's memory limit.
    package var longReadsMax = LoopStore.longReadsMax
    /// The maximum number of pooled readers; each holds a connection and one of the page store's limited reader slots.
    private static let idleMax = 2

    package let pages: PageStore
    private let reportError: (StorageError) -> Void
    private(set) var idle: [LoopReader] = []
    private var checkedOutCount = 0

    package init(pages: PageStore, report: @escaping (StorageError) -> Void) {
        self.pages = pages
        reportError = report
    }

    /// Runs a short read in a transaction of its own.
    ///
    /// Short reads do not wait for long ones: they may open readers beyond the pool.
    package func read<Result>(
        _ body: (KeyReader, StoreView) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        try withReader { (reader) throws(StorageError) in
            try reader.open()
            let result = try body(reader.keys, reader.view)
            try reader.close()
            return result
        }
    }

    /// Reads the current version of a key; returns nil if the key does not exist.
    package func readLiveKey<Result>(
        _ key: UnsafeRawBufferPointer, waits: Bool,
        _ body: (StoreView, KeyRecord, UnsafeRawBufferPointer) -> Result
    ) throws(StorageError) -> ReadAttempt<Result?> {
        try withReader { (reader) throws(StorageError) in
            try reader.keys.connection.attempt(waits: waits) { () throws(StorageError) in
                try reader.readLiveKey(key, body)
            }
        }
    }

    /// Runs a single statement without the cost of an explicit transaction.
    package func readSingleStatement<Result>(
        _ body: (KeyReader, _ view: () -> StoreView) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        try withReader { (reader) throws(StorageError) in try reader.readSingleStatement(body) }
    }

    @inline(__always)
    private func withReader<Result>(
        _ body: (LoopReader) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        let reader = try takeReader()
        do throws(StorageError) {
            let result = try body(reader)
            keep(reader)
            return result
        } catch {
            // The connection's state is unknown, so the reader is dropped instead of pooled.
            throw reader.explain(error)
        }
    }

    /// Returns the latest published state.
    package func state() throws(StorageError) -> StoreView {
        try read { _, view in view }
    }

    /// Returns the cluster's incarnation; 0 if none is assigned yet or the table is corrupt.
    package func incarnation() throws(StorageError) -> UInt64 { try number(.incarnation) }

    /// Returns the number from which the timeline's ID derives, which is the incarnation unless a standby replaced it.
    package func timelineSeed() throws(StorageError) -> UInt64 {
        let seed = try number(.timelineSeed)
        return try seed == 0 ? incarnation() : seed
    }

    private func number(_ name: MetaTable.Name) throws(StorageError) -> UInt64 {
        guard pages.committedState.pageCount > 0 else { return 0 }
        do throws(StorageError) {
            return try read { (reader, _) throws(StorageError) in
                let value = try MetaTable(connection: reader.connection).value(name)
                return UInt64(bitPattern: value ?? 0)
            }
        } catch {
            guard Corruption(error) != nil else { throw error }
            return 0
        }
    }

    /// Returns a reader with an open transaction for a long read; nil if `longReadsMax` readers are in use.
    package func checkOut() throws(StorageError) -> LoopReader? {
        // Count only the checked-out readers; the idle ones in the pool also serve short reads.
        guard checkedOutCount < longReadsMax else { return nil }
        let reader = try takeReader()
        do throws(StorageError) {
            try reader.open()
        } catch {
            throw reader.explain(error)
        }
        checkedOutCount += 1
        return reader
    }

    /// Ends a long read's transaction and returns the reader to the pool.
    package func checkIn(_ reader: LoopReader) {
        checkedOutCount -= 1
        do throws(StorageError) {
            try reader.close()
            keep(reader)
        } catch {
            report(error)
        }
    }

    private func keep(_ reader: LoopReader) {
        if idle.count < Self.idleMax { idle.append(reader) }
    }

    package func report(_ error: StorageError) {
        reportError(error)
    }

    private func takeReader() throws(StorageError) -> LoopReader {
        if let reader = idle.popLast() { return reader }
        return try LoopReader(try pages.openReader())
    }
}

/// The state of the store that a read transaction sees.
package struct StoreView: Equatable, Sendable {
    package var revision: Int64
    /// The compacted revision; -1 if never compacted (Rules.md C2).
    package var compacted: Int64
    /// Identifies the version of the auth tables in this state.
    package var authMark = AuthMark(rawValue: 0)
    /// False while a standby copies its source, when no key may be served.
    package var isComplete = true
    var hasQuotaCounts = false
}
