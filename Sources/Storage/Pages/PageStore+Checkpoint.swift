// PageStore+Checkpoint.swift: how a checkpoint updates page versions and the cache while readers are active.
// Belongs here: steps under the store's lock. Never here: writing and syncing files (Checkpoint.swift).
// A reader pins a log index, and looks for a page first in the page's chain of in-memory versions, then in the file.
// Readers do not wait for the writes: before a page is overwritten in the file, its old bytes (its image) are linked
// into the chain if a reader of an older state may need them. The new version stays in the chain until no such reader
// is left.

extension PageStore {
    /// Begins a checkpoint at the committed state; any thread, one at a time.
    ///
    /// Returns nil if the database file is already at that state, if recovery is not complete, or while checkpoints are
    /// paused. A checkpoint can safely be dropped until `intentIsDurable` is called.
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
    /// Used when the file is to be repaired from a snapshot, because a checkpoint could advance the file past the
    /// snapshot and make it useless. Call this before requesting the snapshot, and keep checkpoints paused until the
    /// restart that installs it. If page versions meanwhile take more memory than `PageStoreOptions.pinnedBytesMax`,
    /// checkpoints run anyway and a new snapshot is needed.
    /// - Returns: false if a checkpoint is still running; call again later.
    public func holdCheckpoints() -> Bool {
        #if SIMULATION
            if StorageBug.snapshotNotProved.isPlanted { return true }
        #endif
        return withLock { shared in
            shared.file.setCheckpointsPaused(true)
            return !shared.file.isClaimed
        }
    }

    /// Allows checkpoints again after `holdCheckpoints`.
    public func resumeCheckpoints() {
        withLock { $0.file.setCheckpointsPaused(false) }
    }

    /// Releases the checkpoint's pin and its exclusive right to write the file, and marks the given pages dirty again.
    func endCheckpoint(unfinished: [UInt32], cut: [UInt32]) {
        withLock { shared in
            for page in unfinished {
                var frame = table[page].pointee.newest
                while let current = frame {
                    // The version stays in memory, and the next checkpoint writes it again.
                    current.header.pointee.isInFile = false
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

    /// Returns the version of a page that the checkpoint of `target` must write, and records it as the file's image.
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
            version.header.pointee.isInFile = true
            var older = version.older
            while let frame = older {
                // At most one version of a chain is the file's image.
                frame.header.pointee.isInFile = false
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
        // There are three cases in which the image is not needed:
        // - A pin below `base.index`. That reader's version is already in the chain, or its state lacks the page. After
        //   an aborted checkpoint, the file may not even hold the image.
        // - A pin below `collectedIndex`. That state's versions may be gone, and the reader will pin a newer state.
        // - A page that is still marked as possibly torn (`isSuspect`). It was past the end of the database when
        //   recovery finished, so no reader needs the file's copy.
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
    func keepTruncatedPages(target: StoreState, from: StoreState) throws(StorageError) {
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

    /// Records that the file durably holds `target`, and releases the in-memory versions that this makes redundant.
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
            // The checkpoint still pins `target.index`, but that pin does not lower the result.
            let oldest = readers.oldestPin(atMost: target.index)
            for page in pages { shared.residual.add(page, table[page]) }
            shared.releaseResidual(oldest: oldest, table)
            // A reader that finished after the last `collect` leaves old versions linked, which prevents releasing
            // these pages now. The next `collect` unlinks those versions, so make it retry the release.
            shared.residual.forceRetry()
            shared.reclaim(readers)
        }
    }
}
