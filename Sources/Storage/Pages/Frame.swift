// Frame.swift: a page buffer and its link in the page's version chain.
// Belongs here: its layout. Never here: which version a reader sees (PageStore+Read.swift).

internal import Synchronization

/// The metadata stored in front of a page's bytes in a buffer.
struct FrameHeader: ~Copyable {
    /// The next older version of the page; readers follow it without a lock.
    let older = Atomic<UnsafeMutableRawPointer?>(nil)
    /// The log index that wrote these bytes; `Frame.unsealed` until the batch is assigned an index.
    let index = Atomic<UInt64>(0)
    /// The hash of the bytes; valid once they are encoded, applied or verified.
    var hash: UInt64 = 0
    /// The reclamation epoch in which the frame was unlinked; guarded by the store's lock.
    var retiredEpoch: UInt64 = 0
    /// The next frame in `RetiredQueue`; guarded by the store's lock.
    var next: UnsafeMutableRawPointer?
    /// The 1-based page number.
    var page: UInt32 = 0
    /// The frame's position in `FrameCache`, or -1 if it is not cached; guarded by the store's lock.
    var ringPosition: Int32 = -1
    /// The reference bit for clock eviction: 1 if the frame was used since the hand last passed.
    let referenced = Atomic<UInt32>(0)
    /// Whether the database file holds these bytes, or a checkpoint is writing them; guarded by the store's lock.
    var isInBase = false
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

    /// Sets the reference bit for clock eviction, avoiding the store if it is already set.
    @inline(__always)
    func touch() {
        if header.pointee.referenced.load(ordering: .relaxed) == 0 {
            header.pointee.referenced.store(1, ordering: .relaxed)
        }
    }
}
