// PageStore.swift: the multi-version page store under SQLite: its state, and who may touch what.
// Belongs here: fields, opening, statistics. Never here: SQL, Raft, the log (WAL/).
// Source: Docs.docc/Pages.md. Threads: one writer (the replica loop) calls what is marked writer;
// readers look things up without a lock; a checkpoint runs on any one thread beside them. What they
// share is reached by `withLock`.
// Invariants: checkpoint <= committed <= tip; no pin is after committed; a page of any pinned state
// is in memory or in the file. See PageStore+Invariants.swift.

internal import Synchronization

/// A database whose pages have versions: one writer, many readers, and none waits for another.
public final class PageStore: @unchecked Sendable {
    // @unchecked Sendable: fields say who guards them: the gate, the writer's thread, or that they
    // never change.
    let files: PageFiles
    let options: PageStoreOptions
    /// Set once while opening.
    private var vfs: RegisteredVFS?

    /// Guards `shared`.
    private let lock = Monitor()
    /// What the threads share; see `withLock`.
    private var shared: SharedPages
    /// Slots: see the fields there.
    ///
    /// Reserving: gate.
    let table = PageTable()
    /// Taking, giving and scanning slots: gate.
    let readers = ReaderSlots()
    /// The committed state as readers see it; none until recovery is complete.
    let published = PublishedState()
    /// Writer: the tip, the committed state, and the batches whose older versions are not collected.
    var batches: PageBatches
    /// Writer: what SQLite wrote since the last seal.
    var pending: PendingPages
    /// Writer: called from time to time while many pages are read from the file or written, in the midst of that work;
    /// it must leave the store alone.
    ///
    /// After a start one statement or one entry may need thousands, at a millisecond or two each.
    public var whileLoading: () -> Void = {}
    /// Writer: for an owner that goes by the clock, under the same rule.
    ///
    /// It is called before each read from the file, while one waits for the disk, and every few statements.
    public var whileBusy: (() -> Void)?
    /// Writer: where batches are encoded and unpacked.
    var buffer = EntryBuffer()
    /// Writer: one page for what has no other place.
    let spare = SparePage()
    /// Writer: what a torn checkpoint may have left in pieces, until redo has passed it.
    private(set) var recovery: CheckpointIntent?

    init(
        files: PageFiles, options: PageStoreOptions, state: StoreState,
        recovery: CheckpointIntent?
    ) {
        (self.files, self.options) = (files, options)
        self.recovery = recovery
        shared = SharedPages(state: state, options: options)
        batches = PageBatches(from: state)
        pending = PendingPages(pageCount: state.pageCount)
    }

    /// Looks at what the threads share, or changes it: a few instructions, never a system call.
    @inline(__always)
    func withLock<Value, Failure: Error>(
        _ body: (inout SharedPages) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        lock.lock()
        defer { lock.unlock() }
        return try body(&shared)
    }

    /// Makes the store known to SQLite.
    func register() throws(StorageError) {
        vfs = try RegisteredVFS(store: self)
    }

    /// Opens a connection of SQLite on this store.
    func connect(readOnly: Bool) throws(StorageError) -> Connection {
        guard let vfs else { preconditionFailure("a connection before the store is open") }
        return try Connection(path: "db", vfs: vfs.name, readOnly: readOnly)
    }

    /// Redo has mended what a checkpoint had left in pieces: readers are admitted.
    func endRecovery() {
        recovery = nil
        admitReaders()
    }

    /// The newest sealed state; writer's thread.
    public var tipState: StoreState { batches.tip }
    /// The newest published state; writer's thread.
    public var committedState: StoreState { batches.committed }
    /// Whether readers are refused because a torn checkpoint has not been passed by redo; writer's
    /// thread.
    public var isRecovering: Bool { recovery != nil }
    /// The index redo must reach before anything is served, or nil; writer's thread.
    public var recoveryIndex: UInt64? { recovery?.state.index }

    /// The state the database file stands at; any thread.
    public var checkpointState: StoreState { withLock { $0.file.base } }

    /// Failures met by readers, the writer and whoever copies pages since the last call, each once; any thread.
    public func takeFailures() -> [StorageError] { withLock { $0.failures.take() } }

    func recordFailure(_ failure: StorageError) { withLock { $0.failures.add(failure) } }

    /// Figures of this moment; writer's thread.
    public func statistics() -> PageStoreStatistics {
        let free = freePages()
        let (tip, committed) = (batches.tip, batches.committed)
        return withLock { shared in
            PageStoreStatistics(
                pageCount: committed.pageCount, freePages: free,
                overlayBytes: shared.buffers.versionCount * Frame.strideBytes,
                retiredBytes: shared.buffers.retiredCount * Frame.strideBytes,
                cacheBytes: shared.buffers.cachedCount * Frame.strideBytes,
                allocatedBytes: shared.buffers.allocatedBytes,
                oldestPinnedIndex: readers.oldestPin(atMost: committed.index),
                checkpointIndex: shared.file.base.index, committedIndex: committed.index,
                tipIndex: tip.index, dirtyPages: shared.dirty.count)
        }
    }

    /// Bytes of page versions in memory, for back-pressure; any thread.
    public var overlayBytes: Int { withLock { $0.buffers.versionBytes } }

    /// Those of them that no state needs any more, but that a reader may still look at; any thread.
    public var retiredBytes: Int { withLock { $0.buffers.retiredCount * Frame.strideBytes } }

    /// Bytes of the pages that the next checkpoint would write; any thread.
    public var dirtyBytes: Int { withLock { $0.dirty.count * PageLimits.pageBytes } }

    /// Page versions above which a reader of an old state has to give it up.
    public var pinnedBytesMax: Int { options.pinnedBytesMax }

    /// Bytes of the pages that SQLite has written since the last seal; writer's thread.
    public var pendingBytes: Int { pending.pages.count * PageLimits.pageBytes }

    /// Changes the size of the cache, which shrinks when the next page is read; any thread.
    public func resizeCache(to bytes: Int) {
        withLock { $0.buffers.resizeCache(to: bytes) }
    }

    /// Pages on SQLite's free list as of the committed state: header bytes 36 to 39.
    private func freePages() -> UInt32 {
        guard batches.committed.pageCount > 0, recovery == nil else { return 0 }
        readers.enter(readers.writer)
        defer { readers.leave(readers.writer) }
        do {
            let page = try bytes(of: 1, at: batches.committed.index)
            return UInt32(bigEndian: page.load(fromByteOffset: 36, as: UInt32.self))
        } catch {
            recordFailure(error)
            return 0
        }
    }
}

/// Memory of one page.
struct SparePage: ~Copyable {
    let bytes = UnsafeMutableRawPointer.allocate(
        byteCount: PageLimits.pageBytes + 64, alignment: 64)

    deinit {
        bytes.deallocate()
    }
}
