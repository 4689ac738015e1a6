// HashOperationTests.swift: HashKV against a checksum over records that the test makes itself.
// Belongs here: HashOperation alone. Never here: the call (RequestRouter).
// Source: Rules.md M6, which has the form of records, too.

import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct HashOperationTests {
    /// CRC-32C bit by bit.
    private static func checksum(_ bytes: [UInt8]) -> UInt64 {
        var crc: UInt32 = .max
        for byte in bytes {
            crc ^= UInt32(byte)
            for _ in 0..<8 { crc = crc & 1 == 1 ? crc >> 1 ^ 0x82f6_3b78 : crc >> 1 }
        }
        return UInt64(~crc)
    }

    /// The key of a record: revision, an underscore, the order in the request, and a t for a
    /// deletion.
    private static func recordKey(_ main: UInt64, _ sub: UInt64, isDelete: Bool = false) -> [UInt8]
    {
        func bytes(_ number: UInt64) -> [UInt8] {
            (0..<8).reversed().map { UInt8(truncatingIfNeeded: number >> ($0 * 8)) }
        }
        return bytes(main) + [UInt8(ascii: "_")] + bytes(sub)
            + (isDelete ? [UInt8(ascii: "t")] : [])
    }

    /// A KeyValue message whose numbers are all below 128.
    private static func record(
        _ key: String, _ created: UInt8, _ modified: UInt8, _ version: UInt8, _ value: String,
        lease: UInt8 = 0
    ) -> [UInt8] {
        [0x0a, UInt8(key.utf8.count)] + key.utf8 + [0x10, created, 0x18, modified, 0x20, version]
            + (value.isEmpty ? [] : [0x2a, UInt8(value.utf8.count)] + value.utf8)
            + (lease == 0 ? [] : [0x30, lease])
    }

    private static let bucket = Array("key".utf8)

    @Test("checksum: the test's own is CRC-32C")
    func ownChecksum() {
        #expect(Self.checksum(Array("123456789".utf8)) == 0xe306_9283)
    }

    @Test("hash: every record up to the revision counts, with its key and its bytes")
    func records() throws {
        // Given puts, a deletion and a transaction
        let rig = try ReplicaRig.started()
        _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 100, id: 9)))
        _ = rig.ask(.put("a", "1"))
        _ = rig.ask(.put("b", "", lease: 9))
        let txn = TxnRequest(success: [
            .deleteRange(DeleteRangeRequest(key: "a")), .put(PutRequest(key: "b", value: "2")),
        ])
        _ = rig.ask(.txn(txn))
        var bytes =
            Self.bucket + Self.recordKey(2, 0) + Self.record("a", 2, 2, 1, "1")
            + Self.recordKey(3, 0) + Self.record("b", 3, 3, 1, "", lease: 9)
        #expect(try rig.hashKV(at: 3).hash == Self.checksum(bytes))
        bytes += Self.recordKey(4, 0, isDelete: true) + [0x0a, 1, UInt8(ascii: "a")]
        bytes += Self.recordKey(4, 1) + Self.record("b", 3, 4, 2, "2")
        let whole = try rig.hashKV()
        #expect(whole.hash == Self.checksum(bytes))
        #expect(whole.compactRevision == -1)
        #expect(whole.hashRevision == 4)
        #expect(try rig.hashKV(at: 4) == whole)
    }

    @Test("hash: an empty store hashes its bucket's name")
    func empty() throws {
        #expect(try ReplicaRig.started().hashKV().hash == Self.checksum(Self.bucket))
    }

    @Test("hash: compacted rows are excluded, whether or not they are physically removed")
    func compacted() throws {
        // Given a compaction of which no row, some rows, all rows are gone
        let rig = try ReplicaRig.started {
            $0.compactionBatchLimit = 1
            $0.compactionSleepMilliseconds = 10
        }
        for number in 0..<4 { _ = rig.ask(.put("a", "\(number)")) }
        _ = rig.ask(.put("gone", "1"))
        _ = rig.ask(.delete("gone"))
        _ = rig.ask(.put("b", "1"))
        _ = rig.ask(.compact(CompactionRequest(revision: 7)))
        let bytes =
            Self.bucket + Self.recordKey(5, 0) + Self.record("a", 2, 5, 4, "3")
            + Self.recordKey(8, 0) + Self.record("b", 8, 8, 1, "1")
        var isFinished = false
        var steps = 0
        while !isFinished, steps < 30 {
            let hash = try rig.hashKV()
            #expect(hash.hash == Self.checksum(bytes), "step \(steps)")
            #expect(hash.compactRevision == 7)
            isFinished = rig.output.reports.contains(.compacted(revision: 7))
            rig.settle(after: 10)
            steps += 1
        }
        #expect(isFinished && steps > 3)
    }

    /// Revisions that were compacted one after the other, with what etcd 3.5.16 says of them before and after, and of
    /// the newest revision after each.
    private static let ofEtcd: [(revision: Int64, before: UInt64, after: UInt64, newest: UInt64)] =
        [
            (9, 2_292_201_270, 2_292_201_270, 1_075_757_524),
            (17, 4_059_617_268, 4_059_617_268, 1_138_327_356),
            (23, 594_351_040, 594_351_040, 3_562_716_565),
            (29, 3_280_636_844, 3_280_636_844, 3_489_140_076),
            (38, 2_223_408_918, 2_223_408_918, 1_729_279_094),
            // No key is left, and the last deletion is of this revision.
            (49, 3_902_531_395, 2_041_773_760, 1_530_647_230),
            (58, 1_773_322_564, 1_773_322_564, 405_516_156),
            (71, 3_351_637_360, 3_351_637_360, 3_863_850_194),
            (76, 1_733_821_504, 1_733_821_504, 2_779_702_204),
            (82, 1_072_080_770, 1_072_080_770, 3_254_156_257),
        ]

    @Test("hash: at the compacted revision it is what etcd says, also once its history is gone")
    func compactedRevision() throws {
        // Given puts and deletions of three keys by a fixed rule
        let rig = try ReplicaRig.started()
        var draw = 19
        var expected = Self.ofEtcd[...]
        var former: Int64 = -1
        for step in 1...120 {
            draw = (draw * 1_103_515_245 + 12_345) % (1 << 31)
            let number = draw >> 16 & 3
            let key = ["a", "b", "c", "a"][number]
            _ = rig.ask(draw >> 20 & 1 == 1 ? .delete(key) : .put(key, "\(step)"))
            guard step % 12 == 0, let next = expected.popFirst() else { continue }
            #expect(try rig.hashKV(at: next.revision).hash == next.before)
            // When what lies before a revision is compacted
            _ = rig.ask(.compact(CompactionRequest(revision: next.revision)))
            while !rig.output.reports.contains(.compacted(revision: next.revision)) {
                rig.settle(after: 10)
            }
            // Then the hash of that revision stays, and names the compaction that it is made with
            let hash = try rig.hashKV(at: next.revision)
            #expect(hash.hash == next.after, "revision \(next.revision)")
            #expect(hash.compactRevision == former)
            #expect(hash.hashRevision == next.revision)
            #expect(try rig.hashKV().hash == next.newest)
            former = next.revision
        }
        #expect(expected.isEmpty)
    }

    @Test("hash: changes after an old revision are skipped in steps of bounded size")
    func laterChanges() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(.put("k", "1"))
        _ = rig.ask(.compact(CompactionRequest(revision: 2)))
        for _ in 0..<5 {
            for _ in 0..<1000 { rig.send(.put("k", "2")) }
            rig.settle()
        }
        let calls = try rig.read { (reader, view) throws(StorageError) in
            let operation = try HashOperation(reader: reader, state: view, revision: 2)
            var calls = 1
            while try !operation.step() { calls += 1 }
            return calls
        }
        // Once to see that a key was there, once to see which change of it counts.
        #expect(calls > 4)
        let bytes = Self.bucket + Self.recordKey(2, 0) + Self.record("k", 2, 2, 1, "1")
        #expect(try rig.hashKV(at: 2).hash == Self.checksum(bytes))
    }

    @Test("hash: a long history is hashed in steps of bounded size")
    func steps() throws {
        let rig = try ReplicaRig.started()
        for _ in 0..<6 {
            for _ in 0..<1000 { rig.send(.put("k", "v")) }
            rig.settle()
        }
        let (calls, hash) = try rig.read { (reader, view) throws(StorageError) in
            let operation = try HashOperation(reader: reader, state: view, revision: 0)
            var calls = 1
            while try !operation.step() { calls += 1 }
            operation.close()
            return (calls, view.revision)
        }
        #expect(calls == 2)
        #expect(hash == 6001)
    }
}
