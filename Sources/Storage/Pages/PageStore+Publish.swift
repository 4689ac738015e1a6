// PageStore+Publish.swift: moving the committed state on, cutting the tip back, and letting go of
// old versions.
// Belongs here: the order of steps. Never here: the states (PageBatches.swift), versions
// (PageBuffers.swift).

internal import Synchronization

extension PageStore {
    /// Makes everything up to `index` visible to transactions that begin from now on.
    ///
    /// Writer.
    ///
    /// - Parameters: - index: at most the tip's, or later if the entries in between carry no pages.
    ///   - term: the term of the entry at `index`.
    public func publish(through index: UInt64, term: UInt64) {
        while let pages = batches.publishNext(through: index) {
            withLock { for page in pages { $0.dirty.add(page, table[page]) } }
        }
        batches.advance(index, term: term)
        // Before recovery is complete nobody reads, but old versions must go all the same.
        if recovery == nil { admitReaders() }
        collect()
        if batches.needsMerging { mergePublished() }
    }

    /// Shows the committed state to readers.
    func admitReaders() {
        guard let old = published.replace(by: batches.committed) else { return }
        withLock { $0.states.append(old, epoch: $0.buffers.epoch) }
    }

    /// Cuts the tip back to `index`; the writer connection must be opened anew.
    ///
    /// Writer.
    ///
    /// Also drops what is pending. Nothing committed is ever cut.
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

    /// Takes back what SQLite wrote since the last seal.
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

    /// Lets go of versions that no reader needs.
    ///
    /// Writer; called with each publication.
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

    /// Makes one batch of those that no pin lies between.
    ///
    /// Writer.
    func mergePublished() {
        batches.merge(pins: withLock { _ in readers.pins(below: batches.committed.index) })
    }
}
