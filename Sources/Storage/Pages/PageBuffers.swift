// PageBuffers.swift: every buffer of a page store: free, a version of a page, the cached image of one, or retired.
// Belongs here: how they are linked and unlinked. Never here: when (PageStore+Publish.swift), pages' bytes.
// All of this happens under the store's gate, while readers follow the links without a lock.
// Invariant: a buffer that was linked is used again only once no reader can be looking at it.

internal import Synchronization

/// The buffers of a store.
struct PageBuffers: ~Copyable {
    private var pool = FramePool()
    /// Those with pages of the file.
    private var cache: FrameCache
    /// Unlinked ones in the order of their epochs.
    private var retired = RetiredQueue()
    /// Those in the chains of pages.
    private(set) var versionCount = 0
    /// The readers' epoch, which is written on what is unlinked now.
    private(set) var epoch = ReaderSlots.firstEpoch

    init(cacheBytes: Int) {
        cache = FrameCache(bytesMax: cacheBytes)
    }

    var cachedCount: Int { cache.count }
    /// How many pages of the file there may be.
    var cachedMax: Int { cache.framesMax }
    var retiredCount: Int { retired.count }
    mutating func resizeCache(to bytes: Int) { cache.framesMax = bytes / PageLimits.pageBytes }

    /// Bytes taken from the system.
    var allocatedBytes: Int { pool.allocatedBytes }
    /// Bytes of versions, and of what a reader may still look at.
    var versionBytes: Int { (versionCount + retired.count) * Frame.strideBytes }

    /// A buffer with undefined bytes, which nobody else can reach.
    mutating func take(page: UInt32, index: UInt64) -> Frame {
        pool.take(page: page, index: index)
    }

    /// Takes back a buffer that was not linked.
    mutating func recycle(_ frame: Frame) { pool.recycle(frame) }

    /// As in `FramePool`.
    mutating func takeIdle() -> [UnsafeMutableRawPointer] { pool.takeIdle() }
    mutating func add(released buffers: [UnsafeMutableRawPointer]) { pool.add(released: buffers) }

    private mutating func retire(_ frame: Frame) { retired.append(frame, epoch: epoch) }

    /// Frees what was unlinked before an epoch in which no reader is left.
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

    /// Takes the newest version of a page off.
    mutating func popNewest(_ slot: UnsafeMutablePointer<PageSlot>) {
        guard let newest = slot.pointee.newest else { return }
        slot.pointee.head.store(newest.older?.raw, ordering: .releasing)
        versionCount -= 1
        retire(newest)
    }

    /// Hangs what the file holds of a page behind its oldest version.
    mutating func linkBaseImage(_ frame: Frame, _ slot: UnsafeMutablePointer<PageSlot>) {
        frame.header.pointee.index.store(
            slot.pointee.baseIndex.load(ordering: .relaxed), ordering: .relaxed)
        frame.header.pointee.hash = slot.pointee.baseHash.load(ordering: .relaxed)
        versionCount += 1
        guard var tail = slot.pointee.newest else {
            return slot.pointee.head.store(frame.raw, ordering: .releasing)
        }
        while let older = tail.older { tail = older }
        tail.header.pointee.older.store(frame.raw, ordering: .releasing)
    }

    /// Retires all versions older than the one that a reader of `oldest` sees.
    mutating func retireBelow(_ slot: UnsafeMutablePointer<PageSlot>, _ oldest: UInt64) {
        guard let kept = slot.pointee.version(at: oldest) else { return }
        var next = kept.header.pointee.older.load(ordering: .relaxed)
        guard next != nil else { return }
        kept.header.pointee.older.store(nil, ordering: .releasing)
        while let raw = next {
            let frame = Frame(raw)
            // Readers on their way down the chain still follow this link; it stays as it is.
            next = frame.header.pointee.older.load(ordering: .relaxed)
            versionCount -= 1
            retire(frame)
        }
    }

    /// Retires the versions at or below `limit` that neither a pinned index nor `limit` itself
    /// sees.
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

    /// Lets go of what the last checkpoint made superfluous of a page; false if readers are in the
    /// way.
    ///
    /// - Parameters:
    ///   - base: what the database file holds.
    ///   - oldest: the oldest state that a reader has pinned.
    mutating func releaseVersions(
        of page: UInt32, base: StoreState, oldest: UInt64, _ table: borrowing PageTable
    ) -> Bool {
        let slot = table[page]
        guard page > base.pageCount else { return releaseImage(slot, oldest, table) }
        guard oldest >= base.index else { return false }
        dropVersions(slot, through: base.index)
        return true
    }

    /// Retires all versions up to `index`: the page was cut off, and no reader of a state that had
    /// it is left.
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

    /// Moves the version that the file holds from the chain to the cache; false if readers are in
    /// the way.
    private mutating func releaseImage(
        _ slot: UnsafeMutablePointer<PageSlot>, _ oldest: UInt64, _ table: borrowing PageTable
    ) -> Bool {
        var newer: Frame?
        var frame = slot.pointee.newest
        var isHeld = false
        while let current = frame {
            isHeld = isHeld || current.header.pointee.isInBase
            guard let older = current.older else { break }
            newer = current
            frame = older
        }
        // Not in memory: a newer version took its place.
        guard isHeld, let frame else { return true }
        guard frame.header.pointee.isInBase, frame.index <= oldest else { return false }
        frame.header.pointee.isInBase = false
        versionCount -= 1
        let isAdmitted = slot.pointee.clean.load(ordering: .relaxed) == nil
        if isAdmitted {
            if cache.isFull { evictOne(table) }
            frame.header.pointee.referenced.store(0, ordering: .relaxed)
            admit(frame, slot)
        }
        unlink(slot, below: newer)
        if !isAdmitted { retire(frame) }
        return true
    }

    // MARK: images of the file

    /// Makes a buffer the cached image of its page, which has none.
    private mutating func admit(_ frame: Frame, _ slot: UnsafeMutablePointer<PageSlot>) {
        cache.add(frame)
        slot.pointee.clean.store(frame.raw, ordering: .releasing)
    }

    /// Takes a buffer into the cache if the file's image is still the one of `index` and none is
    /// there.
    ///
    /// - Returns: nil if it was too late; the buffer is free then.
    mutating func install(
        _ frame: Frame, _ slot: UnsafeMutablePointer<PageSlot>, expecting index: UInt64
    ) -> Frame? {
        guard slot.pointee.baseIndex.load(ordering: .relaxed) == index,
            slot.pointee.clean.load(ordering: .relaxed) == nil, !slot.pointee.isSuspect
        else {
            pool.recycle(frame)
            return nil
        }
        admit(frame, slot)
        return frame
    }

    /// Takes the cached image of a page out; false if there is none.
    @discardableResult
    mutating func dropImage(_ slot: UnsafeMutablePointer<PageSlot>) -> Bool {
        guard let raw = slot.pointee.clean.load(ordering: .relaxed) else { return false }
        let frame = Frame(raw)
        slot.pointee.clean.store(nil, ordering: .releasing)
        cache.remove(frame)
        retire(frame)
        return true
    }

    /// Takes images out that nobody has used lately, until there is room for another.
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

    /// Removes the oldest if it was unlinked before `epoch`.
    mutating func popFirst(before epoch: UInt64) -> Frame? {
        guard let frame = first, frame.header.pointee.retiredEpoch < epoch else { return nil }
        first = frame.header.pointee.next.map { Frame($0) }
        if first == nil { last = nil }
        count -= 1
        return frame
    }
}
