// PageInvariantsTests.swift: what the page store finds when it checks itself.
// Belongs here: a store that is brought out of order. Never here: how it keeps its order (PagePartsTests.swift).

import Testing

@testable import Storage

@Suite struct PageInvariantsTests {
    @Test("table: a page's slot takes 40 bytes")
    func slotSize() {
        #expect(MemoryLayout<PageSlot>.stride == 40)
    }

    @Test(
        "check: a page that no checkpoint would write is found, and lists that are not what slots say"
    )
    func pages() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)", "INSERT INTO t VALUES(1)")
        let store = rig.store
        func fault() -> String? { store.withLock { store.pageViolation($0) } }
        #expect(fault() == nil)

        // A checkpoint that fails has come as far as this page.
        _ = try store.replaceImage(2, target: 1)
        store.endCheckpoint(unfinished: [2], cut: [])
        #expect(fault() == nil)
        store.table[2].pointee.isDirty = false
        #expect(fault() == "page 2: no checkpoint will write version 1")
        store.table[2].pointee.isDirty = true
        store.table[1].pointee.isResidual = true
        #expect(fault() == "1 residual pages, counted 0")
        store.table[1].pointee.isResidual = false
        store.withLock { $0.buffers.push($0.buffers.take(page: 1, index: 1), store.table[1]) }
        #expect(fault() == "page 1: version 1 stands after 1")
    }

    @Test("check: versions that the committed state may need have to stay")
    func order() throws {
        let rig = try PageRig()
        try rig.commit("CREATE TABLE t(a)")
        try rig.seal("INSERT INTO t VALUES(1)")
        let store = rig.store
        func fault() -> String? { store.withLock { store.orderViolation($0) } }
        #expect(fault() == nil)

        store.withLock { $0.collect(&store.batches, oldest: 2, store.table) }
        #expect(fault() == "versions before 2 are gone, committed 1")
    }
}
