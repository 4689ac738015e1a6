// StoreState.swift: metadata about the database at one log index.
// Belongs here: plain data for states, options and statistics. Never here: behavior.

/// Metadata of the key-value layer that can be read without running SQL.
///
/// Every log entry carries this header, so all members have the same one at the same index.
public struct StateHeader: Equatable, Sendable {
    /// Revision of the newest change.
    public var revision: Int64
    /// Revision that history was compacted to.
    public var compactedRevision: Int64
    /// A value of up to 56 bits that the page store carries for its owner without interpreting it.
    public var spare: Int64
    /// The format that a release must support to read the state.
    public var format: StoreFormat

    /// Creates a header; the defaults describe an empty store.
    public init(
        revision: Int64 = 0, compactedRevision: Int64 = 0, spare: Int64 = 0,
        format: StoreFormat = .plain
    ) {
        self.revision = revision
        self.compactedRevision = compactedRevision
        self.spare = spare
        self.format = format
    }

    private static let formatShift: Int64 = 56

    /// The stored header's third word: `spare` in the low 56 bits, and the format version minus one in the top 8.
    var formatAndSpare: Int64 {
        spare & (1 << Self.formatShift - 1) | Int64(format.version - 1) << Self.formatShift
    }

    init(revision: Int64, compactedRevision: Int64, formatAndSpare: Int64) {
        let version = UInt8(clamping: UInt64(bitPattern: formatAndSpare) >> Self.formatShift + 1)
        self.init(
            revision: revision, compactedRevision: compactedRevision,
            spare: formatAndSpare & (1 << Self.formatShift - 1),
            format: StoreFormat(version: version))
    }
}

/// The database at one log index.
public struct StoreState: Equatable, Sendable {
    /// The index of the last entry that this state includes; 0 is the empty store.
    public var index: UInt64
    /// The term of that entry.
    public var term: UInt64
    /// Pages of the database; 0 before the first transaction.
    public var pageCount: UInt32
    /// XOR of the hashes of all pages: equal states have equal hashes.
    public var databaseHash: UInt64
    /// The revisions and format of this state.
    public var header: StateHeader

    /// The store before its first entry.
    public static let empty = StoreState(
        index: 0, term: 0, pageCount: 0, databaseHash: 0, header: StateHeader())
}

/// Configurable memory limits of the page store.
public struct PageStoreOptions: Equatable, Sendable {
    /// The size in bytes of the cache for pages of the database file.
    public var cacheBytes: Int
    /// The size of the writer's SQLite cache; a larger cache slows commits after page splits (Pages.md, trap 8).
    public var writerCacheBytes: Int

    /// When page versions take more bytes than this, readers of old states must stop, so that versions can be freed.
    public var pinnedBytesMax = PageLimits.copiedOverlayBytesMax

    /// Creates options; the default cache holds 64 MiB.
    public init(cacheBytes: Int = 64 << 20, writerCacheBytes: Int = 16 << 20) {
        precondition(cacheBytes >= 16 * PageLimits.pageBytes, "cache of \(cacheBytes) bytes")
        self.cacheBytes = cacheBytes
        self.writerCacheBytes = writerCacheBytes
    }
}

/// A consistent set of statistics for back-pressure and metrics.
public struct PageStoreStatistics: Equatable, Sendable {
    /// Pages of the committed state.
    public var pageCount: UInt32
    /// Pages of the committed state on SQLite's free list.
    public var freePages: UInt32
    /// Bytes of page versions in memory that are not yet checkpointed or that readers still need.
    ///
    /// When this grows too large, the store's owner should pause writes and run a checkpoint.
    public var overlayBytes: Int
    /// Bytes of buffers that were removed from the store, but that a reader may still be using.
    public var retiredBytes: Int
    /// Bytes of clean pages in the cache.
    public var cacheBytes: Int
    /// Bytes of page buffers taken from the system, in use or free.
    public var allocatedBytes: Int
    /// The oldest log index at which a reader is reading, or the committed index if there is no reader.
    public var oldestPinnedIndex: UInt64
    /// Pages that the next checkpoint would write.
    public var dirtyPages: Int
}
