// PageBatches.swift: the states from the committed one to the tip, and which pages each of them changed, as long as
// older versions of them may have to go.
// Belongs here: the order of batches, and making fewer of them. Never here: versions (PageBuffers.swift).
// Invariant: committed <= tip, and what is between them are the batches that are not published.

internal import DequeModule

/// A batch that was sealed or applied and whose older versions are not collected yet; once published, maybe several
/// in one, with the state of the last.
struct PageBatch {
    var state: StoreState
    var pages: [UInt32]
}

/// Batches whose older versions are not collected: first those that are published, then those of the tip.
struct PageBatches {
    /// The newest sealed state.
    private(set) var tip: StoreState
    /// The newest published state, also while readers are not admitted yet.
    private(set) var committed: StoreState
    /// The most pages that the database had in any state so far.
    private(set) var pageCountMax: UInt32
    /// Oldest first.
    private var batches: Deque<PageBatch> = []
    /// How many are published.
    private(set) var publishedCount = 0
    /// Batches published since they were last merged, and the pages in them, together.
    private var unmerged = 0

    /// Begins at what the database file holds.
    init(from state: StoreState) {
        (tip, committed, pageCountMax) = (state, state, state.pageCount)
    }

    /// The state that the tip has to be.
    ///
    /// What is committed may be newer than the newest batch: entries without pages.
    private var newestState: StoreState {
        publishedCount < batches.count ? batches[batches.count - 1].state : committed
    }

    /// Whether so many were published that fewer should be made of them.
    var needsMerging: Bool { unmerged >= PageLimits.unmergedPagesMax }

    /// Makes a batch the tip.
    mutating func append(_ batch: PageBatch) {
        precondition(
            batch.state.index > tip.index,
            "index \(batch.state.index) is not after the tip \(tip.index)")
        batches.append(batch)
        tip = batch.state
        pageCountMax = max(pageCountMax, tip.pageCount)
    }

    /// Publishes the oldest one that is not, if its state is one up to `index`; its pages.
    mutating func publishNext(through index: UInt64) -> [UInt32]? {
        guard publishedCount < batches.count else { return nil }
        let batch = batches[publishedCount]
        guard batch.state.index <= index else { return nil }
        publishedCount += 1
        unmerged += 1 + batch.pages.count
        committed = batch.state
        return batch.pages
    }

    /// Has the committed state reach an entry up to which all batches are published: the last ones may have none.
    mutating func advance(_ index: UInt64, term: UInt64) {
        precondition(index >= committed.index, "\(index) is before committed \(committed.index)")
        (committed.index, committed.term) = (index, term)
        if index > tip.index { (tip.index, tip.term) = (index, term) }
    }

    /// Takes back the newest one if it is not published and its state is after `index`; its pages.
    mutating func takeNewest(after index: UInt64) -> [UInt32]? {
        guard publishedCount < batches.count, tip.index > index else { return nil }
        let batch = batches.removeLast()
        tip = newestState
        return batch.pages
    }

    /// Takes the oldest published one if no reader needs a state before it; its pages.
    mutating func takeOldest(through oldest: UInt64) -> [UInt32]? {
        guard publishedCount > 0, batches[0].state.index <= oldest else { return nil }
        publishedCount -= 1
        return batches.removeFirst().pages
    }

    /// Makes one batch of published ones that no pin lies between.
    ///
    /// Else a slow reader would keep a batch for each entry since its state, and all would be gone through at once when
    /// it leaves. Merged, they name a page only as often as a version of it has to stay in memory.
    ///
    /// - Parameter pins: the indexes that readers see, ascending.
    mutating func merge(pins: [UInt64]) {
        unmerged = 0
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
