// PageLimits.swift: the limits of the page store, each with its rationale.
// Belongs here: format and memory constants. Never here: operator settings (PageStoreOptions).

/// The bounds of the page store.
public enum PageLimits {
    /// The size of a database page; larger pages were measured to cost 1.4 to 2.2 times as much to commit.
    public static let pageBytes = 4096
    /// The base-2 logarithm of `pageBytes`, for converting between pages and byte offsets.
    static let pageShift: UInt64 = 12
    /// The maximum number of pages in a database: 1 TiB, for which the page table takes 10 GiB, or 1%.
    public static let pagesMax = 1 << 28
    /// The memory that the page table uses for each page.
    public static let tableBytesPerPage = MemoryLayout<PageSlot>.stride
    /// The maximum number of concurrent readers, counting snapshots and checkpoints; each uses one 64-byte cache line.
    public static let readersMax = 4096
    /// The maximum size of a log entry's page changes before compression, and therefore also after it.
    public static let entryBytesMax = 1 << 26
    /// The maximum number of pages in an entry, so that even a small payload cannot allocate more than 256 MiB.
    public static let entryPagesMax = 1 << 16
    /// The maximum number of pages per entry when a large transaction is split into several: about 20 ms of work.
    static let pagesPerPart = 4096
    /// Pages that are written or encoded between two calls of `PageStore.whileLoading`.
    static let writesPerCallback = 512
    /// Below this many bytes LZ4 costs more than it saves.
    static let compressBytesMin = 512
    /// Page buffers that are allocated together: a little over 1 MiB.
    static let slabFrames = 256
    /// The cache admits no pages while this many unlinked buffers (4 MiB) wait for readers to finish with them.
    static let retiredFramesMax = 1024
    /// `PageBatches.merge` runs once this many batches and pages, counted together, were published since the last run.
    ///
    /// The page lists then take at most 2 MiB, and merging them takes about 1 ms.
    static let unmergedPagesMax = 1 << 14
    /// The maximum number of consecutive pages that a checkpoint writes with one call: 256 KiB.
    static let runPagesMax = 64
    /// Pages that a checkpoint writes between two syncs: only 4 MiB, because a long sync delays the Raft log's syncs.
    ///
    /// A checkpoint larger than 128 MiB uses a longer interval, to stay within `pageSyncsMax`.
    static let pagesPerSyncMin = 1024
    /// The maximum number of `db` syncs per checkpoint; each can take seconds, while new changes pile up in memory.
    static let pageSyncsMax = 32
    /// The maximum number of page hashes in an intent, the log record that lists the pages of a checkpoint.
    ///
    /// This covers 4 GiB of pages, and takes 11 MiB of the 16 MiB that a log record can hold. A larger intent lists
    /// only the page numbers, at one or two bytes each.
    static let intentHashesMax = 1 << 20
    /// The maximum number of failures buffered for `PageStore.takeFailures`; further failures are dropped.
    static let failuresMax = 16
    /// A slow copy of the database is aborted once the page versions kept in memory exceed this size: 256 MiB.
    public static let copiedOverlayBytesMax = 256 << 20
    /// Pages that the writer reads from the file between two calls of `PageStore.whileLoading`: 50 to 100 ms uncached.
    static let loadsPerCallback = 50
    /// SQLite VM steps between two calls of `PageStore.whileBusy`: about eight short statements.
    static let stepsPerBusyCall: Int32 = 256
    /// The size of a reader's private SQLite cache, used only for page 1 and for pages that the shared cache refuses.
    static let readerCacheKiB = 512
    /// The average number of pages that the invariant check visits per `publish`, in debug and simulation builds.
    static let checkedPagesMax: UInt32 = 64
    /// The maximum number of pages in a snapshot chunk, so that no chunk decompresses to more than 4 MiB.
    static let chunkPagesMax = 1024
    /// The maximum number of page ranges (one per interrupted transfer) that a snapshot receiver keeps unmerged.
    static let snapshotSegmentsMax = 64
    /// The maximum number of corrupt pages that a receiver can request by number; beyond that it requests all pages.
    static let snapshotWantedMax = 4096
    /// Bytes of received snapshot pages between two saves of progress; up to about this much is resent after a crash.
    static let stagingSaveBytes = 64 << 20
    /// A snapshot receiver starts over once the pages that it has stored exceed this multiple of the database's size.
    ///
    /// It can store a page more than once, because a resumed transfer resends the pages that have changed meanwhile.
    static let stagedRecordsPerPage = 2
}
