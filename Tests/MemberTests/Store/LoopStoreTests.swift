// LoopStoreTests.swift: the readers that an event loop keeps.
// Belongs here: how many there are. Never here: what they read.

import Testing

@testable import Member
@testable import MemberTestSupport

@Suite struct LoopStoreTests {
    // If those that long reads needed once are kept permanently, large machines run out of reader slots.
    @Test("only a few readers are kept after many long reads")
    func idleReaders() throws {
        let store = LoopStore(pages: try ReplicaRig.started().pages) { _ in }
        var readers: [LoopReader] = []
        while let reader = try store.checkOut() { readers.append(reader) }
        #expect(readers.count == 8)
        readers.forEach(store.checkIn)
        #expect(store.idle.count == 2)
        #expect(try store.state().revision == 1)
        #expect(store.idle.count == 2)
    }
}
