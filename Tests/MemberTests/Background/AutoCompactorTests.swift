// AutoCompactorTests.swift: when the leader compacts on its own, and to which revision.
// Belongs here: AutoCompactor alone. Never here: compacting (ReplicaBackgroundTests).
// Source: Rules.md C6.

import Testing

@testable import Etcd
@testable import Member

@Suite struct AutoCompactorTests {
    private static let minute: UInt64 = 60_000
    private static let hour: UInt64 = 3_600_000

    private static func started(_ mode: AutoCompaction) -> AutoCompactor {
        var compactor = AutoCompactor(mode)
        compactor.start(now: Tick(milliseconds: 0))
        return compactor
    }

    /// Every compaction while time continues in steps and each step writes one revision.
    private static func run(
        _ mode: AutoCompaction, hours: UInt64, step: UInt64 = minute
    ) -> [(time: UInt64, revision: Int64)] {
        var compactor = started(mode)
        var compacted: Int64 = -1
        var done: [(UInt64, Int64)] = []
        var now: UInt64 = 0
        while now < hours * hour {
            now += step
            compactor.sample(now: Tick(milliseconds: now), revision: Int64(now / step) + 1)
            let target = compactor.takeDue(now: Tick(milliseconds: now), compacted: compacted)
            guard let target else { continue }
            compacted = target
            done.append((now, target))
        }
        return done
    }

    @Test("off: nothing is ever due")
    func off() {
        var compactor = Self.started(.off)
        #expect(compactor.nextSample == nil)
        compactor.sample(now: Tick(milliseconds: .max), revision: 9)
        #expect(compactor.takeDue(now: Tick(milliseconds: .max), compacted: -1) == nil)
    }

    @Test("revisions: every five minutes all but the retained revisions are compacted")
    func revisions() {
        let done = Self.run(.revisions(7), hours: 1)
        let minutes: [Int64] = [10, 15, 20, 25, 30, 35, 40, 45, 50, 55, 60]
        #expect(done.map { Int64($0.time / Self.minute) } == minutes)
        let revisions = minutes.map { $0 + 1 - 7 }
        #expect(done.map(\.revision) == revisions)
    }

    @Test("revisions: nothing is compacted twice, and not while there are no more than are kept")
    func nothingNew() {
        var compactor = Self.started(.revisions(10))
        func due(_ minutes: UInt64, _ revision: Int64, _ compacted: Int64) -> Int64? {
            let now = Tick(milliseconds: minutes * Self.minute)
            compactor.sample(now: now, revision: revision)
            return compactor.takeDue(now: now, compacted: compacted)
        }
        #expect(due(4, 100, -1) == nil)
        #expect(due(5, 10, -1) == nil)
        #expect(due(10, 30, -1) == 20)
        #expect(due(15, 30, 20) == nil)
        #expect(due(20, 31, 20) == 21)
    }

    @Test(
        "periodic: history is kept for the retention period, and not much longer",
        arguments: [(10, 10), (60, 60), (600, 60)] as [(Int64, UInt64)])
    func periodic(retentionMinutes: Int64, everyMinutes: UInt64) throws {
        // Given a revision a minute
        let done = Self.run(.periodic(.seconds(retentionMinutes * 60)), hours: 20)
        // Then only history older than the retention period is ever compacted
        for item in done {
            let age = Int64(item.time / Self.minute) + 1 - item.revision
            #expect(age >= retentionMinutes, "\(item)")
            #expect(age <= retentionMinutes + Int64(everyMinutes) / 10 + 1, "\(item)")
        }
        // And compactions run at etcd's interval
        let first = try #require(done.first)
        #expect(first.time >= UInt64(retentionMinutes) * Self.minute)
        let gaps = zip(done, done.dropFirst()).map { ($1.time - $0.time) / Self.minute }
        #expect(gaps.count > 8)
        #expect(gaps.allSatisfy { $0 == everyMinutes }, "\(gaps)")
    }

    /// Samples each minute; the revision is the minute.
    private static func look(_ compactor: inout AutoCompactor, _ minutes: ClosedRange<UInt64>) {
        for minute in minutes {
            compactor.sample(now: Tick(milliseconds: minute * Self.minute), revision: Int64(minute))
        }
    }

    @Test("C6: periodic: a new leader uses the revisions that it sampled as a follower")
    func newLeader() {
        // Given a member that followed for longer than the retention
        var compactor = Self.started(.periodic(.seconds(600)))
        Self.look(&compactor, 1...15)
        // Then it continues at once when it leads, and from there in its own pace
        let now = Tick(milliseconds: 15 * Self.minute)
        #expect(compactor.takeDue(now: now, compacted: 2) == 5)
        Self.look(&compactor, 16...24)
        #expect(compactor.takeDue(now: Tick(milliseconds: 24 * Self.minute), compacted: 5) == nil)
        Self.look(&compactor, 25...25)
        #expect(compactor.takeDue(now: Tick(milliseconds: 25 * Self.minute), compacted: 5) == 15)
    }

    @Test("C6: periodic: a delayed compaction does not delay the next one")
    func busy() {
        var compactor = Self.started(.periodic(.seconds(3600)))
        var done: [UInt64] = []
        for look in 1...31 as ClosedRange<UInt64> {
            let now = Tick(milliseconds: look * 6 * Self.minute)
            compactor.sample(now: now, revision: Int64(look))
            // The first compaction runs a few milliseconds late.
            let taken = now.advanced(milliseconds: done.isEmpty ? 5 : 0)
            if compactor.takeDue(now: taken, compacted: -1) != nil { done.append(look) }
        }
        #expect(done == [11, 21, 31])
    }
}
