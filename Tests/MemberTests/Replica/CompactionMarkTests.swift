// CompactionMarkTests.swift: the compacted revision only rises, and each compaction is noticed once.
// Belongs here: the rule alone. Never here: compacting (ReplicaBackgroundTests.swift).
// Source: Rules.md C1, C2.

import Testing

@testable import Member

@Suite struct CompactionMarkTests {
    @Test("compaction: one that began is noticed once, and the mark stays")
    func begin() {
        var mark = CompactionMark(nil)
        #expect(mark.revision == -1 && !mark.isNew)
        mark.begin(at: 5)
        mark.begin(at: 6)
        let isNew = [mark.takeNew(), mark.takeNew()]
        #expect(isNew == [true, false] && mark.revision == 6)
        #expect(CompactionMark(6).revision == 6)
    }

    @Test("compaction: the mark never goes back")
    func back() async {
        await #expect(processExitsWith: .failure) {
            var mark = CompactionMark(5)
            mark.begin(at: 5)
        }
    }
}
