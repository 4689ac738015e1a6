// DqliteSegmentNameTests.swift: which file names count as segments of dqlite's log.
// Belongs here: names alone. Never here: the contents of segments.

import Testing

@testable import Offline

@Suite struct DqliteSegmentNameTests {
    @Test("dqlite: a name whose range of entries is empty is no segment")
    func emptyRange() {
        let names = ["0000000000000000-0000000000000000", "0000000000000002-0000000000000001"]
        #expect(DqliteLog(names, in: "dir").isEmpty)
        #expect(!DqliteLog(["0000000000000001-0000000000000001"], in: "dir").isEmpty)
    }
}
