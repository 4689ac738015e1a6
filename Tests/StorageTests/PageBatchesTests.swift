// PageBatchesTests.swift: batches that are published, taken back, collected and merged.
// Belongs here: their order alone. Never here: versions of pages (PageStoreTests.swift, CheckpointTests.swift).

import Testing

@testable import Storage

@Suite struct PageBatchesTests {
    /// One batch for each list of pages, with the states 1, 2 and so on.
    private static func batches(_ pages: [[UInt32]], published count: UInt64) -> PageBatches {
        var batches = PageBatches(from: .empty)
        for (place, pages) in pages.enumerated() {
            var state = StoreState.empty
            state.index = UInt64(place + 1)
            batches.append(PageBatch(state: state, pages: pages))
        }
        while batches.publishNext(through: count) != nil {}
        return batches
    }

    @Test("what is published is collected, and only what is not can be taken back")
    func ends() {
        var batches = Self.batches([[1], [2], [3], [4]], published: 2)
        #expect(batches.publishedCount == 2 && batches.tip.index == 4)
        var cut: [[UInt32]] = []
        while let pages = batches.takeNewest(after: 0) { cut.append(pages) }
        #expect(cut == [[4], [3]] && batches.tip == batches.committed)
        var collected: [[UInt32]] = []
        while let pages = batches.takeOldest(through: 1) { collected.append(pages) }
        #expect(collected == [[1]] && batches.publishedCount == 1)
    }

    @Test("merged batches name a page once, and keep apart what a reader sees")
    func merged() {
        var batches = Self.batches([[5, 1], [1], [2, 1], [1], [7]], published: 4)
        // Somebody reads state 2
        batches.merge(pins: [2])
        #expect(batches.publishedCount == 2 && batches.tip.index == 5)
        var collected: [[UInt32]] = []
        while let pages = batches.takeOldest(through: 9) { collected.append(pages) }
        #expect(collected == [[1, 5], [1, 2]])
    }

    @Test("hundreds of batches come out in order while others follow")
    func many() {
        var batches = PageBatches(from: .empty)
        var taken: [UInt32] = []
        for number in 1...500 as ClosedRange<UInt32> {
            var state = StoreState.empty
            state.index = UInt64(number)
            batches.append(PageBatch(state: state, pages: [number]))
            _ = batches.publishNext(through: UInt64(number))
            guard number % 3 == 0 else { continue }
            while let pages = batches.takeOldest(through: UInt64(number) - 1) { taken += pages }
        }
        #expect(taken == Array(1...497))
    }
}
