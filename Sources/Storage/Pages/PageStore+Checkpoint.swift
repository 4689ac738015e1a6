// PageStore+Checkpoint.swift: how a checkpoint updates page versions and the cache while readers are active.
// Belongs here: steps under the store's lock. Never here: writing and syncing files (Checkpoint.swift).
// Readers never block: before a page is overwritten in the file, its old image is linked into the version chain if a
// reader of an older state may need it. The new version stays in the chain until no such reader is left.

extension PageStore {
    /// Begins a checkpoint at the committed state; any thread, one at a time.
    ///
    /// Returns nil if the database file is already at that state, if readers are not admitted yet, or while checkpoints
    /// are paused. A checkpoint can safely be dropped until `intentIsDurable` is called.
    /// - Throws: `busy` while another checkpoint runs; the permanent error of an earlier checkpoint.
    public func beginCheckpoint() throws(StorageError) -> Checkpoint? {
        let claimed = try withLock { (shared) throws(StorageError) -> StoreState? in
            let isUrgent = shared.buffers.versionBytes > options.pinnedBytesMax
            return try shared.file.takeForCheckpoint(isUrgent: isUrgent)
                ? shared.file.base : nil
        }
        guard let from = claimed else { return nil }
        guard let target = pinCommitted(readers.checkpoint), target.index > from.index else {
            endCheckpoint(unfinished: [], cut: [])
            return nil
        }
        defer { readers.leave(readers.checkpoint) }
        let (changed, cut) = withLock { $0.dirty.take(through: target, table) }
        let intent = CheckpointIntent(fromIndex: from.index, state: target, pages: changed)
        return Checkpoint(
            store: self, from: from, target: target, pages: changed.map { $0.page }, cut: cut,
            intent: intent.encoded())
    }

    /// Prevents new checkpoints until `resumeCheckpoints`; any thread.
    ///
    /// Used when repairing the file from a snapshot, which is useless once the file is newer than it. Call this before
    /// requesting the snapshot, and keep checkpoints paused until the restart that installs it. If page versions
    /// meanwhile exceed `PageStoreOptions.pinnedBytesMax`, checkpoints run anyway and a new snapshot is needed.
    /// - Returns: false if a checkpoint is still running; call again later.
    public func holdCheckpoints() -> Bool {
        #if SIMULATION
            if StorageBug.snapshotNotProved.isPlanted { return true }
        #endif
        return withLock { shared in
            shared.file.hold(true)
            return !shared.file.isTaken
        }
    }

    /// Allows checkpoints again after `holdCheckpoints`.
    public func resumeCheckpoints() {
        withLock { $0.file.hold(false) }
    }

    /// Releases the checkpoint's pin and file claim, and marks pages that were not durably written as dirty again.
    func endCheckpoint(unfinished: [UInt32], cut: [UInt32]) {
        withLock { shared in
            for page in unfinished {
                var frame = table[page].pointee.newest
                while let current = frame {
                    // The version stays in memory, and the next checkpoint writes it again.
                    current.header.pointee.isInBase = false
                    frame = current.older
                }
                shared.dirty.add(page, table[page])
            }
            for page in cut { shared.dirty.add(page, table[page]) }
            readers.clear(readers.checkpoint)
            shared.file.release()
        }
    }

    /// Disables checkpoints permanently, and returns the error that every later attempt throws.
    @discardableResult
    func failCheckpoint(_ error: StorageError) -> StorageError {
        withLock { $0.file.fail(error) }
    }

    /// Records the newest version up to `target` as the file's image of the page, and returns it for the caller to
    /// write.
    ///
    /// The caller must have pinned `target`, which keeps the version in memory.
    func replaceImage(_ page: UInt32, target: UInt64) throws(StorageError) -> Frame {
        let slot = table[page]
        try keepOldImage(page, slot, below: target)
        return withLock { shared in
            guard let version = slot.pointee.version(at: target) else {
                preconditionFailure("page \(page) of \(target) is lost")
            }
            shared.buffers.retireUnpinned(
                slot, limit: version.index, pins: readers.pins(below: version.index))
            shared.buffers.dropImage(slot)
            version.header.pointee.isInBase = true
            var older = version.older
            while let frame = older {
                // At most one version of a chain is the file's image.
                frame.header.pointee.isInBase = false
                older = frame.older
            }
            slot.pointee.base.replace(index: version.index, hash: version.header.pointee.hash)
            return version
        }
    }

    /// Links the file's image of a page into the version chain, if a reader of a state before `target` needs it.
    private func keepOldImage(
        _ page: UInt32, _ slot: UnsafeMutablePointer<PageSlot>, below target: UInt64
    ) throws(StorageError) {
        // Pins below `base.index` are ignored: their version is already in the chain, or their state lacks the page
        // (and after an aborted checkpoint the file may not hold the image). A pin below `collectedIndex` is about to
        // be retried by its reader, and its versions may be gone. A page that is still suspect was past the end of the
        // database when readers were admitted.
        let needed = withLock { shared -> (frame: Frame, reader: UInt64)? in
            let first = max(slot.pointee.base.index, shared.collectedIndex)
            guard let reader = readers.pins(below: target).first(where: { $0 >= first }),
                page <= shared.file.base.pageCount, !slot.pointee.base.isSuspect,
                slot.pointee.version(at: reader) == nil
            else { return nil }
            return (shared.buffers.take(page: page, index: 0), reader)
        }
        guard let (frame, reader) = needed else { return }
        do {
            try copy(page, at: reader, to: frame.bytes)
        } catch {
            withLock { $0.buffers.recycle(frame) }
            throw error
        }
        withLock { $0.buffers.linkBaseImage(frame, slot) }
    }

    /// Preserves the images of pages that are about to be truncated, for readers of states that contain them.
    func keepCutPages(target: StoreState, from: StoreState) throws(StorageError) {
        guard target.pageCount < from.pageCount else { return }
        readers.enter(readers.checkpoint)
        defer { readers.leave(readers.checkpoint) }
        for page in (target.pageCount + 1)...from.pageCount {
            try keepOldImage(page, table[page], below: target.index)
        }
        withLock { shared in
            for page in (target.pageCount + 1)...from.pageCount {
                shared.buffers.dropImage(table[page])
            }
        }
    }

    /// Releases the versions that the file now holds durably.
    func release(_ pages: [UInt32], cut: [UInt32], target: StoreState, from: StoreState) {
        withLock { shared in
            shared.file.advance(target)
            for page in cut { shared.residual.add(page, table[page]) }
            if target.pageCount < from.pageCount {
                for page in (target.pageCount + 1)...from.pageCount {
                    shared.residual.add(page, table[page])
                    table[page].pointee.base.truncate(at: target.index)
                }
            }
            // The checkpoint's own pin no longer counts.
            let oldest = readers.oldestPin(atMost: target.index)
            for page in pages { shared.residual.add(page, table[page]) }
            shared.releaseResidual(oldest: oldest, table)
            // If a reader finished meanwhile, the next `collect` unlinks its versions and must then retry these pages.
            shared.residual.forceRetry()
            shared.reclaim(readers)
        }
    }
}
