// PageStore+Connections.swift: opens SQLite connections on the page store, configured to avoid SQLite's pitfalls.
// Belongs here: the pragmas and why. Never here: tables, queries (MVCC/).
// Source: sqlite.org/pragma.html; "trap N" refers to the numbered pitfalls in Docs.docc/Pages.md, "SQLite's traps".

internal import CSQLite

extension PageStore {
    /// Opens the single writable connection; writer thread only.
    ///
    /// Open a new one for each leadership term: after `discard` or `apply`, the connection's cache is stale, and the
    /// store rejects it (trap 11). SQLite's journal is off, so a single failed statement cannot be undone. On any
    /// error, ROLLBACK the whole transaction (trap 1).
    ///
    /// - Parameter spills: whether SQLite writes changed pages to the store before COMMIT when its cache is full, so
    ///   that they are not in memory twice. Undoing such a transaction needs `discard`, not just ROLLBACK (trap 2).
    public func openWriter(spills: Bool = false) throws(StorageError) -> Connection {
        precondition(recovery == nil, "a writer before recovery is complete")
        let connection = try connect(readOnly: false)
        var pragmas = [
            "temp_store = MEMORY", "cache_spill = \(spills ? "ON" : "OFF")", "secure_delete = 0",
            "synchronous = OFF",
            "mmap_size = 0", "cache_size = -\(options.writerCacheBytes >> 10)",
            "page_size = \(PageLimits.pageBytes)", "locking_mode = EXCLUSIVE",
            "journal_mode = OFF",
        ]
        // On an empty database this pragma writes page 1, which then becomes part of the first log entry.
        if batches.tip.pageCount == 0 { pragmas.append("auto_vacuum = INCREMENTAL") }
        try set(pragmas, on: StoreReader(connection: connection))
        sqlite3_progress_handler(
            connection.handle, PageLimits.stepsPerBusyCall,
            { store in
                store.map { Unmanaged<PageStore>.fromOpaque($0) }?.takeUnretainedValue()
                    .whileBusy?()
                return 0
            }, Unmanaged.passUnretained(self).toOpaque())
        return connection
    }

    /// Asks the writer to stop its current work at the next opportunity (`Connection.isOverdue`); writer thread only.
    public func markOverdue() { readers.writer.pointee.isOverdue = true }

    /// Invalidates the open writer connection, whose cached pages are about to go stale (trap 11); writer thread only.
    func invalidateWriter() {
        #if SIMULATION
            if StorageBug.staleCache.isPlanted { return }
        #endif
        pending.invalidateWriter()
    }

    /// Opens a connection that reads committed states, for one thread; any thread may open it.
    ///
    /// - Throws: `recovering` before recovery is complete; `corruptPage` if page 1 is corrupt.
    public func openReader() throws(StorageError) -> StoreReader {
        guard published.isAvailable else {
            throw .recovering
        }
        let connection = try connect(readOnly: true)
        let reader = StoreReader(connection: connection)
        // Nothing is really mapped. Any positive `mmap_size` makes SQLite call xFetch, which avoids copying pages.
        try set(
            [
                "temp_store = MEMORY", "cache_size = -\(PageLimits.readerCacheKiB)",
                "mmap_size = \(Int64(1) << 40)",
            ], on: reader)
        return reader
    }

    /// Sets pragmas; if one fails while reading page 1, throws the store's detailed error instead of SQLite's.
    private func set(_ pragmas: [String], on reader: StoreReader) throws(StorageError) {
        do throws(StorageError) {
            for pragma in pragmas { try reader.connection.execute("PRAGMA \(pragma)") }
        } catch {
            throw reader.takeFailure() ?? error
        }
    }
}

/// A read-only connection, whose open transaction pins one committed state; confined to its owner's thread.
public final class StoreReader {
    /// The connection; every transaction on it sees one committed state.
    public let connection: Connection
    private let file: UnsafeMutablePointer<StoreFile>

    init(connection: Connection) {
        self.connection = connection
        file = StoreFile.of(connection)
        connection.slot = file.pointee.slot
    }

    /// The state that the open transaction sees, or nil outside a transaction.
    ///
    /// It stays nil after BEGIN until the first read, because SQLite defers the transaction's start.
    public var pinned: StoreState? {
        file.pointee.isPinned ? file.pointee.pinned : nil
    }

    /// Runs `body`, and returns the pages that SQLite has asked the store for meanwhile, ascending.
    func pagesRead(by body: () throws(StorageError) -> Void) throws(StorageError) -> [UInt32] {
        var pages: [UInt32] = []
        try withUnsafeMutablePointer(to: &pages) { (pages) throws(StorageError) in
            file.pointee.pagesRead = pages
            defer { file.pointee.pagesRead = nil }
            try body()
        }
        return Set(pages).sorted()
    }

    /// Declares that the reader holds no pointers into page buffers, so that the store can reuse unlinked buffers.
    ///
    /// The open transaction keeps its pinned state, and the page versions that this state needs stay in memory. No
    /// statement may be active, because an active statement holds pointers into page buffers.
    public func suspend() {
        file.pointee.store._withUnsafeGuaranteedRef { $0.readers.suspend(file.pointee.slot) }
    }

    /// Protects the page buffers from reuse again after `suspend`; call before the next read.
    public func resume() {
        file.pointee.store._withUnsafeGuaranteedRef { $0.readers.enter(file.pointee.slot) }
    }

    /// Whether the pinned state predates the newest checkpoint and page versions take more than `overlayBytesMax`.
    public func isTooOld(overlayBytesMax: Int) -> Bool {
        guard let pinned else { return false }
        return file.pointee.store._withUnsafeGuaranteedRef {
            $0.isTooOld(pinned, overlayBytesMax: overlayBytesMax)
        }
    }

    /// Returns and clears the page store error that made a statement on this connection fail.
    ///
    /// SQLite reports only a generic error; this error identifies the page.
    public func takeFailure() -> StorageError? {
        let box = file.pointee.failure.takeUnretainedValue()
        defer { box.error = nil }
        return box.error
    }
}
