// SharedPages.swift: what the threads of a page store share, and reach under its gate alone (`PageStore.withLock`).
// Belongs here: what concerns several of these values. Never here: the rule of one, which has a file of its own.

/// The part of a page store that the gate guards.
struct SharedPages: ~Copyable {
    var buffers: PageBuffers
    /// What the database file holds, and who may write it.
    var file: FileClaim
    var dirty = DirtyPages()
    var residual = ResidualPages()
    /// Published states that a reader may be copying.
    var states = RetiredStates()
    var failures = StoreFailures()
    /// No reader has pinned a state before this one, nor will: its versions were let go.
    private(set) var collectedIndex: UInt64 = 0

    init(state: StoreState, options: PageStoreOptions) {
        buffers = PageBuffers(cacheBytes: options.cacheBytes)
        file = FileClaim(of: state)
    }

    /// Lets go of the versions that batches replaced, and that no reader needs.
    ///
    /// - Parameter oldest: the oldest state that a reader has pinned.
    mutating func collect(
        _ batches: inout PageBatches, oldest: UInt64, _ table: borrowing PageTable
    ) {
        collectedIndex = max(collectedIndex, oldest)
        while let pages = batches.takeOldest(through: oldest) {
            for page in pages { buffers.retireBelow(table[page], oldest) }
        }
        // Not beside a checkpoint, which does so itself in the end: the file has yet to get the images that it
        // announced, and those that it replaces must stay where it saw them.
        if !file.isTaken, residual.shouldRetry(oldest: oldest) {
            releaseResidual(oldest: oldest, table)
        }
    }

    /// Tries again to let go of versions that the file holds too.
    mutating func releaseResidual(oldest: UInt64, _ table: borrowing PageTable) {
        residual.release(oldest: oldest, base: file.base, from: &buffers, table)
    }

    /// Frees what no reader can be looking at any more.
    mutating func reclaim(_ readers: borrowing ReaderSlots) {
        let (now, oldest) = readers.advance()
        buffers.reclaim(before: oldest, now: now)
        states.free(before: oldest)
    }

    /// A buffer for a page of the file, or nil if too many wait for readers to leave.
    mutating func takeForImage(
        of page: UInt32, _ table: borrowing PageTable, _ readers: borrowing ReaderSlots
    ) -> Frame? {
        #if SIMULATION
            if StorageBug.cacheOvergrows.isPlanted { return buffers.take(page: page, index: 0) }
        #endif
        buffers.evictUntilNotFull(table)
        if buffers.retiredCount > 0 { reclaim(readers) }
        guard buffers.retiredCount < min(PageLimits.retiredFramesMax, buffers.cachedMax) else {
            return nil
        }
        return buffers.take(page: page, index: 0)
    }
}

/// What the store's owner should know of: each failure once, and of a burst the first ones.
struct StoreFailures {
    private var failures: [StorageError] = []

    mutating func add(_ failure: StorageError) {
        guard failures.count < PageLimits.failuresMax, !failures.contains(failure) else { return }
        failures.append(failure)
    }

    /// Those since the last call.
    mutating func take() -> [StorageError] {
        defer { failures.removeAll() }
        return failures
    }
}
