// SharedPages.swift: the state that a page store's threads share, accessed only through `PageStore.withLock`.
// Belongs here: operations that span several fields. Never here: the logic of a single field, which has its own file.

/// The part of a page store that its lock guards.
struct SharedPages: ~Copyable {
    var buffers: PageBuffers
    var file: FileClaim
    var dirty = DirtyPages()
    var residual = ResidualPages()
    /// States that are no longer the published one, but that a reader may still be copying.
    var retiredStates = RetiredStates()
    var failures = StoreFailures()
    /// The oldest log index at which a reader can still read; page versions that only earlier states need are released.
    private(set) var collectedIndex: UInt64 = 0
    /// See `PageStore.sentSnapshotIndex`.
    var sentSnapshotIndex: UInt64 = 0

    init(state: StoreState, options: PageStoreOptions) {
        buffers = PageBuffers(cacheBytes: options.cacheBytes)
        file = FileClaim(of: state)
    }

    /// Releases superseded page versions that no reader needs.
    ///
    /// - Parameter oldest: the oldest log index that a reader has pinned (is still reading).
    mutating func collect(
        _ batches: inout PageBatches, oldest: UInt64, _ table: borrowing PageTable
    ) {
        collectedIndex = max(collectedIndex, oldest)
        while let pages = batches.takeOldest(through: oldest) {
            for page in pages { buffers.retireOlderVersions(table[page], oldest) }
        }
        // Do not release checkpointed versions while a checkpoint runs; it does that itself when it completes. Until
        // then the file may lack the versions marked `isInFile`, and the old copies kept for readers must stay linked.
        if !file.isClaimed, residual.shouldRetry(oldest: oldest) {
            releaseResidual(oldest: oldest, table)
        }
    }

    /// Tries to release versions that are already in the database file.
    mutating func releaseResidual(oldest: UInt64, _ table: borrowing PageTable) {
        residual.release(oldest: oldest, base: file.base, from: &buffers, table)
    }

    /// Starts a new epoch (`ReaderSlots`), and frees the unlinked buffers and states that no reader can still access.
    mutating func reclaim(_ readers: borrowing ReaderSlots) {
        let (now, oldest) = readers.advance()
        buffers.reclaim(before: oldest, now: now)
        retiredStates.free(before: oldest)
    }

    /// Returns a buffer for caching a page of the file; nil if slow readers may still be using too many evicted ones.
    mutating func takeCacheBuffer(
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
