// PageStore+Connections.swift: SQLite connections on the page store, set up so that its traps stay
// shut.
// Belongs here: the pragmas and why. Never here: tables, queries (MVCC/).
// Source: sqlite.org/pragma.html; the numbers of traps are those of Docs.docc/Pages.md.

internal import CSQLite
internal import Synchronization

extension PageStore {
    /// Opens the one connection that may write; writer's thread.
    ///
    /// One for each term of leadership: after `discard` or `apply` it is refused by the page store,
    /// as its cache no longer holds what the pages are (trap 11). Writing in journal mode OFF has
    /// no undo within a transaction: on any error ROLLBACK the whole batch (trap 1).
    ///
    /// - Parameter spills: whether changed pages leave SQLite's cache before COMMIT once it is full, so that a large
    ///   transaction has one copy of them. Only `discard` undoes such a transaction (trap 2).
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
        // Writes page 1 of an empty database: the first batch will carry it.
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

    /// Asks the writer's work to end at its next opportunity (`Connection.isOverdue`).
    ///
    /// Writer.
    public func markOverdue() { readers.writer.pointee.isOverdue = true }

    /// Refuses the writer connection that is open now, for pages are about to change beneath it (trap 11).
    ///
    /// Writer.
    func invalidateWriter() {
        #if SIMULATION
            if StorageBug.staleCache.isPlanted { return }
        #endif
        pending.invalidateWriter()
    }

    /// Opens a connection that reads committed states, for one thread; any thread may open it.
    ///
    /// - Throws: `recovering` before recovery is complete; `corruptPage` if the first page is.
    public func openReader() throws(StorageError) -> StoreReader {
        guard published.isAvailable else {
            throw .recovering
        }
        let connection = try connect(readOnly: true)
        let reader = StoreReader(connection: connection)
        // Any size of the mapping: it only switches xFetch on, nothing is mapped.
        try set(
            [
                "temp_store = MEMORY", "cache_size = -\(PageLimits.readerCacheKiB)",
                "mmap_size = \(Int64(1) << 40)",
            ], on: reader)
        return reader
    }

    /// Sets pragmas; some of them read page 1, and an error then says which page is bad.
    private func set(_ pragmas: [String], on reader: StoreReader) throws(StorageError) {
        do throws(StorageError) {
            for pragma in pragmas { try reader.connection.execute("PRAGMA \(pragma)") }
        } catch {
            throw reader.takeFailure() ?? error
        }
    }
}

/// A reading connection and the state it sees; confined to the thread of its owner.
public final class StoreReader {
    /// The connection; every transaction on it sees one committed state.
    public let connection: Connection
    private let file: UnsafeMutablePointer<StoreFile>

    init(connection: Connection) {
        self.connection = connection
        file = StoreFile.of(connection)
        connection.slot = file.pointee.slot
    }

    /// The state that the open transaction sees, or nil outside of one.
    ///
    /// After BEGIN it is nil until the first statement reads: SQLite begins late.
    public var pinned: StoreState? {
        file.pointee.isPinned ? file.pointee.pinned : nil
    }

    /// Lets go of all buffers while nothing is read; the open transaction goes on seeing its state.
    ///
    /// It then costs no memory but that of pages changed meanwhile, as a snapshot does. No statement may be under way:
    /// SQLite looks at buffers as long as one is.
    public func suspend() {
        file.pointee.store._withUnsafeGuaranteedRef { $0.readers.leave(file.pointee.slot) }
    }

    /// The opposite of `suspend`.
    public func resume() {
        file.pointee.store._withUnsafeGuaranteedRef { $0.readers.enter(file.pointee.slot) }
    }

    /// Whether the open transaction keeps more page versions in memory than `overlayBytesMax`, as
    /// `SnapshotSource.isTooOld`.
    public func isTooOld(overlayBytesMax: Int) -> Bool {
        guard let pinned else { return false }
        return file.pointee.store._withUnsafeGuaranteedRef {
            $0.isTooOld(pinned, overlayBytesMax: overlayBytesMax)
        }
    }

    /// Why the page store failed a statement on this connection, once.
    ///
    /// SQLite knows only "disk I/O error"; this says which page.
    public func takeFailure() -> StorageError? {
        let box = file.pointee.failure.takeUnretainedValue()
        defer { box.error = nil }
        return box.error
    }
}
