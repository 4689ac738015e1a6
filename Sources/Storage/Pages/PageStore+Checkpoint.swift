// PageStore+Checkpoint.swift: what a checkpoint does to versions and to the cache while readers
// look on.
// Belongs here: steps under the gate. Never here: writing and syncing files (Checkpoint.swift).
// Why readers never block: before the file's image of a page changes, the old image hangs in the
// chain if a reader of an older state may still ask for it; the new one stays in the chain until no
// such reader is left.

internal import Synchronization

extension PageStore {
    /// Begins a checkpoint at the committed state; any thread, one at a time.
    ///
    /// Nil if the database file already stands there, if readers are not admitted yet, or while
    /// checkpoints are held. Let go of a checkpoint that was not begun to be written without harm.
    /// - Throws: `busy` while another runs; the failure of an earlier checkpoint.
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

    /// Lets no checkpoint begin until `resumeCheckpoints`; any thread.
    ///
    /// For a snapshot that is to mend the file: one that the file has gone past is of no use. To be
    /// called before the snapshot is asked for, and to be kept up until the process has started anew
    /// with it. Page versions stay in memory meanwhile; if they take more than
    /// `PageStoreOptions.pinnedBytesMax`, checkpoints go on, and another snapshot is needed.
    /// - Returns: false while a checkpoint is still being written; ask again then.
    public func holdCheckpoints() -> Bool {
        #if SIMULATION
            if StorageBug.snapshotNotProved.isPlanted { return true }
        #endif
        return withLock { shared in
            shared.file.hold(true)
            return !shared.file.isTaken
        }
    }

    /// The opposite of `holdCheckpoints`.
    public func resumeCheckpoints() {
        withLock { $0.file.hold(false) }
    }

    /// Lets go of the pin, and lists again the pages that were not written, or not for good.
    func endCheckpoint(unfinished: [UInt32], cut: [UInt32]) {
        withLock { shared in
            for page in unfinished {
                var frame = table[page].pointee.newest
                while let current = frame {
                    // It stays in memory, and the next checkpoint writes it again.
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

    /// Ends checkpoints for good, and returns the error that each one throws from now on.
    @discardableResult
    func failCheckpoint(_ error: StorageError) -> StorageError {
        withLock { $0.file.fail(error) }
    }

    /// Makes the newest version up to the target the image that the file is about to hold.
    ///
    /// The caller has pinned the target: the version stays. It writes the bytes afterwards.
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
            slot.pointee.baseHash.store(version.header.pointee.hash, ordering: .relaxed)
            slot.pointee.baseIndex.store(version.index, ordering: .releasing)
            slot.pointee.isSuspect = false
            return version
        }
    }

    /// Hangs the file's image of a page into the chain, if a reader of a state before `target` will
    /// need it there.
    private func keepOldImage(
        _ page: UInt32, _ slot: UnsafeMutablePointer<PageSlot>, below target: UInt64
    ) throws(StorageError) {
        // Who pinned a state before the image's has what it needs in the chain, or has no such page. After a
        // checkpoint that came to nothing the file may not even hold that image. A pin before `collectedIndex` is no
        // reader's: it is about to be taken back, and what it would need may be gone. What is still suspect lay behind
        // the end when readers were admitted.
        let needed = withLock { shared -> (frame: Frame, reader: UInt64)? in
            let first = max(
                slot.pointee.baseIndex.load(ordering: .relaxed), shared.collectedIndex)
            guard let reader = readers.pins(below: target).first(where: { $0 >= first }),
                page <= shared.file.base.pageCount, !slot.pointee.isSuspect,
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

    /// Keeps the images of pages that the file is about to lose, for readers of states that had
    /// them.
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

    /// Lets go of versions that the file now holds durably.
    func release(_ pages: [UInt32], cut: [UInt32], target: StoreState, from: StoreState) {
        withLock { shared in
            shared.file.advance(target)
            for page in cut { shared.residual.add(page, table[page]) }
            if target.pageCount < from.pageCount {
                for page in (target.pageCount + 1)...from.pageCount {
                    shared.residual.add(page, table[page])
                    table[page].pointee.baseIndex.store(target.index, ordering: .releasing)
                    table[page].pointee.baseHash.store(0, ordering: .relaxed)
                }
            }
            // The checkpoint's own pin no longer counts.
            let oldest = readers.oldestPin(atMost: target.index)
            for page in pages { shared.residual.add(page, table[page]) }
            shared.releaseResidual(oldest: oldest, table)
            // Versions of a reader that left meanwhile are cut by the next collection, which then tries again.
            shared.residual.forceRetry()
            shared.reclaim(readers)
        }
    }
}
