// SharedPages.swift: the state that a page store's threads share, accessed only through `PageStore.withLock`.
// Belongs here: operations that span several fields. Never here: the logic of a single field, which has its own file.

/// The part of a page store that its lock guards.
struct SharedPages: ~Copyable {
    var buffers: PageBuffers
    var file: FileClaim
    var dirty = DirtyPages()
    var residual = ResidualPages()
    /// Replaced published states that a reader may still be copying.
    var states = RetiredStates()
    var failures = StoreFailures()
    /// The oldest index that a reader can have pinned; the versions of earlier states have been released.
    private(set) var collectedIndex: UInt64 = 0

    init(state: StoreState, options: PageStoreOptions) {
        buffers = PageBuffers(cacheBytes: options.cacheBytes)
        file = FileClaim(of: state)
    }

    /// Releases superseded page versions that no reader needs.
    ///
    /// - Parameter oldest: the oldest state that a reader has pinned.
    mutating func collect(
        _ batches: inout PageBatches, oldest: UInt64, _ table: borrowing PageTable
    ) {
        collectedIndex = max(collectedIndex, oldest)
        while let pages = batches.takeOldest(through: oldest) {
            for page in pages { buffers.retireBelow(table[page], oldest) }
        }
        // Skip this during a checkpoint, which does it on completion. The file may not yet hold the versions marked
        // `isInBase`, and the checkpoint relies on the old images staying linked.
        if !file.isTaken, residual.shouldRetry(oldest: oldest) {
            releaseResidual(oldest: oldest, table)
        }
    }

    /// Tries to release versions that are already in the database file.
    mutating func releaseResidual(oldest: UInt64, _ table: borrowing PageTable) {
        residual.release(oldest: oldest, base: file.base, from: &buffers, table)
    }

    /// Advances the epoch, and frees the retired buffers and states that no reader can still access.
    mutating func reclaim(_ readers: borrowing ReaderSlots) {
        let (now, oldest) = readers.advance()
        buffers.reclaim(before: oldest, now: now)
        states.free(before: oldest)
    }

    /// Returns a buffer for caching a page of the file, or nil if too many retired buffers are waiting for readers.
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

/// Distinct failures to report to the store's owner, up to `PageLimits.failuresMax`.
struct StoreFailures {
    private var failures: [StorageError] = []

    mutating func add(_ failure: StorageError) {
        guard failures.count < PageLimits.failuresMax, !failures.contains(failure) else { return }
        failures.append(failure)
    }

    mutating func take() -> [StorageError] {
        defer { failures.removeAll() }
        return failures
    }
}
