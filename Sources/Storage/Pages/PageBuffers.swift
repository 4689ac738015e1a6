// PageBuffers.swift: all buffers of a page store: free buffers, page versions, cached file images and retired buffers.
// Belongs here: how buffers are linked and unlinked. Never here: when (PageStore+Publish.swift), page contents.
// Each page has a chain of in-memory versions, newest first, and may have a cached copy of its image (its bytes in the
// database file). A reader pins a log index, and sees the newest version at or below that index.
// All changes happen under the store's lock, while readers follow the links without locking. An unlinked buffer is
// therefore retired: it waits in a queue, and is reused only once no reader can still be accessing it.

internal import Synchronization

struct PageBuffers: ~Copyable {
    private var pool = FramePool()
    /// Clean copies of pages in the database file.
    private var cache: FrameCache
    /// Unlinked buffers that readers may still be accessing, in epoch order.
    private var retired = RetiredQueue()
    /// The number of buffers in version chains.
    private(set) var versionCount = 0
    /// The current epoch of epoch-based reclamation (`ReaderSlots`), recorded in each buffer when it is retired.
    private(set) var epoch = ReaderSlots.firstEpoch

    init(cacheBytes: Int) {
        cache = FrameCache(bytesMax: cacheBytes)
    }

    var cachedCount: Int { cache.count }
    /// The cache's capacity in pages.
    var cachedMax: Int { cache.framesMax }
    var retiredCount: Int { retired.count }
    mutating func resizeCache(to bytes: Int) { cache.framesMax = bytes / PageLimits.pageBytes }

    var allocatedBytes: Int { pool.allocatedBytes }
    /// The memory used by page versions and retired buffers.
    var versionBytes: Int { (versionCount + retired.count) * Frame.strideBytes }

    /// Returns an unlinked buffer with undefined contents.
    mutating func take(page: UInt32, index: UInt64) -> Frame {
        pool.take(page: page, index: index)
    }

    /// Gives a buffer straight back to the pool; it must never have been linked, so that no reader can have seen it.
    mutating func recycle(_ frame: Frame) { pool.recycle(frame) }

    mutating func takeIdle() -> [UnsafeMutableRawPointer] { pool.takeIdle() }
    mutating func add(released buffers: [UnsafeMutableRawPointer]) { pool.add(released: buffers) }

    private mutating func retire(_ frame: Frame) { retired.append(frame, epoch: epoch) }

    /// Frees the buffers that were retired before `oldest`, the oldest epoch that still has a reader.
    mutating func reclaim(before oldest: UInt64, now epoch: UInt64) {
        self.epoch = epoch
        while let frame = retired.popFirst(before: oldest) { pool.recycle(frame) }
    }

    // MARK: versions

    /// Makes a buffer the newest version of its page.
    mutating func push(_ frame: Frame, _ slot: UnsafeMutablePointer<PageSlot>) {
        frame.header.pointee.older.store(
            slot.pointee.head.load(ordering: .relaxed), ordering: .relaxed)
        slot.pointee.head.store(frame.raw, ordering: .releasing)
        versionCount += 1
    }

    /// Unlinks and retires the newest version of a page.
    mutating func popNewest(_ slot: UnsafeMutablePointer<PageSlot>) {
        guard let newest = slot.pointee.newest else { return }
        slot.pointee.head.store(newest.older?.raw, ordering: .releasing)
        versionCount -= 1
        retire(newest)
    }

    /// Appends the database file's image of a page to its version chain, as the oldest version.
    mutating func linkBaseImage(_ frame: Frame, _ slot: UnsafeMutablePointer<PageSlot>) {
        frame.header.pointee.index.store(slot.pointee.base.index, ordering: .relaxed)
        frame.header.pointee.hash = slot.pointee.base.hash
        versionCount += 1
        guard var tail = slot.pointee.newest else {
            return slot.pointee.head.store(frame.raw, ordering: .releasing)
        }
        while let older = tail.older { tail = older }
        tail.header.pointee.older.store(frame.raw, ordering: .releasing)
    }

    /// Retires all versions older than the one that is visible at the log index `oldest`.
    mutating func retireOlderVersions(_ slot: UnsafeMutablePointer<PageSlot>, _ oldest: UInt64) {
        guard let kept = slot.pointee.version(at: oldest) else { return }
        var next = kept.header.pointee.older.load(ordering: .relaxed)
        guard next != nil else { return }
        kept.header.pointee.older.store(nil, ordering: .releasing)
        while let raw = next {
            let frame = Frame(raw)
            // Leave the link intact: a reader that is traversing the chain may still follow it.
            next = frame.header.pointee.older.load(ordering: .relaxed)
            versionCount -= 1
            retire(frame)
        }
    }

    /// Retires the versions older than the one visible at `limit`, except those visible at a pinned index.
    ///
    /// - Parameter pins: the pinned indexes below `limit`, ascending.
    mutating func retireUnpinned(
        _ slot: UnsafeMutablePointer<PageSlot>, limit: UInt64, pins: [UInt64]
    ) {
        guard var kept = slot.pointee.version(at: limit) else { return }
        var remaining = pins.count
        while let frame = kept.older {
            while remaining > 0, pins[remaining - 1] >= kept.index { remaining -= 1 }
            if remaining > 0, pins[remaining - 1] >= frame.index {
                kept = frame
                continue
            }
            let next = frame.header.pointee.older.load(ordering: .relaxed)
            kept.header.pointee.older.store(next, ordering: .releasing)
            versionCount -= 1
            retire(frame)
        }
    }

