// PagePartsTests.swift: what the page store keeps in values of their own: pending pages, buffers, lists, turns.
// Belongs here: each value alone. Never here: pages' contents (PageStoreTests.swift), batches (PageBatchesTests.swift).

import Synchronization
import Testing

@testable import Storage

@Suite struct PagePartsTests {
    @Test("pending: pages come in order, without those behind the end")
    func pending() {
        var pending = PendingPages(pageCount: 2)
        #expect(!pending.hasChanges)
        for page in [4, 1, 3] as [UInt32] {
            pending.add(page)
            pending.recordWrite(page)
        }
        #expect(pending.pageCount == 4 && pending.hasChanges)
        pending.resize(to: 2)
        pending.sort()
        var cut: [UInt32] = []
        while let page = pending.takeTruncated() { cut.append(page) }
        #expect(cut == [4, 3] && pending.pages == [1])
        pending.setEncoded(PageBatch(state: .empty, pages: [1]))
        #expect(pending.encoded?.pages == [1])
        #expect(pending.sealed(index: 3, term: 2).state.index == 3)
        pending.clear(pageCount: 7)
        #expect(pending.pages.isEmpty && pending.encoded == nil)
        #expect(!pending.hasChanges && pending.pageCount == 7)
    }

    @Test("cache: the clock passes over what was used, once")
    func cache() {
        var pool = FramePool()
        var cache = FrameCache(bytesMax: 3 * PageLimits.pageBytes)
        let frames = (1...3 as ClosedRange<UInt32>).map { pool.take(page: $0, index: 0) }
        for frame in frames {
            frame.header.pointee.referenced.store(0, ordering: .relaxed)
            #expect(!cache.isFull)
            cache.add(frame)
        }
        #expect(cache.isFull)
        frames[0].header.pointee.referenced.store(1, ordering: .relaxed)
        #expect(cache.nextVictim() == frames[1])
        cache.remove(frames[1])
        #expect(cache.count == 2)
        // The last one has taken its place
        #expect(cache.nextVictim() == frames[2])
        cache.remove(frames[2])
        #expect(cache.nextVictim() == frames[0])
    }

    @Test("file: one writes it at a time, no checkpoint during a hold, and nobody after a failure")
    func claim() throws {
        var claim = FileClaim(of: .empty)
        func checkpoint(isPressing: Bool = false) throws(StorageError) -> Bool {
            try claim.takeForCheckpoint(isUrgent: isPressing)
        }
        #expect(try checkpoint())
        #expect(throws: StorageError.busy(what: "a checkpoint is running")) { try checkpoint() }
        claim.advance(Self.state(index: 4, pageCount: 1))
        claim.release()
        #expect(claim.base.index == 4)
        claim.setCheckpointsPaused(true)
        #expect(try !checkpoint() && !claim.isClaimed)
        #expect(try checkpoint(isPressing: true))
        claim.release()
        try claim.takeForRepair()
        claim.release()
        let failure = claim.fail(.corrupt(file: "db", offset: 0, reason: "first"))
        #expect(claim.fail(.corrupt(file: "db", offset: 0, reason: "second")) == failure)
        claim.setCheckpointsPaused(false)
        #expect(throws: failure) { try checkpoint() }
    }

    @Test("buffers: a version that was let go of is used again once every reader has left")
    func buffers() {
        let table = PageTable()
        table.reserve(through: 1)
        var buffers = PageBuffers(cacheBytes: 16 * PageLimits.pageBytes)
        for index in 1...3 as ClosedRange<UInt64> {
            let frame = buffers.take(page: 1, index: index)
            buffers.push(frame, table[1])
        }
        let oldest = table[1].pointee.version(at: 1)
        buffers.retireOlderVersions(table[1], 2)
        var counts = (buffers.versionCount, buffers.retiredCount)
        #expect(counts == (2, 1))
        #expect(table[1].pointee.version(at: 1) == nil)
        #expect(table[1].pointee.version(at: 2)?.index == 2)

        let epoch = buffers.epoch
        buffers.reclaim(before: epoch, now: epoch + 1)
        let early = buffers.take(page: 1, index: 4)
        #expect(early != oldest)
        buffers.reclaim(before: epoch + 1, now: epoch + 2)
        let late = buffers.take(page: 1, index: 4)
        #expect(late == oldest)
        counts = (buffers.versionCount, buffers.retiredCount)
        #expect(counts == (2, 0))
    }

    @Test("dirty: a checkpoint takes each page once, and leaves what changed since its state")
    func dirty() {
        let table = PageTable()
        table.reserve(through: 3)
        var buffers = PageBuffers(cacheBytes: 16 * PageLimits.pageBytes)
        var dirty = DirtyPages()
        for (page, index) in [(3, 5), (2, 5), (1, 5), (2, 7)] as [(UInt32, UInt64)] {
            let frame = buffers.take(page: page, index: index)
            frame.header.pointee.hash = index
            buffers.push(frame, table[page])
            dirty.add(page, table[page])
        }
        #expect(dirty.count == 3)
        let taken = dirty.take(through: Self.state(index: 6, pageCount: 2), table)
        #expect(taken.changed.map(\.page) == [1, 2] && taken.changed.map(\.hash) == [5, 5])
        #expect(taken.cut == [3])
        #expect(dirty.count == 1 && table[2].pointee.isDirty && !table[3].pointee.isDirty)
    }

    @Test("residual: pages are tried again once the oldest reader has moved")
    func residual() {
        let table = PageTable()
        table.reserve(through: 3)
        var buffers = PageBuffers(cacheBytes: 16 * PageLimits.pageBytes)
        var pages = ResidualPages()
        #expect(!pages.shouldRetry(oldest: 5))
        // The file holds them too
        for (page, index) in [(1, 4), (2, 7), (3, 5)] as [(UInt32, UInt64)] {
            let frame = buffers.take(page: page, index: index)
            frame.header.pointee.isInFile = true
            buffers.push(frame, table[page])
            for _ in 0..<2 { pages.add(page, table[page]) }
        }
        #expect(pages.count == 3 && pages.shouldRetry(oldest: 5))
        let base = Self.state(index: 9, pageCount: 3)
        pages.release(oldest: 5, base: base, from: &buffers, table)
        #expect(pages.count == 1 && table[2].pointee.isResidual)
        let counts = (buffers.versionCount, buffers.cachedCount)
        #expect(counts == (1, 2))
        #expect(!pages.shouldRetry(oldest: 5) && pages.shouldRetry(oldest: 6))
        pages.forceRetry()
        #expect(pages.shouldRetry(oldest: 5))
    }

    @Test("failures: each is told once, and of a burst the first ones")
    func failures() {
        var failures = StoreFailures()
        for page in 1...20 as ClosedRange<UInt32> {
            for _ in 0..<2 { failures.add(.corruptPage(page: page, reason: "")) }
        }
        let told = failures.take()
        #expect(told.count == PageLimits.failuresMax)
        #expect(told.first == .corruptPage(page: 1, reason: ""))
        #expect(failures.take().isEmpty)
    }

    private static func state(index: UInt64, pageCount: UInt32) -> StoreState {
        var state = StoreState.empty
        state.index = index
        state.pageCount = pageCount
        return state
    }
}
