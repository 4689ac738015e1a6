// PageTable.swift: maps each page to its in-memory versions, and to what is known about its image (bytes in the file).
// Belongs here: a table that grows during lock-free lookups. Never here: page contents.
// The table has two levels: a fixed directory, and blocks of slots that are never freed. It takes 40 bytes per page.

internal import Synchronization

/// The in-memory state of one page.
struct PageSlot: ~Copyable {
    /// The head of the version chain, which runs newest first; nil if only the file's image exists.
    let head = Atomic<UnsafeMutableRawPointer?>(nil)
    /// The cached copy of the page in the file, if any; changed only under the store's lock.
    let cachedImage = Atomic<UnsafeMutableRawPointer?>(nil)
    let base = BaseImage()
    /// Whether the page is listed in `DirtyPages`; guarded by the store's lock.
    var isDirty = false
    /// Whether the page is listed in `ResidualPages` (kept only for older readers); guarded by the store's lock.
    var isResidual = false

    @inline(__always)
    var newest: Frame? {
        guard let raw = head.load(ordering: .acquiring) else { return nil }
        return Frame(raw)
    }

    /// The newest version that a reader of `index` may see, if it is in memory.
    @inline(__always)
    func version(at index: UInt64) -> Frame? {
        var next = head.load(ordering: .acquiring)
        while let raw = next {
            let frame = Frame(raw)
            if frame.index <= index { return frame }
            next = frame.header.pointee.older.load(ordering: .acquiring)
        }
        return nil
    }
}

/// The log index and hash that one page should have in the database file.
///
/// Invariants:
/// - Once the store is open, the fields change only under its lock, so they are consistent while that lock is held.
/// - `index` only increases, so a reader can detect a racing checkpoint.
///
/// The fields are atomic and no method is mutating, because `index` and `hash` are also read without the lock.
struct BaseImage: ~Copyable {
    typealias Fields = (index: UInt64, hash: UInt64, isSuspect: Bool)

    private let storedIndex = Atomic<UInt64>(0)
    private let storedHash = Atomic<UInt64>(0)
    private let storedIsSuspect = Atomic(false)

    /// The log index that wrote the image.
    var index: UInt64 { storedIndex.load(ordering: .acquiring) }
    var hash: UInt64 { storedHash.load(ordering: .acquiring) }
    /// Whether an interrupted checkpoint may have torn the page in the file.
    ///
    /// The flag is cleared when log replay at startup passes that checkpoint. If the checkpoint would have truncated
    /// the page, the flag stays set until a later checkpoint writes the page again.
    var isSuspect: Bool { storedIsSuspect.load(ordering: .relaxed) }
    /// All fields together; read this under the store's lock.
    var fields: Fields { (index, hash, isSuspect) }

    /// Records the image that `db.pages` lists or that a checkpoint is about to write.
    func replace(index: UInt64, hash: UInt64) {
        storedHash.store(hash, ordering: .relaxed)
        storedIndex.store(index, ordering: .releasing)
        setSuspect(false)
    }

    /// Records that the checkpoint at `index` truncated the page.
    func truncate(at index: UInt64) {
        storedIndex.store(index, ordering: .releasing)
        storedHash.store(0, ordering: .relaxed)
    }

    func setSuspect(_ isSuspect: Bool) { storedIsSuspect.store(isSuspect, ordering: .relaxed) }
}

struct PageTable: ~Copyable {
    private static let blockShift: UInt32 = 12
    private static let blockSlots = 1 << 12
    private static let directorySlots = PageLimits.pagesMax >> 12

    private let directory: UnsafeMutablePointer<Atomic<UnsafeMutableRawPointer?>>

    init() {
        // Allocated at full size (512 KiB), so that the directory never moves while a reader uses it.
        directory = .allocate(capacity: Self.directorySlots + 1)
        for position in 0...Self.directorySlots {
            (directory + position).initialize(to: Atomic(nil))
        }
    }

    deinit {
        for position in 0...Self.directorySlots {
            directory[position].load(ordering: .relaxed)?.deallocate()
        }
        directory.deallocate()
    }

    /// The slot for a 1-based page number, which `reserve` must have covered.
    @inline(__always)
    subscript(page: UInt32) -> UnsafeMutablePointer<PageSlot> {
        let block = directory[Int(page >> Self.blockShift)].load(ordering: .acquiring)
        guard let block else { preconditionFailure("page \(page) has no slot") }
        return block.assumingMemoryBound(to: PageSlot.self)
            + Int(page & UInt32(Self.blockSlots - 1))
    }

    /// Allocates slots for all pages up to `page`; call under the store's lock.
    func reserve(through page: UInt32) {
        precondition(Int(page) <= PageLimits.pagesMax, "page \(page) is past the limit")
        var position = Int(page >> Self.blockShift)
        while directory[position].load(ordering: .relaxed) == nil {
            let block = UnsafeMutablePointer<PageSlot>.allocate(capacity: Self.blockSlots)
            for slot in 0..<Self.blockSlots { (block + slot).initialize(to: PageSlot()) }
            directory[position].store(UnsafeMutableRawPointer(block), ordering: .releasing)
            if position == 0 { break }
            position -= 1
        }
    }
}
