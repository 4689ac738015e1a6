// PageStore.swift: the multi-version page store under SQLite: its state and threading rules.
// Belongs here: fields, locking, statistics. Never here: SQL, Raft, the log (WAL/).
// Source: Docs.docc/Pages.md. There is one writer thread (the replica loop). Readers find pages in memory without
// locking, and a checkpoint runs concurrently on any one thread. Shared mutable state is accessed through `withLock`.
// Invariants: checkpoint <= committed <= tip; no reader pins a state newer than committed; every page of a pinned state
// is in memory or in the file. See PageStore+Invariants.swift.

/// A database with versioned pages, in which one writer and many readers never wait for each other's transactions.
///
/// A batch is the page changes of one transaction. The leader seals a batch by assigning it a log index, and followers
/// apply the batch. A reader pins a committed state, and the pin keeps that state's page versions available.
public final class PageStore: @unchecked Sendable {
    // @unchecked Sendable: each field is immutable, guarded by `lock`, or confined to the writer thread.
    let files: PageFiles
    let options: PageStoreOptions
    package let fileCache = FileCache()
    /// Set once while opening.
    private var vfs: RegisteredVFS?

    private let lock = Monitor()
    /// State shared between threads; access it only through `withLock`.
    private var shared: SharedPages
    /// Per-page state; growing the table requires the lock, and `PageSlot` documents the rules for each field.
    let table = PageTable()
    /// Each reader's pin and reclamation epoch; allocating, releasing and scanning slots requires the lock.
    let readers = ReaderSlots()
    /// The committed state as readers see it; unavailable until recovery is complete.
    let published = PublishedState()
    /// The pages of the store's `WatchedQuery`.
    let watch = PageWatch()
    /// The tip, the committed state, and the batches not yet garbage collected; writer thread only.
    var batches: PageBatches
    /// The pages that SQLite wrote since the last `seal`; writer thread only.
    var pending: PendingPages
    /// Called periodically on the writer thread while it reads or writes many pages; must not access the store.
    ///
    /// It lets the owner send heartbeats during a long operation: after a restart, one statement or entry may load
    /// thousands of pages, at 1 to 2 ms each.
    public var whileLoading: () -> Void = {}
    /// Like `whileLoading`, but called more often, so that the owner can watch a deadline; must not access the store.
    ///
    /// It is called before each file read by the writer, while that read waits for the disk, and every few statements.
    public var whileBusy: (() -> Void)?
    /// Scratch space for encoding and decompressing entries; writer thread only.
    var buffer = EntryBuffer()
    /// Scratch space for a page that cannot be cached; writer thread only.
    let sparePage = SparePage()
    /// The log record of an interrupted checkpoint; nil once redo has reached the checkpoint; writer thread only.
    ///
    /// Redo is the replay of the log at startup, which restores the pages that the checkpoint may have torn.
    private(set) var recovery: CheckpointIntent?

    init(
        files: PageFiles, options: PageStoreOptions, state: StoreState,
        recovery: CheckpointIntent?
    ) {
        self.files = files
        self.options = options
        self.recovery = recovery
        shared = SharedPages(state: state, options: options)
        batches = PageBatches(from: state)
        pending = PendingPages(pageCount: state.pageCount)
    }

    /// Runs `body` with exclusive access to the shared state; `body` must be short and make no system calls.
    @inline(__always)
    func withLock<Value, Failure: Error>(
        _ body: (inout SharedPages) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        lock.lock()
        defer { lock.unlock() }
        return try body(&shared)
    }

    func register() throws(StorageError) {
        vfs = try RegisteredVFS(store: self)
    }

    func connect(readOnly: Bool) throws(StorageError) -> Connection {
        guard let vfs else { preconditionFailure("a connection before the store is open") }
        return try Connection(path: "db", vfs: vfs.name, readOnly: readOnly)
    }

    /// Admits readers, once redo has restored the pages that an interrupted checkpoint may have torn.
    func endRecovery() {
        recovery = nil
        admitReaders()
    }

    /// The state after the newest sealed or applied batch, committed or not; writer thread only.
    public var tipState: StoreState { batches.tip }
    /// The newest published state; writer thread only.
    public var committedState: StoreState { batches.committed }
    /// Whether readers are refused because redo has not yet passed an interrupted checkpoint; writer thread only.
    public var isRecovering: Bool { recovery != nil }
    /// The index that redo must reach before readers are admitted, or nil if not recovering; writer thread only.
    public var recoveryIndex: UInt64? { recovery?.state.index }

    /// The state of the database file as of the last completed checkpoint; any thread.
    public var checkpointState: StoreState { withLock { $0.file.base } }

    /// Returns the distinct failures that reads, writes and page copies have hit since the last call; any thread.
    public func takeFailures() -> [StorageError] { withLock { $0.failures.take() } }

    func recordFailure(_ failure: StorageError) { withLock { $0.failures.add(failure) } }

    /// Returns the current statistics; writer thread only.
    public func statistics() -> PageStoreStatistics {
        let free = freePages()
        let committed = batches.committed
        return withLock { shared in
            PageStoreStatistics(
                pageCount: committed.pageCount, freePages: free,
                overlayBytes: shared.buffers.versionCount * Frame.strideBytes,
                retiredBytes: shared.buffers.retiredCount * Frame.strideBytes,
                cacheBytes: shared.buffers.cachedCount * Frame.strideBytes,
                allocatedBytes: shared.buffers.allocatedBytes,
                oldestPinnedIndex: readers.oldestPin(atMost: committed.index),
                dirtyPages: shared.dirty.count)
        }
    }

    /// Bytes of page versions in memory, including unlinked ones that await reuse, for back-pressure; any thread.
    public var overlayBytes: Int { withLock { $0.buffers.versionBytes } }

    /// The part of `overlayBytes` that is unlinked but may still be accessed by a reader; any thread.
    public var retiredBytes: Int { withLock { $0.buffers.retiredCount * Frame.strideBytes } }

    /// Bytes of the pages that the next checkpoint would write; any thread.
    public var dirtyBytes: Int { withLock { $0.dirty.count * PageLimits.pageBytes } }

    /// Whether a reader that works in steps, such as a snapshot or a long list, pins a state; any thread.
    public var hasLongReader: Bool { readers.hasLongPin }

    /// Once page versions take more bytes than this, readers of old states must release their pins.
    public var pinnedBytesMax: Int { options.pinnedBytesMax }

    /// Bytes of the pages that SQLite has written since the last `seal`; writer thread only.
    public var pendingBytes: Int { pending.pages.count * PageLimits.pageBytes }

    /// Changes the size of the cache, which shrinks when the next page is loaded into it; any thread.
    public func resizeCache(to bytes: Int) {
        withLock { $0.buffers.resizeCache(to: bytes) }
    }

    /// The number of pages on SQLite's freelist in the committed state, from bytes 36 to 39 of the database header.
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

struct SparePage: ~Copyable {
    let bytes = UnsafeMutableRawPointer.allocate(
        byteCount: PageLimits.pageBytes + 64, alignment: 64)

    deinit {
        bytes.deallocate()
    }
}
