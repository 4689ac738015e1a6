// PageBatches.swift: the committed state, the tip, and the pages changed by each batch not yet garbage collected.
// Belongs here: ordering and merging batches. Never here: page versions (PageBuffers.swift).
// Invariant: committed <= tip, and the batches between them are exactly the unpublished batches.

internal import DequeModule

/// The state and the changed pages after one batch (a log entry's page changes), or after several merged batches.
struct PageBatch {
    var state: StoreState
    var pages: [UInt32]
}

/// The batches whose pages may still have older versions to free: first the published ones, then the unpublished.
struct PageBatches {
    /// The state after the newest batch that was assigned a log index.
    private(set) var tip: StoreState
    /// The newest published state; it also advances during recovery, before readers are admitted.
    private(set) var committed: StoreState
    /// The maximum page count of any state so far.
    private(set) var pageCountMax: UInt32
    /// Oldest first.
    private var batches: Deque<PageBatch> = []
    private(set) var publishedCount = 0
    /// A measure of the work for the next `merge`: the batches published since the last merge, plus their pages.
    private var unmergedCount = 0

    init(from state: StoreState) {
        tip = state
        committed = state
        pageCountMax = state.pageCount
    }

    /// The state of the newest unpublished batch, or else the committed state.
    ///
    /// The committed state may be newer than the last batch, because some entries change no pages.
    private var newestState: StoreState {
        publishedCount < batches.count ? batches[batches.count - 1].state : committed
    }

    var needsMerging: Bool { unmergedCount >= PageLimits.unmergedPagesMax }

    mutating func append(_ batch: PageBatch) {
        precondition(
            batch.state.index > tip.index,
            "index \(batch.state.index) is not after the tip \(tip.index)")
        batches.append(batch)
        tip = batch.state
        pageCountMax = max(pageCountMax, tip.pageCount)
    }

    /// Publishes the oldest unpublished batch and returns its pages; nil if there is none at or below `index`.
    mutating func publishNext(through index: UInt64) -> [UInt32]? {
        guard publishedCount < batches.count else { return nil }
        let batch = batches[publishedCount]
        guard batch.state.index <= index else { return nil }
        publishedCount += 1
        unmergedCount += 1 + batch.pages.count
        committed = batch.state
        return batch.pages
    }

    /// Advances the committed index past entries that change no pages; all batches up to `index` must be published.
    mutating func advance(_ index: UInt64, term: UInt64) {
        precondition(index >= committed.index, "\(index) is before committed \(committed.index)")
        committed.index = index
        committed.term = term
        if index > tip.index {
            tip.index = index
            tip.term = term
        }
    }

    /// Removes the newest batch and returns its pages; nil unless that batch is unpublished and after `index`.
    mutating func takeNewest(after index: UInt64) -> [UInt32]? {
        guard publishedCount < batches.count, tip.index > index else { return nil }
        let batch = batches.removeLast()
        tip = newestState
        return batch.pages
    }

    /// Removes the oldest published batch and returns its pages, unless its index is after `oldest`.
    ///
    /// `oldest` is the lowest log index that a reader has pinned. That reader needs the versions replaced after it.
    mutating func takeOldest(through oldest: UInt64) -> [UInt32]? {
        guard publishedCount > 0, batches[0].state.index <= oldest else { return nil }
        publishedCount -= 1
        return batches.removeFirst().pages
    }

    /// Merges consecutive published batches, but not across a state that a reader has pinned (is reading).
    ///
    /// Batches are kept until the oldest reader is past them. Without merging, a slow reader would retain one batch per
    /// entry, all to be processed at once when it finishes. A merged batch lists each of its pages only once.
    ///
    /// - Parameter pins: the log indexes that readers have pinned, ascending.
    mutating func merge(pins: [UInt64]) {
        unmergedCount = 0
        var pins = pins[...]
        var merged: [PageBatch] = []
        for batch in batches[..<publishedCount] {
            let previous = merged.last?.state.index ?? 0
            pins = pins.drop { $0 < previous }
            let isSeparatedByPin = pins.first.map { $0 < batch.state.index } ?? false
            if merged.isEmpty || isSeparatedByPin {
                merged.append(batch)
            } else {
                merged[merged.count - 1].state = batch.state
                merged[merged.count - 1].pages += batch.pages
            }
        }
        for position in merged.indices {
            var pages: [UInt32] = []
            for page in merged[position].pages.sorted() where page != pages.last {
                pages.append(page)
            }
            merged[position].pages = pages
        }
        batches.replaceSubrange(..<publishedCount, with: merged)
        publishedCount = merged.count
    }
}
