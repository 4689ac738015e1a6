// ReplicaBackgroundTests.swift: what a leader does on its own: compaction, alarms.
// Belongs here: time passing over a whole member. Never here: leases (ReplicaLeaseTests), Compactor alone.
// Source: Rules.md C1-C6, M2-M4.

import Raft
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ReplicaBackgroundTests {
    // MARK: compaction

    @Test("compaction: it takes effect at once, and rows are removed in paced steps")
    func pacedCompaction() throws {
        // Given a history
        let rig = try ReplicaRig.started {
            $0.compactionBatchLimit = 4
            $0.compactionSleepMilliseconds = 10
        }
        for number in 0..<20 { _ = rig.ask(.put("k", "\(number)")) }
        // When it is compacted, and once more while rows are left
        let tickets = [15, 20].map { rig.send(.compact(CompactionRequest(revision: $0))) }
        rig.settle()
        // Then it counts at once, but only some rows are gone
        #expect(tickets.allSatisfy { isTaken(rig.output.outcome(of: $0)) })
        #expect(try rig.content().compacted == 20)
        let rows = try Self.rows(rig)
        #expect(rows > 4)
        #expect(try !Self.hasRemovedRows(rig, through: 15))
        // And with time all go
        rig.settle(after: 9)
        #expect(try Self.rows(rig) == rows)
        for _ in 0..<8 {
            rig.settle(after: 10)
        }
        #expect(try Self.rows(rig) == 2)
        #expect(try Self.hasRemovedRows(rig, through: 20))
        #expect(rig.output.reports.last == .compacted(revision: 20))
        let compacted = rig.ask(.compact(CompactionRequest(revision: 20)))
        #expect(compacted == .failure(EtcdError.compacted.status))
        let future = rig.ask(.compact(CompactionRequest(revision: 22)))
        #expect(future == .failure(EtcdError.futureRevision.status))
    }

    // Without this, steps that take as long as the pause come one after the other, and each write waits for one.
    @Test("compaction: the pause between two steps begins at the end of the turn")
    func pauseAfterLongStep() throws {
        let rig = try ReplicaRig.started {
            $0.compactionBatchLimit = 4
            $0.compactionSleepMilliseconds = 10
        }
        for number in 0..<20 { _ = rig.ask(.put("k", "\(number)")) }
        rig.turnMilliseconds = 20
        _ = rig.ask(.compact(CompactionRequest(revision: 20)))
        let rows = try Self.rows(rig)
        rig.settle(after: 29)
        #expect(try Self.rows(rig) == rows)
        rig.settle(after: 1)
        #expect(try Self.rows(rig) < rows)
    }

    /// A member with 300 keys in two revisions, all 600 changes on a page each, and none of them in memory.
    private func cold() throws -> ReplicaRig {
        let rig = try ReplicaRig.started(segmentBytes: 8 << 20)
        let value = Bytes(String(repeating: "x", count: 3_000))
        for _ in 0..<2 {
            let puts = (0..<300).map {
                RequestOp.put(PutRequest(key: Bytes("k\($0)"), value: value))
            }
            _ = rig.ask(.txn(TxnRequest(success: puts)))
        }
        while try !rig.checkpointStep(pages: 4096) { rig.settle() }
        let cold = try ReplicaRig(disk: rig.disk.afterCrash(.everything))
        cold.start()
        cold.settle()
        return cold
    }

    // Otherwise large stores, whose pages are not at hand, would be compacted more slowly than they grow.
    @Test("compaction: the pause is short after a step that ended early because of disk reads")
    func pauseAfterReading() throws {
        let cold = try cold()
        _ = cold.ask(.compact(CompactionRequest(revision: 3)))
        // Then the pause is a tenth of the usual one
        #expect(cold.replica.settings.compactionSleepMilliseconds == 10)
        #expect(cold.replica.background.nextWake == Tick(milliseconds: cold.now + 1))
        for _ in 0..<30 { cold.settle(after: 1) }
        #expect(try Self.rows(cold) == 300)
    }

    // Without this, it removes less than many writers add, for batches may read ten times as much.
    @Test("compaction: with the file in the OS page cache, a step may read as much as a batch")
    func quickReading() throws {
        let rig = try cold()
        // Given a first step whose pages loaded instantly
        _ = rig.ask(.compact(CompactionRequest(revision: 3)))
        _ = rig.replica.endTurn(now: Tick(milliseconds: rig.now))
        #expect(try Self.rows(rig) == 600)
        // Then the next one gets beyond the older half of the changes, which replaced nothing
        rig.settle(after: 1)
        #expect(try Self.rows(rig) < 600)
    }

    @Test("compaction: a step is no longer than the leader may be busy, whatever is configured")
    func longestStep() throws {
        let rig = try ReplicaRig.started { $0.compactionBatchLimit = 1_000_000 }
        let most = ReplicaLimits.changesPerBatchMax
        let puts = (0..<most).map { RequestOp.put(PutRequest(key: Bytes("k\($0)"), value: "v")) }
        for _ in 0..<3 { _ = rig.ask(.txn(TxnRequest(success: puts))) }
        _ = rig.ask(.compact(CompactionRequest(revision: 4)))
        var rows: [Int] = [3 * most, Int(try Self.rows(rig))]
        for _ in 0..<20 {
            rig.settle(after: 10)
            rows.append(Int(try Self.rows(rig)))
        }
        #expect(zip(rows, rows.dropFirst()).allSatisfy { $0 - $1 <= most })
        // A new leader begins in small steps.
        #expect(rows[3] > 3 * most - 1000 && rows.last == most)
    }

    // Without this, it is tried again with the same length forever, and what is due with it is aborted too.
    @Test("compaction: an aborted step is retried soon, at half its length")
    func halvedStep() {
        var settings = ReplicaSettings(
            identity: ReplicaRig.identity,
            member: MemberRow(id: 1, name: "m", peerURLs: [], clientURLs: [], role: .voter))
        settings.compactionBatchLimit = 300
        var background = BackgroundWork(settings: settings)
        background.beginLeading(isCompacting: true, now: Tick(milliseconds: 5))
        var due = DueWork(takenFrom: background)
        due.compacts = true
        for expected in [150, 100, 100] {
            background.failed(due, now: Tick(milliseconds: 5))
            #expect(background.stepLimit == expected)
            due = DueWork(takenFrom: background)
            due.compacts = true
        }
        let pause = ReplicaLimits.failedWorkPauseMilliseconds
        #expect(background.nextWake == Tick(milliseconds: 5 + pause))
    }

    private static func rows(_ rig: ReplicaRig) throws(StorageError) -> Int64 {
        try rig.read { (reader, _) throws(StorageError) in
            try reader.connection.integer("SELECT count(*) FROM log") ?? -1
        }
    }

    private static func hasRemovedRows(
        _ rig: ReplicaRig, through revision: Int64
    ) throws(StorageError) -> Bool {
        try rig.read { (reader, _) throws(StorageError) in
            try MetaTable(connection: reader.connection).hasRemovedRows(through: revision)
        }
    }

    @Test("compaction: a request does not wait for the rows of a later compaction")
    func overtaken() throws {
        let rig = try ReplicaRig.started { $0.compactionBatchLimit = 1 }
        for number in 0..<800 { _ = rig.ask(.put("k", "\(number)")) }
        _ = rig.ask(.compact(CompactionRequest(revision: 5)))
        _ = rig.ask(.compact(CompactionRequest(revision: 800)))
        // The wait is at most two windows of 256 changes.
        for _ in 0..<1000 where try !Self.hasRemovedRows(rig, through: 5) { rig.settle(after: 10) }
        #expect(try Self.hasRemovedRows(rig, through: 5))
        #expect(try !Self.hasRemovedRows(rig, through: 520))
    }

    @Test("compaction: one that a crash interrupted continues after the restart")
    func compactionGoesOn() throws {
        let rig = try ReplicaRig.started { $0.compactionBatchLimit = 4 }
        for number in 0..<30 { _ = rig.ask(.put("k", "\(number)")) }
        _ = rig.ask(.compact(CompactionRequest(revision: 31)))
        #expect(try Self.rows(rig) > 1)
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.nothing), now: 0) {
            $0.compactionBatchLimit = 4
        }
        again.start()
        for _ in 0..<20 { again.settle(after: 10) }
        #expect(try Self.rows(again) == 1)
        #expect(again.output.reports.last == .compacted(revision: 31))
    }

    @Test("compaction: the automatic one goes through the log and keeps what it should")
    func automatic() throws {
        let rig = try ReplicaRig.started { $0.autoCompaction = .revisions(5) }
        for number in 0..<20 { _ = rig.ask(.put("k", "\(number)")) }
        rig.settle(after: 299_000)
        #expect(try rig.content().compacted == -1)
        rig.settle(after: 1_000)
        #expect(try rig.content().compacted == 16)
    }

    // Without this, the compacted revision goes back, and reads find rows that are about to go.
    @Test("compaction: the automatic one does not undo a client's that came in the same batch")
    func automaticBehind() throws {
        let rig = try ReplicaRig.started { $0.autoCompaction = .revisions(5) }
        for number in 0..<20 { _ = rig.ask(.put("k", "\(number)")) }
        let outcome = rig.ask(.compact(CompactionRequest(revision: 20)), after: 300_000)
        #expect(isTaken(outcome))
        #expect(try rig.content().compacted == 20)
    }

    // MARK: alarms

    /// A store in which puts were refused because of the quota.
    private func full() throws -> ReplicaRig {
        let rig = try ReplicaRig.started { $0.executor.quotaBytes = 400_000 }
        var count = 0
        while rig.ask(.put("k\(count)", String(repeating: "x", count: 5_000))) != Self.noSpace,
            count < 200
        {
            count += 1
        }
        #expect((5..<200).contains(count))
        #expect(rig.status.published.alarmKinds == 1 << 1)
        return rig
    }

    private static let noSpace = Outcome.failure(EtcdError.noSpace.status)

    private func isTaken(_ outcome: Outcome?) -> Bool {
        if case .response? = outcome { true } else { false }
    }

    /// Deletes all keys and compacts their history away.
    private func freeSpace(in rig: ReplicaRig) throws {
        #expect(isTaken(rig.ask(.delete("k", end: "\0"))))
        let revision = try rig.content().revision
        #expect(
            isTaken(
                rig.ask(
                    .compact(CompactionRequest(revision: revision, physical: true)), after: 2_000)))
    }

    @Test("quota: a write that does not fit raises the alarm, which clears once space is free")
    func quota() throws {
        // Given a store with space for a few pages, all of them used
        let rig = try full()
        #expect(rig.output.reports.contains(.quotaReached(true)))
        // Then even what would fit is refused, and deleting alone frees no space: history counts
        #expect(rig.ask(.put("k", "")) == Self.noSpace)
        #expect(isTaken(rig.ask(.delete("k0"))))
        #expect(rig.ask(.put("k", "")) == Self.noSpace)
        // When what was deleted is compacted away
        try freeSpace(in: rig)
        // Then the alarm is gone, for everybody
        #expect(rig.status.published.alarmKinds == 0)
        let reported = rig.output.reports.last {
            if case .quotaReached = $0 { true } else { false }
        }
        #expect(reported == .quotaReached(false))
        #expect(isTaken(rig.ask(.put("k", ""))))
    }

    // API servers of Kubernetes compact only after such a transaction: without this, the alarm never clears.
    @Test("quota: under the alarm only the transaction that elects a compactor may put")
    func compactionClaim() throws {
        let rig = try full()
        func txn(_ key: Bytes, _ value: Bytes, and others: RequestOp...) -> Outcome? {
            let put = RequestOp.put(PutRequest(key: key, value: value))
            let failure = [RequestOp.range(RangeRequest(key: key))]
            return rig.ask(.txn(TxnRequest(success: [put] + others, failure: failure)))
        }
        let key: Bytes = "compact_rev_key"
        #expect(isTaken(txn(key, "12")))
        #expect(rig.status.published.alarmKinds == 1 << 1)
        #expect(txn("other", "12") == Self.noSpace)
        #expect(txn(key, Bytes([UInt8](repeating: 0x31, count: 33))) == Self.noSpace)
        #expect(txn(key, "12", and: .put(PutRequest(key: "other"))) == Self.noSpace)
        #expect(txn(key, "12", and: .deleteRange(DeleteRangeRequest(key: "k0"))) == Self.noSpace)
        #expect(rig.ask(.put("compact_rev_key", "12")) == Self.noSpace)
        let corrupt = AlarmRequest(
            action: .activate, memberID: ReplicaRig.identity.member.rawValue, alarm: .corrupt)
        #expect(isTaken(rig.ask(.alarm(corrupt))))
        #expect(txn(key, "13") == .failure(EtcdError.corrupt.status))
    }

    @Test("quota: the alarm outlives a restart, and ends where the quota is raised")
    func quotaRaised() throws {
        let rig = try full()
        // Given the same quota after a crash
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.nothing)) {
            $0.executor.quotaBytes = 400_000
        }
        again.start()
        again.settle()
        #expect(again.ask(.put("k", "")) == Self.noSpace)
        // When it is started with more
        let more = try ReplicaRig(disk: again.disk.afterCrash(.nothing)) {
            $0.executor.quotaBytes = 4_000_000
        }
        more.start()
        more.settle()
        #expect(isTaken(more.ask(.put("k", ""))))
        #expect(more.status.published.alarmKinds == 0)
    }

    @Test("quota: an alarm that an operator also raised must be cleared manually")
    func quotaAndOperator() throws {
        let rig = try full()
        let member = ReplicaRig.identity.member.rawValue
        let raise = AlarmRequest(action: .activate, memberID: member, alarm: .noSpace)
        #expect(isTaken(rig.ask(.alarm(raise))))
        try freeSpace(in: rig)
        #expect(rig.ask(.put("k", "")) == Self.noSpace)
        let clear = AlarmRequest(action: .deactivate, memberID: member, alarm: .noSpace)
        #expect(isTaken(rig.ask(.alarm(clear))))
        #expect(isTaken(rig.ask(.put("k", ""))))
        #expect(rig.status.published.alarmKinds == 0)
    }

    // Without this, puts continue failing, and no alarm says why.
    @Test("disk full: an alarm that an operator cleared too early is raised again by the next put")
    func diskAndOperator() throws {
        let rig = try ReplicaRig.started()
        rig.disk.setCapacity(rig.disk.usedBytes + DiskSpaceMonitor.reserveBytes - 1)
        rig.settle(after: DiskSpaceMonitor.checkMilliseconds)
        #expect(rig.status.published.alarmKinds == 1 << 1)
        let member = ReplicaRig.identity.member.rawValue
        let clear = AlarmRequest(action: .deactivate, memberID: member, alarm: .noSpace)
        #expect(isTaken(rig.ask(.alarm(clear))))
        #expect(rig.status.published.alarmKinds == 0)
        #expect(rig.ask(.put("k", "")) == Self.noSpace)
        #expect(rig.status.published.alarmKinds == 1 << 1)
        // And it still clears when its cause is gone
        rig.disk.setCapacity(.max)
        rig.settle(after: DiskSpaceMonitor.checkMilliseconds)
        #expect(rig.status.published.alarmKinds == 0)
        #expect(isTaken(rig.ask(.put("k", ""))))
    }

    @Test("quota: an alarm with two causes clears once both are gone")
    func quotaAndDisk() throws {
        let rig = try full()
        rig.disk.setCapacity(rig.disk.usedBytes + DiskSpaceMonitor.reserveBytes - 1)
        rig.settle(after: DiskSpaceMonitor.checkMilliseconds)
        rig.disk.setCapacity(.max)
        rig.settle(after: DiskSpaceMonitor.checkMilliseconds)
        // The disk has space again, and the quota is as full as it was.
        #expect(rig.status.published.alarmKinds == 1 << 1)
        #expect(rig.ask(.put("k", "")) == Self.noSpace)
        try freeSpace(in: rig)
        #expect(rig.status.published.alarmKinds == 0)
    }

    // Alert rules hold the whole file against the quota: without this, they report low space where a fifth is free.
    @Test("quota: a file near the quota releases free pages that it would otherwise keep")
    func fileNearQuota() throws {
        // Given a file above nine tenths of the quota, of which less than a quarter is free
        let quota: Int64 = 32 << 20
        let rig = try ReplicaRig.started { $0.executor.quotaBytes = quota }
        let value = String(repeating: "x", count: 1_000_000)
        for number in 10...40 { #expect(isTaken(rig.ask(.put("k\(number)", value)))) }
        #expect(rig.status.published.totalBytes > QuotaThresholds.low(quota))
        #expect(isTaken(rig.ask(.delete("k10", end: "k17"))))
        let compaction = CompactionRequest(revision: rig.status.published.revision)
        #expect(isTaken(rig.ask(.compact(compaction))))
        // Then it shrinks to that mark, and no further
        for _ in 0..<8 { rig.settle(after: 10) }
        #expect(rig.status.published.totalBytes <= QuotaThresholds.low(quota))
        let free =
            (rig.status.published.totalBytes - rig.status.published.bytesInUse)
            / Int64(PageLimits.pageBytes)
        #expect(free > ReplicaLimits.freePagesKept)
    }

    // Without this, a quarter of the file is kept for reuse, and the alarm stays until there is space elsewhere.
    @Test("disk full: deleting and compacting shrinks the file and clears the alarm")
    func diskFullAndCompacted() throws {
        // Given a disk with less space than the next checkpoint might need
        let rig = try ReplicaRig.started(segmentBytes: 8 << 20)
        let value = String(repeating: "x", count: 1_000_000)
        for number in 10..<55 { #expect(isTaken(rig.ask(.put("k\(number)", value)))) }
        while try !rig.checkpointStep(pages: 4096) { rig.settle() }
        rig.disk.setCapacity(rig.disk.usedBytes + DiskSpaceMonitor.reserveBytes - 1)
        rig.settle(after: DiskSpaceMonitor.checkMilliseconds)
        #expect(rig.ask(.put("k", "")) == Self.noSpace)
        // When a fifth of the file is deleted and compacted away
        #expect(isTaken(rig.ask(.delete("k10", end: "k19"))))
        let compaction = CompactionRequest(revision: rig.status.published.revision)
        #expect(isTaken(rig.ask(.compact(compaction))))
        for _ in 0..<8 { rig.settle(after: 10) }
        while try !rig.checkpointStep(pages: 4096) { rig.settle() }
        rig.settle(after: DiskSpaceMonitor.checkMilliseconds)
        // Then there is space again
        #expect(rig.status.published.alarmKinds == 0)
        #expect(isTaken(rig.ask(.put("k", ""))))
    }

    @Test("disk full: no pages are moved while deletions need all the space that the log has")
    func scarceLog() throws {
        let rig = try ReplicaRig.started()
        let executor = try #require(rig.replica.tip?.executor)
        let now = Tick(milliseconds: rig.now)
        var background = BackgroundWork(settings: rig.replica.settings)
        background.beginLeading(isCompacting: false, now: now)
        let early = background.takeDue(
            now: now, executor: executor, bytesInUse: 0, isLogSpaceLow: true)
        #expect(!early.reclaimsSpace && !early.defragments)
        let wake = try #require(background.nextWake)
        #expect(wake > now)
        let late = background.takeDue(
            now: wake, executor: executor, bytesInUse: 0, isLogSpaceLow: false)
        #expect(late.reclaimsSpace && late.defragments)
    }

    // Without this, clients are refused, and the leader continues deleting in the background.
    @Test("M4: under CORRUPT a leader neither compacts nor expires leases, and keep-alives fail")
    func corruptData() throws {
        // Given a lease, and a compaction that is under way
        let rig = try ReplicaRig.started {
            $0.autoCompaction = .revisions(5)
            $0.compactionBatchLimit = 4
        }
        #expect(isTaken(rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 2, id: 5)))))
        for number in 0..<20 { _ = rig.ask(.put("k", "\(number)", lease: 5)) }
        #expect(isTaken(rig.ask(.compact(CompactionRequest(revision: 10)))))
        func alarm(_ action: AlarmRequest.Action) {
            let member = ReplicaRig.identity.member.rawValue
            let request = AlarmRequest(action: action, memberID: member, alarm: .corrupt)
            #expect(isTaken(rig.ask(.alarm(request))))
        }
        // When CORRUPT is raised, and all of it is due
        alarm(.activate)
        let rows = try Self.rows(rig)
        #expect(rows > 12)
        rig.settle(after: 300_000)
        // Then nothing is deleted, the member is idle, and keep-alives fail with the cause
        #expect(try Self.rows(rig) == rows)
        #expect(try rig.content().compacted == 10)
        #expect(try rig.content().leases == [5: 2])
        #expect(try #require(rig.replica.nextWake) > Tick(milliseconds: rig.now))
        let renewal = rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        #expect(renewal == .failure(EtcdError.corrupt.status))
        // And all of it continues after the alarm
        alarm(.deactivate)
        for _ in 0..<8 { rig.settle(after: 100) }
        #expect(try rig.content().compacted == 16)
        #expect(try rig.content().leases.isEmpty)
        #expect(try Self.rows(rig) < rows)
    }

    @Test("quota: hysteresis keeps the alarm from flapping")
    func quotaMarks() {
        #expect(QuotaThresholds.low(1000) == 900)
        // And operators are warned once each time the size approaches the quota
        var watch = QuotaMonitor()
        let reported = [800, 801, 802, 701, 801, 700, 801].map {
            watch.crossesWarningThreshold(1000, bytesInUse: $0)
        }
        #expect(reported == [false, true, false, false, false, false, true])
    }
}