    /// Releases the versions of a page that the last checkpoint made redundant; false if readers still need them.
    ///
    /// - Parameters:
    ///   - base: the state of the database file.
    ///   - oldest: the oldest log index that a reader has pinned.
    mutating func releaseVersions(
        of page: UInt32, base: StoreState, oldest: UInt64, _ table: borrowing PageTable
    ) -> Bool {
        let slot = table[page]
        guard page > base.pageCount else { return moveCheckpointedToCache(slot, oldest, table) }
        guard oldest >= base.index else { return false }
        dropVersions(slot, through: base.index)
        return true
    }

    /// Retires the versions up to `index` of a page that was truncated away; no reader may still need them.
    private mutating func dropVersions(
        _ slot: UnsafeMutablePointer<PageSlot>, through index: UInt64
    ) {
        var newer: Frame?
        var frame = slot.pointee.newest
        while let current = frame, current.index > index {
            newer = current
            frame = current.older
        }
        unlink(slot, below: newer)
        while let current = frame {
            frame = current.older
            versionCount -= 1
            retire(current)
        }
    }

    private func unlink(_ slot: UnsafeMutablePointer<PageSlot>, below newer: Frame?) {
        if let newer {
            newer.header.pointee.older.store(nil, ordering: .releasing)
        } else {
            slot.pointee.head.store(nil, ordering: .releasing)
        }
    }

    /// Moves the checkpointed version from the chain to the cache; false if older readers still need the chain.
    private mutating func moveCheckpointedToCache(
        _ slot: UnsafeMutablePointer<PageSlot>, _ oldest: UInt64, _ table: borrowing PageTable
    ) -> Bool {
        var newer: Frame?
        var frame = slot.pointee.newest
        var isHeld = false
        while let current = frame {
            isHeld = isHeld || current.header.pointee.isInFile
            guard let older = current.older else { break }
            newer = current
            frame = older
        }
        // Nothing is left to move if the checkpointed version was already retired in favor of a newer one.
        guard isHeld, let frame else { return true }
        guard frame.header.pointee.isInFile, frame.index <= oldest else { return false }
        frame.header.pointee.isInFile = false
        versionCount -= 1
        let isAdmitted = slot.pointee.cachedImage.load(ordering: .relaxed) == nil
        if isAdmitted {
            if cache.isFull { evictOne(table) }
            frame.header.pointee.referenced.store(0, ordering: .relaxed)
            admit(frame, slot)
        }
        unlink(slot, below: newer)
        if !isAdmitted { retire(frame) }
        return true
    }

    // MARK: cached file images

    /// Makes a buffer the cached image of its page, which must not already have one.
    private mutating func admit(_ frame: Frame, _ slot: UnsafeMutablePointer<PageSlot>) {
        cache.add(frame)
        slot.pointee.cachedImage.store(frame.raw, ordering: .releasing)
    }

    /// Caches a page that was just read from the file, where its last change was at `index`.
    ///
    /// The page is rejected if it is already cached, may be torn, or has since been overwritten by a checkpoint.
    ///
    /// - Returns: the buffer, or nil if it was rejected and returned to the pool.
    mutating func cacheImage(
        _ frame: Frame, _ slot: UnsafeMutablePointer<PageSlot>, expecting index: UInt64
    ) -> Frame? {
        guard slot.pointee.base.index == index,
            slot.pointee.cachedImage.load(ordering: .relaxed) == nil, !slot.pointee.base.isSuspect
        else {
            pool.recycle(frame)
            return nil
        }
        admit(frame, slot)
        return frame
    }

    /// Evicts the cached image of a page; returns false if there is none.
    @discardableResult
    mutating func dropImage(_ slot: UnsafeMutablePointer<PageSlot>) -> Bool {
        guard let raw = slot.pointee.cachedImage.load(ordering: .relaxed) else { return false }
        let frame = Frame(raw)
        slot.pointee.cachedImage.store(nil, ordering: .releasing)
        cache.remove(frame)
        retire(frame)
        return true
    }

    mutating func evictUntilNotFull(_ table: borrowing PageTable) {
        while cache.isFull { evictOne(table) }
    }

    private mutating func evictOne(_ table: borrowing PageTable) {
        dropImage(table[cache.nextVictim().header.pointee.page])
    }
}

/// Unlinked buffers, oldest first, linked through `FrameHeader.next`.
private struct RetiredQueue {
    private var first: Frame?
    private var last: Frame?
    private(set) var count = 0

    mutating func append(_ frame: Frame, epoch: UInt64) {
        frame.header.pointee.retiredEpoch = epoch
        frame.header.pointee.next = nil
        if let last { last.header.pointee.next = frame.raw } else { first = frame }
        last = frame
        count += 1
    }

    mutating func popFirst(before epoch: UInt64) -> Frame? {
        guard let frame = first, frame.header.pointee.retiredEpoch < epoch else { return nil }
        first = frame.header.pointee.next.map { Frame($0) }
        if first == nil { last = nil }
        count -= 1
        return frame
    }
}
