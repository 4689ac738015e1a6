// CoreTicksTests.swift: when the ticks of the consensus core are due.
// Belongs here: the rules alone. Never here: elections (ClusterTests.swift).

import Testing

@testable import Etcd
@testable import Member

@Suite struct CoreTicksTests {
    private static func at(_ time: UInt64) -> Tick { Tick(milliseconds: time) }

    private static func ticks() -> RaftTicker {
        var ticks = RaftTicker(milliseconds: 25, lateMilliseconds: 50)
        ticks.start(now: at(100))
        return ticks
    }

    private static func taken(_ ticks: inout RaftTicker, now: UInt64) -> Int {
        var count = 0
        while ticks.take(now: at(now)) { count += 1 }
        return count
    }

    @Test("ticks: each is due once, at equal intervals")
    func take() {
        var ticks = Self.ticks()
        #expect(!ticks.isDue(now: Self.at(99)) && ticks.isDue(now: Self.at(100)))
        #expect(ticks.due(after: 1) == Self.at(100) && ticks.due(after: 3) == Self.at(150))
        let counts = [100, 124, 150, 151].map { Self.taken(&ticks, now: $0) }
        #expect(counts == [1, 0, 2, 0])
    }

    @Test("ticks: ticks without an effect are skipped, but not the one that has an effect")
    func skip() {
        var ticks = Self.ticks()
        // 100, 125 and 150 are due, and the third has an effect
        let first = ticks.skip(before: 3, now: Self.at(160))
        #expect(first == 2 && ticks.isDue(now: Self.at(160)))
        let second = ticks.skip(before: 1, now: Self.at(160))
        #expect(second == 0 && Self.taken(&ticks, now: 160) == 1)
    }

    @Test("ticks: after a pause there is one, not hundreds")
    func excuse() {
        var ticks = Self.ticks()
        ticks.dropMissedTicks(now: Self.at(150))
        #expect(Self.taken(&ticks, now: 150) == 3)
        ticks.dropMissedTicks(now: Self.at(10_000))
        #expect(Self.taken(&ticks, now: 10_000) == 1)
    }
}
