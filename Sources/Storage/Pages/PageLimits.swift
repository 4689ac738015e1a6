// PageLimits.swift: every bound of the page store, with the sum that justifies it.
// Belongs here: constants of the formats and of memory. Never here: what the operator may set
// (PageStoreOptions).

/// The bounds of the page store.
public enum PageLimits {
    /// Bytes of a database page; larger ones cost 1.4 to 2.2 times more to commit, as measured.
    public static let pageBytes = 4096
    /// Shift from a byte offset to a page, instead of a division.
    static let pageShift: UInt64 = 12
    /// The most pages of a database: 1 TiB; the table of them then takes at most 10 GiB, 1 % of it.
    public static let pagesMax = 1 << 28
    /// What the page table takes in memory for each page.
    public static let tableBytesPerPage = MemoryLayout<PageSlot>.stride
    /// The most readers, snapshots and checkpoints at one time: 16 for each of 256 event loops.
    ///
    /// Each takes a line of 64 bytes.
    public static let readersMax = 4096
    /// The most bytes of one entry before compression; a log entry may not be larger either.
    public static let entryBytesMax = 1 << 26
    /// The most pages of one entry: 256 MiB of buffers, whatever its bytes claim.
    public static let entryPagesMax = 1 << 16
    /// The most pages in one part of a split batch: about 20 ms.
    static let pagesPerPart = 4096
    /// Pages that are written or encoded between two calls of `PageStore.whileLoading`.
    static let writesPerCall = 512
    /// Below this many bytes LZ4 costs more than it saves.
    static let compressBytesMin = 512
    /// Page buffers that are allocated together: a little over 1 MiB.
    static let slabFrames = 256
    /// Retired buffers that wait for readers before the cache stops taking new pages: 4 MiB.
    static let retiredFramesMax = 1024
    /// Batches and pages of them that are published before batches are merged: 2 MiB at most, and about a
    /// millisecond to merge.
    static let unmergedPagesMax = 1 << 14
    /// Pages that a checkpoint writes with one call when they are neighbours: 256 KiB.
    static let runPagesMax = 64
    /// Pages that a checkpoint writes between two syncs, 4 MiB: the log's own syncs wait behind
    /// each.
    ///
    /// One of more than 128 MiB writes more of them.
    static let pagesPerSyncMin = 1024
    /// The most syncs of `db` in one checkpoint: a slow disk takes seconds for each, and what
    /// changes meanwhile stays in memory until the end.
    static let pageSyncsMax = 32
    /// Pages whose hashes an intent names, 4 GiB: 11 MiB of the 16 that a record of the log takes.
    ///
    /// Of more pages it has the numbers alone, a byte or two each.
    static let intentHashesMax = 1 << 20
    /// Failures that are kept for the owner to fetch; later ones of the same burst are dropped.
    static let failuresMax = 16
    /// Page versions in memory above which a slow copy of the database is given up: 256 MiB.
    public static let copiedOverlayBytesMax = 256 << 20
    /// Pages read from the file for the writer between two calls of `PageStore.whileLoading`: 50 to 100 ms where the
    /// system does not have them in memory.
    static let loadsPerCall = 50
    /// Steps of SQLite's machine between two calls of `PageStore.whileBusy`: about eight short statements.
    static let stepsPerBusyCall: Int32 = 256
    /// Memory of a reader's own cache, used only for page 1 and when the shared one is full.
    static let readerCacheKiB = 512
    /// Pages that a store looks at after each publication to check itself, on average; in builds for tests alone.
    static let checkedPagesMax: UInt32 = 64
    /// The most pages of one piece of a snapshot: 4 MiB unpacked, however few bytes it claims.
    static let chunkPagesMax = 1024
    /// Interrupted attempts that a receiver of a snapshot can tell apart; further ones are merged.
    static let snapshotSegmentsMax = 64
    /// Corrupt pages that a receiver may name; with more it asks for all pages.
    static let snapshotWantedMax = 4096
    /// Bytes of staged pages after which progress is made durable: that much is sent again at most.
    static let stagingSaveBytes = 16 << 20
    /// Records that staging may keep for each page of the database, on average: what was staged for
    /// an attempt that broke off and came again.
    static let stagedRecordsPerPage = 2
}
