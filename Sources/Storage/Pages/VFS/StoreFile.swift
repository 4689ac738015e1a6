// StoreFile.swift: the open database file of one SQLite connection.
// Belongs here: the file object, opening and closing it. Never here: its I/O methods (StoreFile+Methods.swift).
// A reader's "pin" keeps one committed state readable. Its "epoch" keeps the page buffers it uses from being freed.

internal import CSQLite
internal import Synchronization

/// The `sqlite3_file` subclass stored in memory that SQLite allocates; confined to the connection's thread.
///
/// SQLite neither initializes nor destroys the struct, so its references are retained and released manually.
struct StoreFile {
    var base: sqlite3_file
    var store: Unmanaged<PageStore>
    /// Holds the connection's last page store error, for `StoreReader.takeFailure`.
    var failure: Unmanaged<ReaderFailure>
    /// The slot that holds this connection's pin and epoch.
    var slot: UnsafeMutablePointer<ReaderSlot>
    /// The state that is pinned while SQLite holds a SHARED lock.
    var pinned: StoreState
    var isPinned: Bool
    var isWriter: Bool
    /// The store's `PendingPages.generation` when the writer connection was opened.
    ///
    /// The store increments its generation when this connection's cache goes stale. Reads and writes then fail.
    var generation: UInt64
    /// Collects the pages that SQLite asks for, during `StoreReader.pagesRead`.
    var pagesRead: UnsafeMutablePointer<[UInt32]>?

    static func open(
        _ file: UnsafeMutablePointer<sqlite3_file>, store: PageStore, isWriter: Bool
    ) -> Int32 {
        let taken: UnsafeMutablePointer<ReaderSlot>? =
            isWriter ? store.readers.writer : store.withLock { _ in store.readers.take() }
        guard let slot = taken else { return SQLITE_CANTOPEN }
        UnsafeMutableRawPointer(file).bindMemory(to: StoreFile.self, capacity: 1).initialize(
            to: StoreFile(
                base: sqlite3_file(pMethods: UnsafePointer(methods.pointer)),
                store: Unmanaged.passRetained(store),
                failure: Unmanaged.passRetained(ReaderFailure()), slot: slot,
                pinned: .empty, isPinned: false, isWriter: isWriter,
                generation: isWriter ? store.pending.generation : 0))
        return SQLITE_OK
    }

    /// Releases the pin, the slot and all references; SQLite frees the struct's memory.
    mutating func close() {
        unpin()
        failure.release()
        let store = store.takeRetainedValue()
        guard !isWriter else { return }
        store.withLock { _ in store.readers.release(slot) }
    }

    /// Pins the committed state; returns false while the store is still recovering.
    mutating func pin() -> Bool {
        guard !isPinned else { return true }
        let state = store._withUnsafeGuaranteedRef { $0.pinCommitted(slot) }
        guard let state else { return false }
        pinned = state
        isPinned = true
        return true
    }

    mutating func unpin() {
        guard isPinned else { return }
        isPinned = false
        store._withUnsafeGuaranteedRef { $0.unpin(slot) }
    }

    @inline(__always)
    static func of(_ file: UnsafeMutablePointer<sqlite3_file>?) -> UnsafeMutablePointer<StoreFile> {
        guard let file else { preconditionFailure("SQLite passed no file") }
        return UnsafeMutableRawPointer(file).assumingMemoryBound(to: StoreFile.self)
    }

    static func of(_ connection: Connection) -> UnsafeMutablePointer<StoreFile> {
        var file: UnsafeMutableRawPointer?
        let code = sqlite3_file_control(
            connection.handle, "main", SQLITE_FCNTL_FILE_POINTER, &file)
        guard code == SQLITE_OK, let file else { preconditionFailure("no file: result \(code)") }
        return file.assumingMemoryBound(to: StoreFile.self)
    }
}

/// The last page store error on a connection; confined to the connection's thread.
final class ReaderFailure {
    var error: StorageError?
}

extension PageStore {
    /// Enters the current epoch and pins the committed state in `slot`; nil before recovery is complete.
    func pinCommitted(_ slot: UnsafeMutablePointer<ReaderSlot>) -> StoreState? {
        slot.pointee.isLong.store(false, ordering: .relaxed)
        readers.enter(slot)
        if let state = published.pin(in: slot) { return state }
        readers.leave(slot)
        return nil
    }

    func unpin(_ slot: UnsafeMutablePointer<ReaderSlot>) {
        slot.pointee.pin.store(ReaderSlot.idle, ordering: .releasing)
        readers.leave(slot)
    }
}
