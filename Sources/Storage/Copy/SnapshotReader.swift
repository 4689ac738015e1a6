// SnapshotReader.swift: all pages of one committed state in order, for a copy of the database.
// Belongs here: reading page by page with bounded memory. Never here: framing for clients or peers.
// The pages as written by SQLite, whole and in order, are an SQLite database file.

internal import Synchronization

/// Reads a pinned state; confined to one thread at a time, but for `isTooOld` and `revokePin`.
///
/// The pin lasts as long as the object, unless it is taken back.
public final class SnapshotReader {
    private let store: PageStore
    private let slot: UnsafeMutablePointer<ReaderSlot>
    private let buffer = UnsafeMutableRawPointer.allocate(
        byteCount: PageLimits.pageBytes, alignment: 64)
    private var next: UInt32 = 1
    /// What makes the pages if values have to be decoded, and the connection whose transaction is the pin.
    private let plain: (database: PlainDatabase, reader: StoreReader)?
    /// The state it reads.
    public let state: StoreState

    init(
        store: PageStore, slot: UnsafeMutablePointer<ReaderSlot>, state: StoreState,
        plain: (PlainDatabase, StoreReader)? = nil
    ) {
        self.store = store
        self.slot = slot
        self.state = state
        self.plain = plain
    }

    deinit {
        if plain == nil { store.unpinCopy(slot) }
        buffer.deallocate()
    }

    /// Does a bounded part of finding the length of the copy; returns whether `totalBytes` is known, and `read` may be
    /// called.
    public func measure() throws(StorageError) -> Bool {
        guard let plain, plain.database.pageCount == nil else { return true }
        try withPin { () throws(StorageError) in try plain.database.measure() }
        return plain.database.pageCount != nil
    }

    private func withPin<Result>(
        _ body: () throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        try store.enterPinned(slot)
        defer { store.readers.leave(slot) }
        do throws(StorageError) {
            return try body()
        } catch {
            throw plain?.reader.takeFailure() ?? error
        }
    }

    /// Bytes of the whole copy.
    public var totalBytes: UInt64 {
        UInt64(plain?.database.pageCount ?? state.pageCount) << PageLimits.pageShift
    }

    /// Page versions above which it has to give up its state.
    public var pinnedBytesMax: Int { store.pinnedBytesMax }

    /// Whether this pin keeps more page versions in memory than `overlayBytesMax`, as
    /// `SnapshotSource.isTooOld`.
    public func isTooOld(overlayBytesMax: Int? = nil) -> Bool {
        store.isTooOld(state, overlayBytesMax: overlayBytesMax ?? store.pinnedBytesMax)
    }

    /// Lets the state go while its reader does something else, maybe for good; any thread.
    ///
    /// Every `read` from then on throws.
    /// - Returns: whether it was pinned until now; false also while a piece is read: ask again.
    public func revokePin() -> Bool {
        store.revokePin(slot)
    }

    /// Continues a copy of the stored pages at another page.
    package func skip(to page: UInt32) {
        precondition(plain == nil && page > 0, "skipping to page \(page)")
        next = page
    }

    /// Reads the next pages, at most `limit`; returns how many, 0 at the end.
    ///
    /// A copy with decoded values appends them to `output` in groups of 820, so a call may append none.
    ///
    /// - Throws: `corruptPage` or `disk`, or `busy` once the state was taken back; the copy is
    ///   worthless then.
    public func read(pages limit: Int, into output: inout [UInt8]) throws(StorageError) -> Int {
        try withPin { () throws(StorageError) in
            guard let plain else { return try copy(pages: limit, into: &output) }
            return try plain.database.read(pages: limit, into: &output)
        }
    }

    private func copy(pages limit: Int, into output: inout [UInt8]) throws(StorageError) -> Int {
        #if SIMULATION
            var state = self.state
            if StorageBug.backupNotPinned.isPlanted { state.index = store.committedState.index }
        #endif
        var count = 0
        while count < limit, next <= state.pageCount {
            try store.copy(next, at: state.index, to: buffer)
            output.append(
                contentsOf: UnsafeRawBufferPointer(start: buffer, count: PageLimits.pageBytes))
            next += 1
            count += 1
        }
        return count
    }
}

