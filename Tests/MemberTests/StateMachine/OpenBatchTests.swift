// OpenBatchTests.swift: what the open batch notes, and how its work is counted.
// Belongs here: the rules alone. Never here: requests (ExecutorTests.swift), heartbeats of a whole leader
// (LongReadingTests.swift).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct OpenBatchTests {
    private static func batch(recordsEvents: Bool = true) -> OpenBatch {
        OpenBatch(
            now: Tick(milliseconds: 5), term: 3, logIndex: 9, bytesInUse: 0, isDiskFull: false,
            recordsEvents: recordsEvents)
    }

    private static let event = ChangeEvent(
        key: "k", value: "v", record: .missing, previous: PackedRevision(rawValue: 0))

    private static func lease(_ id: Int64, until deadline: UInt64) -> Lease {
        Lease(
            id: id, timeToLive: 10, deadline: Tick(milliseconds: deadline), persistedTimeToLive: 10)
    }

    @Test("open batch: changes are taken once, and not recorded without a subscriber")
    func events() {
        var batch = Self.batch()
        batch.add(Self.event)
        batch.add(Self.event)
        #expect(batch.takeEvents()?.count == 2)
        #expect(batch.takeEvents()?.isEmpty == true)
        var silent = Self.batch(recordsEvents: false)
        var made = 0
        func make() -> ChangeEvent {
            made += 1
            return Self.event
        }
        silent.add(make())
        let events = silent.takeEvents()
        #expect(events == nil && made == 0)
    }

    @Test("open batch: a transaction counts as one only with several operations")
    func operations() {
        var batch = Self.batch()
        for count in 1...2 {
            let before = batch.operationCount
            for _ in 0..<count { batch.countPut(bytes: 7) }
            batch.countTxn(since: before)
        }
        batch.countDeletions()
        batch.countRange()
        let done = batch.takeOperations()
        #expect(done == KeyOperations(puts: 3, putBytes: 21, deletes: 1, ranges: 1, txns: 1))
        #expect(batch.takeOperations() == KeyOperations())
    }

    @Test("open batch: ended leases are returned newest first, also if an ID ended twice")
    func endedLeases() {
        var batch = Self.batch()
        batch.ended(Self.lease(7, until: 100))
        batch.ended(Self.lease(8, until: 200))
        batch.ended(Self.lease(7, until: 300))
        let ended = batch.takeEndedLeases()
        #expect(ended.map(\.deadline.milliseconds) == [300, 200, 100])
        #expect(batch.takeEndedLeases().isEmpty)
    }

    // MARK: work

    private static func reading(_ changes: Int, pages: Int = 0) -> BatchWork.ReadCounters {
        BatchWork.ReadCounters(steps: changes * ReplicaLimits.readStepsPerChange, pageLoads: pages)
    }

    @Test("work of a batch: changes, reading and responses count together, from its beginning on")
    func total() {
        var work = BatchWork(pageLoads: 0)
        work.add(changes: 50)
        work.begin(at: Self.reading(1000, pages: 7))
        #expect(work.total(at: Self.reading(1000, pages: 7)) == 0)
        work.add(changes: 3)
        work.add(responseBytes: 2 * ReplicaLimits.responseBytesPerChange)
        #expect(work.changeCount == 3)
        let pages = ReplicaLimits.changesPerPageLoad
        #expect(work.total(at: Self.reading(1004, pages: 8)) == 3 + 2 + 4 + pages)
    }

    @Test(
        "work of a batch: a heartbeat is sent after each fixed amount of work"
    )
    func sendsHeartbeats() {
        let share = ReplicaLimits.changesPerHeartbeat
        var work = BatchWork(pageLoads: 0)
        work.begin(at: Self.reading(0))
        var signs: [Int] = []
        for count in 1...4 * share {
            work.add(changes: 1)
            if work.takeHeartbeatDue(at: Self.reading(0)) { signs.append(count) }
        }
        #expect(signs == [share, 2 * share, 3 * share, 4 * share])
    }
}
