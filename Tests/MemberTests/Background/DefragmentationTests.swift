// DefragmentationTests.swift: online defragmentation by the leader after compaction.
// Belongs here: when it runs, and its effects. Never here: which rows move (StorageTests/DefragmenterTests.swift).
// Why: if two fifths of the small values in a full store are deleted and compacted away, 98 of 100 pages are still in
// use. Without this, the alarm stays, and no call can change that.

import Raft
import SimulationDisk
import Storage
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct DefragmentationTests {
    private static let quota: Int64 = 2_000_000

    private static func started(quota: Int64? = DefragmentationTests.quota) throws -> ReplicaRig {
        try ReplicaRig.started(segmentBytes: 8 << 20) { $0.executor.quotaBytes = quota }
    }

    private static func key(_ number: Int) -> Bytes { Bytes("k\(100_000 + number)") }

    private static func isTaken(_ outcome: Outcome?) -> Bool {
        if case .response? = outcome { true } else { false }
    }

    /// Puts a hundred keys, or every so many of them; false if they are refused.
    ///
    /// - Parameter size: of the value, by the key's number.
    private static func put(
        _ rig: ReplicaRig, from number: Int, by step: Int = 1, size: (Int) -> Int = { _ in 256 }
    ) -> Bool {
        let puts = stride(from: number, to: number + 100, by: step).map { number in
            let value = Bytes([UInt8](repeating: 0x78, count: size(number)))
            return RequestOp.put(PutRequest(key: key(number), value: value))
        }
        return isTaken(rig.ask(.txn(TxnRequest(success: puts))))
    }

    /// Deletes two of each five keys, and begins to compact all history away.
    private static func thin(_ rig: ReplicaRig, keyCount: Int) {
        let doomed = (0..<keyCount).filter { $0 % 5 == 1 || $0 % 5 == 3 }
        for start in stride(from: 0, to: doomed.count, by: 100) {
            let deletions = doomed[start...].prefix(100).map {
                RequestOp.deleteRange(DeleteRangeRequest(key: key($0)))
            }
            #expect(isTaken(rig.ask(.txn(TxnRequest(success: deletions)))))
        }
        let compaction = CompactionRequest(revision: rig.status.published.revision)
        #expect(isTaken(rig.ask(.compact(compaction))))
    }

    /// Puts keys until they are refused; returns how many there are.
    private static func fill(_ rig: ReplicaRig, from number: Int = 0) -> Int {
        var count = number
        while count < 10_000, put(rig, from: count) { count += 100 }
        return count
    }

    /// Fills a store to its quota and deletes some keys; returns how many keys it had.
    private static func fillAndThin(_ rig: ReplicaRig) -> Int {
        let count = fill(rig)
        #expect(rig.status.published.alarmKinds == 1 << 1)
        thin(rig, keyCount: count)
        return count
    }

    /// Lets 0.6 s pass.
    private static func wait(_ rig: ReplicaRig) {
        for _ in 0..<60 { rig.settle(after: 10) }
    }

    @Test("quota: the alarm clears automatically after small values are deleted")
    func smallValues() throws {
        let rig = try Self.started()
        let count = Self.fillAndThin(rig)
        let hash = try rig.hashKV().hash
        Self.wait(rig)
        #expect(rig.status.published.alarmKinds == 0)
        #expect(rig.status.published.bytesInUse < QuotaThresholds.defragmentation(Self.quota))
        // And nothing else has changed
        #expect(try rig.hashKV().hash == hash)
        #expect(try rig.integrity() == "ok")
        #expect(Self.put(rig, from: count))
    }

    // Without this, nothing is checked again before the next compaction, and writes are refused until then.
    @Test(
        "quota: space of values deleted earlier is defragmented once it is needed"
    )
    func needLater() throws {
        let rig = try Self.started()
        var count = 0
        while rig.status.published.bytesInUse * 10 < Self.quota * 7, Self.put(rig, from: count) {
            count += 100
        }
        Self.thin(rig, keyCount: count)
        Self.wait(rig)
        let before = rig.status.published.bytesInUse
        #expect(before * 2 > Self.quota)
        count = Self.fill(rig, from: count)
        Self.wait(rig)
        #expect(rig.status.published.alarmKinds == 0)
        #expect(Self.put(rig, from: count))
    }

    // Without this, writes are refused until somebody calls defrag where a ninth of all rows is gone with a third of
    // the bytes.
    @Test("quota: under the alarm, removing a small share of the rows triggers defragmentation")
    func oldRevisions() throws {
        // Given an alarm, a first pass that found nothing, and an old long value in each fourth key
        let rig = try Self.started()
        var count = 0
        while count < 10_000,
            Self.put(rig, from: count, size: { $0.isMultiple(of: 4) ? 700 : 256 }),
            Self.put(rig, from: count, by: 4)
        {
            count += 100
        }
        Self.wait(rig)
        #expect(rig.status.published.alarmKinds == 1 << 1)
        // When history is compacted away
        let compaction = CompactionRequest(revision: rig.status.published.revision)
        #expect(Self.isTaken(rig.ask(.compact(compaction))))
        Self.wait(rig)
        // Then there is space
        #expect(rig.status.published.alarmKinds == 0)
        #expect(Self.put(rig, from: count))
    }

    // API servers of Kubernetes compact every five minutes, under the alarm too.
    @Test("quota: under the alarm, a compaction that removes almost nothing does not defragment")
    func fewRows() throws {
        let rig = try Self.started()
        let count = Self.fill(rig)
        Self.wait(rig)
        let executor = try #require(rig.replica.tip?.executor)
        #expect(executor.hasQuotaAlarm)
        var packing = Defragmentation()
        func step(removed: Int) throws -> Defragmentation.Outcome {
            packing.removedCount = removed
            return try packing.step(on: executor, limit: .max, pageLoadsMax: .max)
        }
        #expect(try step(removed: 0) == .finished)
        // Each key has two rows
        #expect(try step(removed: count / 100) == .idle)
        #expect(try step(removed: count / 50) == .finished)
    }

    // Without this, a snapshot on its way over a slow link keeps writes refused until its end: nothing else ends it.
    @Test("quota: under the alarm, defragmentation runs even while the database is being copied")
    func copied() throws {
        // Given a copy that keeps more versions of pages than defragmentation would add to otherwise
        let overlayBytesMax = 16 << 20
        let rig = try ReplicaRig.started(segmentBytes: 8 << 20) {
            $0.executor.quotaBytes = Self.quota
            $0.overlayBytesMax = overlayBytesMax
        }
        let copy = try rig.pages.openSnapshot()
        #expect(Self.isTaken(rig.ask(.put("k", "v"))))
        while try !rig.checkpointStep(pages: 4096) { rig.settle() }
        let count = Self.fillAndThin(rig)
        #expect(copy.isTooOld(overlayBytesMax: overlayBytesMax / 16))
        Self.wait(rig)
        #expect(rig.status.published.alarmKinds == 0)
        #expect(Self.put(rig, from: count))
        #expect(copy.isTooOld(overlayBytesMax: overlayBytesMax / 16))
    }

    @Test("quota: a new leader restarts defragmentation from the beginning")
    func nextLeader() throws {
        // Given a compaction that is done, and an alarm that is not over yet
        let rig = try Self.started()
        _ = Self.fillAndThin(rig)
        let compacted = ReplicaEvent.compacted(revision: rig.status.published.revision)
        for _ in 0..<60 where !rig.output.reports.contains(compacted) { rig.settle(after: 10) }
        #expect(rig.output.reports.contains(compacted))
        #expect(rig.status.published.alarmKinds == 1 << 1)
        // When the member restarts
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.everything)) {
            $0.executor.quotaBytes = Self.quota
        }
        again.start()
        Self.wait(again)
        #expect(again.status.published.alarmKinds == 0)
    }

    @Test("defragment: a request defragments at any quota, once per compaction")
    func defragment() throws {
        // Given a store without a quota, of which two fifths are gone
        let rig = try Self.started(quota: nil)
        for number in stride(from: 0, to: 2000, by: 100) { #expect(Self.put(rig, from: number)) }
        Self.thin(rig, keyCount: 2000)
        Self.wait(rig)
        rig.output.clear()
        let router = RouterRig(beside: rig)
        func call() {
            #expect(router.call(.defragment, []).status == .ok)
            router.settle()
            Self.wait(rig)
        }
        func alarm(_ action: AlarmRequest.Action) {
            let member = ReplicaRig.identity.member.rawValue
            let request = AlarmRequest(action: action, memberID: member, alarm: .corrupt)
            #expect(Self.isTaken(rig.ask(.alarm(request))))
        }
        // When an operator asks for it, then nothing moves while data is corrupt, and all does afterwards
        let before = rig.status.published.bytesInUse
        alarm(.activate)
        call()
        #expect(rig.status.published.bytesInUse == before)
        alarm(.deactivate)
        Self.wait(rig)
        #expect(rig.status.published.bytesInUse * 4 < before * 3)
        // And a second call finds nothing to do
        let applied = rig.status.published.applied
        call()
        #expect(rig.status.published.applied == applied)
    }
}
