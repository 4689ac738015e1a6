// SnapshotReader.swift: all pages of one committed state in order, for a copy of the database.
// Belongs here: reading page by page with bounded memory. Never here: framing for clients or peers.
// The pages as written by SQLite, whole and in order, are an SQLite database file.

internal import Synchronization

/// Reads a pinned state; confined to one thread at a time, but for `isTooOld` and `takeBack`.
///
/// The pin lasts as long as the object, unless it is taken back.
public final class SnapshotReader {
    private let store: PageStore
    private let slot: UnsafeMutablePointer<ReaderSlot>
    private let buffer = UnsafeMutableRawPointer.allocate(
        byteCount: PageLimits.pageBytes, alignment: 64)
    private var next: UInt32 = 1
    /// The state it reads.
    public let state: StoreState

    init(store: PageStore, slot: UnsafeMutablePointer<ReaderSlot>, state: StoreState) {
        self.store = store
        self.slot = slot
        self.state = state
    }

    deinit {
        store.unpinCopy(slot)
        buffer.deallocate()
    }

    /// Bytes of the whole database.
    public var totalBytes: UInt64 { UInt64(state.pageCount) << PageLimits.pageShift }
    /// Bytes not read yet.
    public var remainingBytes: UInt64 {
        UInt64(state.pageCount - (next - 1)) << PageLimits.pageShift
    }

    /// Whether this pin keeps more page versions in memory than `overlayBytesMax`, as
    /// `SnapshotSource.isTooOld`.
    public func isTooOld(overlayBytesMax: Int = PageLimits.copiedOverlayBytesMax) -> Bool {
        store.isTooOld(state, overlayBytesMax: overlayBytesMax)
    }

    /// Lets the state go while its reader does something else, maybe for good; any thread.
    ///
    /// Every `read` from then on throws.
    /// - Returns: whether it was pinned until now; false also while a piece is read: ask again.
    public func takeBack() -> Bool {
        store.takeBack(slot)
    }

    /// Appends the next pages, at most `limit`, to `output`; returns how many, 0 at the end.
    ///
    /// - Throws: `corruptPage` or `disk`, or `busy` once the state was taken back; the copy is
    ///   worthless then.
    public func read(pages limit: Int, into output: inout [UInt8]) throws(StorageError) -> Int {
        try store.enterPinned(slot)
        defer { store.readers.leave(slot) }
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
        checkpointState.index > state.index && overlayBytes > overlayBytesMax
    }

    /// Pins the committed state for reading it as a whole; any thread.
    ///
    /// The cache is left alone, and buffers are held only during a call, so that a slow reader
    /// costs no memory but that of pages changed meanwhile.
    /// - Throws: `busy` before recovery is complete, or if there are too many readers.
    public func openSnapshot() throws(StorageError) -> SnapshotReader {
        let (slot, state) = try pinForCopy()
        return SnapshotReader(store: self, slot: slot, state: state)
    }

    /// Takes a slot and pins the committed state in it, outside of any epoch.
    func pinForCopy() throws(StorageError) -> (UnsafeMutablePointer<ReaderSlot>, StoreState) {
        guard let slot = underGate({ _ in readers.take() }) else {
            throw .busy(what: "too many readers")
        }
        guard let state = pinCommitted(slot) else {
            unpinCopy(slot)
            throw .busy(what: "recovery is not complete")
        }
        readers.leave(slot)
        return (slot, state)
    }

    /// The opposite of `pinForCopy`.
    func unpinCopy(_ slot: UnsafeMutablePointer<ReaderSlot>) {
        underGate { _ in readers.give(slot) }
    }

    /// As `readers.enter`, for a pin that others may take back: they can't from here to `leave`.
    func enterPinned(_ slot: UnsafeMutablePointer<ReaderSlot>) throws(StorageError) {
        try underGate { (_) throws(StorageError) in
            guard slot.pointee.pin.load(ordering: .relaxed) != ReaderSlot.idle else {
                throw .busy(what: "the read held its snapshot for too long, so it was released")
            }
            readers.enter(slot)
        }
    }

    /// Ends the pin of a slot that stays with its owner; false if there is none, or it is in use.
    ///
    /// Who looks at pages without a pin finds newer ones, and takes them for damaged.
    func takeBack(_ slot: UnsafeMutablePointer<ReaderSlot>) -> Bool {
        underGate { _ in
            guard slot.pointee.epoch.load(ordering: .sequentiallyConsistent) == ReaderSlot.idle,
                slot.pointee.pin.load(ordering: .relaxed) != ReaderSlot.idle
            else { return false }
            slot.pointee.pin.store(ReaderSlot.idle, ordering: .sequentiallyConsistent)
            return true
        }
    }
}