extension PageStore {
    /// Whether a pinned state is what keeps versions in memory, and they take too much.
    func isTooOld(_ state: StoreState, overlayBytesMax: Int) -> Bool {
        // A running checkpoint copies the file's pages for older readers, so it counts like a finished one.
        let running = readers.checkpoint.pointee.pin.load(ordering: .relaxed)
        let newest = max(checkpointState.index, running == ReaderSlot.idle ? 0 : running)
        return newest > state.index && overlayBytes > overlayBytesMax
    }

    /// Pins the committed state for reading it as a whole; any thread.
    ///
    /// The cache is left alone, and buffers are held only during a call, so that a slow reader
    /// costs no memory but that of pages changed meanwhile.
    /// - Throws: `recovering` before recovery is complete, `queueFull` if there are too many readers.
    public func openSnapshot() throws(StorageError) -> SnapshotReader {
        let (slot, state) = try pinForCopy()
        return SnapshotReader(store: self, slot: slot, state: state)
    }

    /// The same for a copy in which every value is plain, whatever the store's format.
    public func openPlainSnapshot() throws(StorageError) -> SnapshotReader {
        let stored = try openSnapshot()
        guard stored.state.header.format > .plain else { return stored }
        let reader = try openReader()
        do throws(StorageError) {
            // A transaction pins its state when it reads its first row.
            try reader.connection.execute("BEGIN; SELECT 1 FROM meta LIMIT 1")
            guard let state = reader.pinned, let slot = reader.connection.slot else {
                preconditionFailure("a transaction that reads has no state")
            }
            let database = try PlainDatabase(
                connection: reader.connection, pageCount: state.pageCount
            ) { [self] (page, output) throws(StorageError) in
                #if SIMULATION
                    if StorageBug.backupNotPinned.isPlanted {
                        return try copy(page, at: committedState.index, to: output)
                    }
                #endif
                try copy(page, at: state.index, to: output)
            }
            reader.suspend()
            return SnapshotReader(store: self, slot: slot, state: state, plain: (database, reader))
        } catch {
            throw reader.takeFailure() ?? error
        }
    }

    /// Takes a slot and pins the committed state in it, outside of any epoch.
    func pinForCopy() throws(StorageError) -> (UnsafeMutablePointer<ReaderSlot>, StoreState) {
        guard let slot = withLock({ _ in readers.take() }) else {
            throw .queueFull(what: "the table of readers")
        }
        guard let state = pinCommitted(slot) else {
            unpinCopy(slot)
            throw .recovering
        }
        readers.leave(slot)
        return (slot, state)
    }

    /// The opposite of `pinForCopy`.
    func unpinCopy(_ slot: UnsafeMutablePointer<ReaderSlot>) {
        withLock { _ in readers.release(slot) }
    }

    /// As `readers.enter`, for a pin that others may take back: they can't from here to `leave`.
    func enterPinned(_ slot: UnsafeMutablePointer<ReaderSlot>) throws(StorageError) {
        try withLock { (_) throws(StorageError) in
            guard slot.pointee.pin.load(ordering: .relaxed) != ReaderSlot.idle else {
                throw .busy(what: "the read held its snapshot for too long, so it was released")
            }
            readers.enter(slot)
        }
    }

    /// Ends the pin of a slot that stays with its owner; false if there is none, or it is in use.
    ///
    /// Who looks at pages without a pin finds newer ones, and takes them for damaged.
    func revokePin(_ slot: UnsafeMutablePointer<ReaderSlot>) -> Bool {
        withLock { _ in
            guard slot.pointee.epoch.load(ordering: .sequentiallyConsistent) == ReaderSlot.idle,
                slot.pointee.pin.load(ordering: .relaxed) != ReaderSlot.idle
            else { return false }
            slot.pointee.pin.store(ReaderSlot.idle, ordering: .sequentiallyConsistent)
            return true
        }
    }
}
