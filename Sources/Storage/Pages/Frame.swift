// Frame.swift: a buffer for one version of a page, linked into the list of that page's versions (its version chain).
// Belongs here: its layout. Never here: which version a reader sees (PageStore+Read.swift).

internal import Synchronization

/// The metadata stored in front of a page's bytes in a buffer.
struct FrameHeader: ~Copyable {
    /// The next older version of the page; readers follow it without a lock.
    let older = Atomic<UnsafeMutableRawPointer?>(nil)
    /// The index of the log entry that wrote these bytes; `Frame.unsealed` until the leader has assigned that index.
    let index = Atomic<UInt64>(0)
    /// The page's hash; valid once the page was encoded into an entry, patched by an entry, or read and verified.
    var hash: UInt64 = 0
    /// The epoch (`ReaderSlots`) in which the frame was unlinked; guarded by the store's lock.
    ///
    /// The frame is reused only after all readers from that epoch or earlier have finished.
    var retiredEpoch: UInt64 = 0
    /// The next frame in `RetiredQueue`; guarded by the store's lock.
    var next: UnsafeMutableRawPointer?
    /// The 1-based page number.
    var page: UInt32 = 0
    /// The frame's position in `FrameCache`, or -1 if it is not cached; guarded by the store's lock.
    var cachePosition: Int32 = -1
    /// The reference bit for clock eviction: 1 if the frame was used since the hand last passed.
    let referenced = Atomic<UInt32>(0)
    /// Whether the database file holds these bytes, or a checkpoint is writing them; guarded by the store's lock.
    var isInFile = false
}

/// A reference to a buffer: `FrameHeader`, the bytes of the page, and padding.
///
/// The padding is needed because SQLite may read slightly past the end of a corrupt page (Pages.md, trap 6).
package struct Frame: Equatable {
    static let unsealed = UInt64.max
    static let headerBytes = 64
    static let strideBytes = headerBytes + PageLimits.pageBytes + 64

    let raw: UnsafeMutableRawPointer

    @inline(__always)
    init(_ raw: UnsafeMutableRawPointer) { self.raw = raw }

    @inline(__always)
    var header: UnsafeMutablePointer<FrameHeader> { raw.assumingMemoryBound(to: FrameHeader.self) }

    @inline(__always)
    var bytes: UnsafeMutableRawPointer { raw + Frame.headerBytes }

    @inline(__always)
    var index: UInt64 { header.pointee.index.load(ordering: .acquiring) }

    @inline(__always)
    var older: Frame? {
        guard let raw = header.pointee.older.load(ordering: .acquiring) else { return nil }
        return Frame(raw)
    }

    /// Marks the frame as recently used, for clock eviction; skips the atomic write if it is already marked.
    @inline(__always)
    func touch() {
        if header.pointee.referenced.load(ordering: .relaxed) == 0 {
            header.pointee.referenced.store(1, ordering: .relaxed)
        }
    }
}
