// SnapshotFileTests.swift: the file that Maintenance.Snapshot sends is the store at the moment it was asked for.
// Belongs here: its content and its frames while the store goes on. Never here: what etcd makes of it (the conformance
// suite), slow clients (RouterSnapshotTests.swift).

import Storage
import Testing

@testable import Bolt
@testable import Calls
@testable import Etcd
@testable import EtcdTestSupport
@testable import Member
@testable import MemberTestSupport
@testable import Offline
@testable import Services

@Suite struct SnapshotFileTests {
    /// What is in the history, a line a change.
    private func history(_ rig: ReplicaRig) throws -> [String] {
        try rig.read { (reader, _) throws(StorageError) in
            var lines: [String] = []
            let cursor = try ChangeCursor(reader: reader, from: PackedRevision(main: 0))
            while try cursor.next() {
                let place = cursor.revision
                let change = cursor.record
                lines.append(
                    line(
                        place, cursor.key, change.isLive ? change : .missing,
                        change.isLive
                            ? try cursor.value() : UnsafeRawBufferPointer(start: nil, count: 0))
                )
            }
            return lines
        }
    }

    private func line(
        _ place: PackedRevision, _ key: UnsafeRawBufferPointer, _ change: KeyRecord,
        _ value: UnsafeRawBufferPointer
    ) -> String {
        "\(place.main).\(place.sub) \(Array(key)) created \(change.createRevision) version "
            + "\(change.version) lease \(change.lease): \(value.count) bytes, "
            + "\(value.reduce(0) { $0 &* 31 &+ Int($1) })"
    }

    /// The same of a file of etcd.
    private func history(_ file: BoltDatabase) throws -> [String] {
        let cursor = try #require(try file.bucket("key"))
        var lines: [String] = []
        while try cursor.next() {
            switch try EtcdChange(cursor) {
            case .put(let put, let place):
                let record = KeyRecord(
                    revision: place, createRevision: put.createRevision, version: put.version,
                    lease: put.lease)
                lines.append(
                    put.key.withUnsafeBytes { key in
                        put.value.withUnsafeBytes { line(place, key, record, $0) }
                    })
            case .deletion(let key, let place):
                lines.append(
                    key.withUnsafeBytes {
                        line(place, $0, .missing, UnsafeRawBufferPointer(start: nil, count: 0))
                    })
            case .floor(let main): lines.append("floor \(main)")
            }
        }
        return lines
    }

    /// A request of any kind.
    private func request(_ random: inout WireRandom, _ rig: ReplicaRig) -> ReplicaRequest.Body {
        let key = "k\(Int.random(in: 0..<300, using: &random))"
        switch Int.random(in: 0..<40, using: &random) {
        case 0: return .deleteRange(DeleteRangeRequest(key: Bytes(Array(key.utf8))))
        case 1:
            return .leaseGrant(
                LeaseGrantRequest(ttl: 1000, id: .random(in: .min ... .max, using: &random)))
        case 2:
            return .txn(
                TxnRequest(success: [
                    .deleteRange(DeleteRangeRequest(key: Bytes(Array(key.utf8)))),
                    .put(PutRequest(key: Bytes(Array("t\(key)".utf8)), value: "t")),
                ]))
        case 3: return .compact(CompactionRequest(revision: rig.status.published.revision - 20))
        case 4:
            return .put(key, String(repeating: "v", count: .random(in: 0..<20_000, using: &random)))
        default:
            return .put(key, String(repeating: "v", count: .random(in: 0..<90, using: &random)))
        }
    }

    /// Takes a snapshot to its end, writing between any two steps; returns the file without its checksum.
    private func taken(
        _ rig: RouterRig, _ message: [UInt8] = [], meanwhile write: () -> Void
    ) throws -> [UInt8] {
        let call = rig.call(.snapshot, message)
        var turns = 0
        while call.isOpen {
            // Now and then the client reads nothing for a while.
            call.bufferedBytes = turns % 5 == 3 ? 1 << 30 : 0
            turns += 1
            if call.bufferedBytes == 0 { rig.router.drained(call.work) }
            write()
            rig.step()
        }
        #expect(call.status == .ok)
        let chunks = try call.messages.map { try SnapshotPart(decoding: $0) }
        let file = chunks.dropLast().flatMap(\.blob.array)
        var left = UInt64(file.count)
        for chunk in chunks.dropLast() {
            left -= UInt64(chunk.blob.count)
            #expect(chunk.remainingBytes == left)
            #expect(chunk.blob.count == 32 << 10 || left == 0)
        }
        #expect(chunks.allSatisfy { $0.version == Product.storageVersion })
        let digest = SHA256()
        digest.update(file)
        #expect(chunks.last?.blob.array == digest.finish())
        #expect(chunks.last?.remainingBytes == 0)
        return file
    }

    @Test(
        "snapshots: the file has the state at the time of the request, despite concurrent writes",
        arguments: 0..<6)
    func state(seed: UInt64) throws {
        let rig = try RouterRig()
        var random = WireRandom(seed: seed)
        for _ in 0..<(Int(seed) * 400) { _ = rig.rig.ask(request(&random, rig.rig)) }
        let expected = try history(rig.rig)
        let leases = try rig.rig.content().leases
        let revision = rig.rig.status.published.revision

        let file = BoltBytes(
            try taken(rig) {
                _ = rig.rig.ask(request(&random, rig.rig))
            })

        let database = try BoltDatabase(file)
        #expect(database.pageCount * 4096 == file.byteCount)
        let found = try history(database)
        let isRaised = found.last?.hasPrefix("floor") == true
        #expect(isRaised ? found.dropLast() == expected[...] : found == expected)
        #expect(!isRaised || found.last == "floor \(revision)")
        var ids: [Int64: Int64] = [:]
        let cursor = try #require(try database.bucket("lease"))
        while try cursor.next() {
            let lease: EtcdLease = try cursor.message("a lease")
            ids[lease.id] = lease.ttl
        }
        #expect(ids == leases)
        // All of the store's later states are its own.
        #expect(try rig.rig.integrity() == "ok")
        rig.loop.forget()
    }

    @Test("snapshots: the SQLite format is sent if it is configured or requested")
    func sqlite() throws {
        for asks in [false, true] {
            var limits = RouterLimits()
            if !asks { limits.snapshotFormat = .sqlite }
            let rig = try RouterRig(limits: limits)
            _ = rig.rig.ask(.put("a", "b"))
            let request = SnapshotRequest(wantsSQLite: asks)
            let file = try taken(rig, request.encoded()) { _ = rig.rig.ask(.put("a", "c")) }
            #expect(file.starts(with: "SQLite format 3\0".utf8))
            rig.loop.forget()
        }
    }
}
