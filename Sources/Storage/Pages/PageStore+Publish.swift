// PageStore+Publish.swift: advances the committed state, rolls back the tip, and releases old page versions.
// Belongs here: the order of steps. Never here: the states (PageBatches.swift), versions (PageBuffers.swift).

extension PageStore {
    /// Makes everything up to `index` visible to new transactions; writer thread only.
    ///
    /// - Parameters:
    ///   - index: at most the tip's index, unless the entries after the tip change no pages.
    ///   - term: the term of the entry at `index`.
    public func publish(through index: UInt64, term: UInt64) {
        let watched = watch.pages
        var isChanged = false
        while let pages = batches.publishNext(through: index) {
            isChanged = isChanged || watched.isEmpty || watched.contains(where: pages.contains)
            withLock { for page in pages { $0.dirty.add(page, table[page]) } }
        }
        batches.advance(index, term: term)
        // During crash recovery, readers do not get the new state yet, but old page versions must still be freed.
        if recovery == nil { admitReaders() }
        watch.didPublish(changing: isChanged, of: watched)
        collect()
        if batches.needsMerging { mergePublished() }
    }

    /// Makes the committed state visible to readers.
    func admitReaders() {
        guard let old = published.replace(by: batches.committed) else { return }
        withLock { $0.retiredStates.append(old, epoch: $0.buffers.epoch) }
    }

    /// Rolls the tip back to `index`, and drops the writes that are not yet part of a log entry; writer thread only.
    ///
    /// `index` must not be below the committed index. The writer connection must be reopened afterwards.
    public func discard(after index: UInt64) {
        precondition(
            index >= batches.committed.index,
            "\(index) is before committed \(batches.committed.index)")
        invalidateWriter()
        dropPending()
        #if SIMULATION
            if StorageBug.tipNotCut.isPlanted { return }
        #endif
        withLock { shared in
            while let pages = batches.takeNewest(after: index) {
                for page in pages { shared.buffers.popNewest(table[page]) }
            }
        }
        pending.clear(pageCount: batches.tip.pageCount)
    }

    /// Drops the pages that SQLite wrote since the last log entry was made (`seal`).
    func dropPending() {
        withLock { shared in
            for page in pending.pages {
                let slot = table[page]
                guard let newest = slot.pointee.newest, newest.index == Frame.unsealed else {
                    continue
                }
                shared.buffers.popNewest(slot)
            }
        }
        pending.clear(pageCount: batches.tip.pageCount)
    }

    /// Releases page versions that no reader needs; called on the writer thread by each `publish`.
    public func collect() {
        #if SIMULATION
            if StorageBug.committedNotKept.isPlanted { return collect(upTo: batches.tip.index) }
        #endif
        collect(upTo: batches.committed.index)
    }

    private func collect(upTo newest: UInt64) {
        withLock { shared in
            let oldest = readers.oldestPin(atMost: newest)
            shared.collect(&batches, oldest: oldest, table)
            shared.reclaim(readers)
            checkInvariants(shared)
        }
    }

    /// Merges the lists of pages that published entries changed, except across an index that a reader has pinned.
    ///
    /// This keeps the lists from growing with every entry while a reader is slow. Writer thread only.
    func mergePublished() {
        batches.merge(pins: withLock { _ in readers.pins(below: batches.committed.index) })
    }
}
