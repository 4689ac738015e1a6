// LoopStore.swift: the readers of one event loop.
// Belongs here: read transactions, the pool. Never here: what is read.
// Source: Architecture.md, "The read path": a reader sees the state that was committed when its transaction began.

package import Storage

/// One reader with its statements; confined to an event loop.
package final class LoopReader {
    package let keys: KeyReader
    private let pages: StoreReader
    private let begin: Statement
    private let touch: Statement
    private let end: Statement
    /// What the open transaction sees.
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
        // SQLite begins with the first row that is read; only then is a state pinned.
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
            authMark: AuthMark(header: header))
    }

    /// Reads one key that exists now, in a transaction of its own; nil if it does not.
    ///
    /// One statement is a transaction by itself: this is what the commonest request costs.
    func readLiveKey<Result>(
        _ key: UnsafeRawBufferPointer,
        _ body: (StoreView, KeyRecord, UnsafeRawBufferPointer) -> Result
    ) throws(StorageError) -> Result? {
        try keys.withLiveKey(key) { record, value in body(pinnedView, record, value) }
    }

    /// Reads by one statement, which is a transaction by itself.
    ///
    /// - Parameter body: may ask what it sees while the statement is at a row.
    func readSingleStatement<Result>(
        _ body: (KeyReader, _ view: () -> StoreView) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        try body(keys) { pinnedView }
    }

    /// What the page store says of an error that SQLite reported.
    package func explain(_ error: StorageError) -> StorageError {
        pages.takeFailure() ?? error
    }

    /// Reads in an open transaction that rests afterwards, and may have rested before.
    ///
    /// At rest it costs no memory but that of pages that change.
    ///
    /// - Parameter suspend: ends the statements that `body` leaves under way; before it there may be none.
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

    /// Whether the open transaction keeps more page versions in memory than it may.
    package func isTooOld(overlayBytesMax: Int) -> Bool {
        pages.isTooOld(overlayBytesMax: overlayBytesMax)
    }

    /// Ends the transaction.
    func close() throws(StorageError) {
        try end.run()
    }
}

/// Read access to the store from one event loop.
package final class LoopStore {
    /// Long reads of one loop at once; more wait.
    package static let longReadsMax = 8
    /// The same under this member's memory limit.
    package var longReadsMax = LoopStore.longReadsMax
    /// Readers kept for the next read: each has a connection, and a place of which the page store has only so many.
    private static let idleMax = 2

    private let pages: PageStore
    private let reportError: (StorageError) -> Void
    private(set) var idle: [LoopReader] = []
    /// Readers that long reads have now.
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

    /// Reads one key that exists now; nil if it does not.
    package func readLiveKey<Result>(
        _ key: UnsafeRawBufferPointer,
        _ body: (StoreView, KeyRecord, UnsafeRawBufferPointer) -> Result
    ) throws(StorageError) -> Result? {
        try withReader { (reader) throws(StorageError) in try reader.readLiveKey(key, body) }
    }

    /// Reads by one statement, without the cost of a transaction around it.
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
            // Whatever state the connection is in, it goes; `takeReader` begins anew.
            throw reader.explain(error)
        }
    }

    /// What a read that began now would see.
    package func state() throws(StorageError) -> StoreView {
        try read { _, view in view }
    }

    /// What tells the cluster from another that the same flags began; 0 if nobody drew it yet, or it can't be read.
    package func incarnation() throws(StorageError) -> UInt64 {
        guard pages.committedState.pageCount > 0 else { return 0 }
        do throws(StorageError) {
            return try read { (reader, _) throws(StorageError) in
                let value = try MetaTable(connection: reader.connection).value(.incarnation)
                return UInt64(bitPattern: value ?? 0)
            }
        } catch {
            guard Corruption(error) != nil else { throw error }
            return 0
        }
    }

    /// Takes a reader with an open transaction for a long read; nil if too many are out.
    package func checkOut() throws(StorageError) -> LoopReader? {
        // Idle readers do not count: short reads between two steps of long ones make more of them.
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

    /// Ends a long read's transaction and takes the reader back.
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

    /// Tells operators of an error that a read met.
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
    /// The main revision.
    package var revision: Int64
    /// The compacted revision; -1 if never compacted (C2).
    package var compacted: Int64
    /// Which auth tables it has.
    package var authMark = AuthMark(rawValue: 0)
}
