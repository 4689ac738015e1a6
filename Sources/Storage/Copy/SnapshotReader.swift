// SnapshotReader.swift: reads all pages of one committed state in order, for a copy of the database.
// Belongs here: reading page by page with bounded memory. Never here: framing for clients or peers.
// All pages in order, exactly as SQLite wrote them, form a valid SQLite database file.

internal import Synchronization

/// Reads a pinned state; confined to one thread at a time, except for `isTooOld` and `revokePin`.
///
/// When a page changes, the store keeps the version that belongs to the pinned state. The pin lasts as long as this
/// object, unless it is revoked.
public final class SnapshotReader {
    private let store: PageStore
    private let slot: UnsafeMutablePointer<ReaderSlot>
    private let buffer = UnsafeMutableRawPointer.allocate(
        byteCount: PageLimits.pageBytes, alignment: 64)
    private var next: UInt32 = 1
    /// Set if the copy decodes values: the page generator, and the reader whose open transaction holds the pin.
    private let plain: (database: PlainDatabase, reader: StoreReader)?
    /// The pinned state.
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

    /// Does a bounded step of computing the copy's length; returns true once `totalBytes` and `read` may be used.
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

    /// The bytes of page versions in memory above which the pin should be revoked.
    public var pinnedBytesMax: Int { store.pinnedBytesMax }

    /// Whether a checkpoint has passed the pinned state, and page versions in memory exceed `overlayBytesMax`.
    public func isTooOld(overlayBytesMax: Int? = nil) -> Bool {
        store.isTooOld(state, overlayBytesMax: overlayBytesMax ?? store.pinnedBytesMax)
    }

    /// Unpins the state from any thread, even if the reading thread is busy elsewhere or never returns.
    ///
    /// After this succeeds, every `read` throws.
    /// - Returns: false if the state was already unpinned, or if a read is in progress; try again after that read.
    public func revokePin() -> Bool {
        store.revokePin(slot)
    }

    /// Makes the next `read` start at `page`; not allowed for a copy that decodes values.
    package func skip(to page: UInt32) {
        precondition(plain == nil && page > 0, "skipping to page \(page)")
        next = page
    }

    /// Reads the next pages, at most `limit`; returns how many, 0 at the end.
    ///
    /// A copy with decoded values appends them to `output` in groups of 820, so a call may append none.
    ///
    /// - Throws: `corruptPage`, `disk`, or `busy` once the pin is revoked; the copy must then be discarded.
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
    /// Whether a pinned state predates the newest checkpoint while page versions in memory exceed the limit.
    func isTooOld(_ state: StoreState, overlayBytesMax: Int) -> Bool {
        // A running checkpoint counts too: it keeps the pages that it overwrites in memory for older readers.
        let running = readers.checkpoint.pointee.pin.load(ordering: .relaxed)
        let newest = max(checkpointState.index, running == ReaderSlot.idle ? 0 : running)
        return newest > state.index && overlayBytes > overlayBytesMax
    }

    /// Pins the committed state to read all of its pages; callable from any thread.
    ///
    /// Reads add nothing to the cache and hold buffers only during a call, so a slow reader costs only the memory of
    /// the pages that change while it is open.
    /// - Throws: `recovering` before recovery is complete, `queueFull` if there are too many readers.
    public func openSnapshot() throws(StorageError) -> SnapshotReader {
        let (slot, state) = try pinForCopy()
        return SnapshotReader(store: self, slot: slot, state: state)
    }

    /// Like `openSnapshot`, but decodes the values that are stored compressed or as deltas.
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

    /// Takes a reader slot and pins the committed state in it; call `enterPinned` before accessing page buffers.
    func pinForCopy() throws(StorageError) -> (UnsafeMutablePointer<ReaderSlot>, StoreState) {
        guard let slot = withLock({ _ in readers.take() }) else {
            throw .queueFull(what: "the table of readers")
        }
        guard let state = pinCommitted(slot) else {
            unpinCopy(slot)
            throw .recovering
        }
        readers.suspend(slot)
        return (slot, state)
    }

    func unpinCopy(_ slot: UnsafeMutablePointer<ReaderSlot>) {
        withLock { _ in readers.release(slot) }
    }

    /// Begins a read, which protects the pin until `readers.leave`; throws if the pin is already revoked.
    func enterPinned(_ slot: UnsafeMutablePointer<ReaderSlot>) throws(StorageError) {
        try withLock { (_) throws(StorageError) in
            guard slot.pointee.pin.load(ordering: .relaxed) != ReaderSlot.idle else {
                throw .busy(what: "the read held its snapshot for too long, so it was released")
            }
            readers.enter(slot)
        }
    }

    /// Unpins a slot without releasing it; returns false if it is not pinned or a read is in progress.
    ///
    /// A read in progress must keep its pin, or it would see newer pages and report them as corrupt.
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
