// EtcdStoreTests.swift: whole etcd databases: what cannot be is refused with the reason, and none changes meanwhile.
// Belongs here: EtcdStore, EtcdImporter, EtcdExporter. Never here: single records (EtcdRecordTests), pages
// (BoltCorruptionTests).

import Foundation
import SimulationDisk
import Storage
import Testing

@testable import Bolt
@testable import Etcd
@testable import EtcdTestSupport
@testable import Member
@testable import MemberTestSupport
@testable import Offline

@Suite struct EtcdStoreTests {
    private static func put(_ main: Int64) -> BoltPair {
        let record = WireKeyValue(
            key: "a", createRevision: main, modRevision: main, version: 1, value: "v", lease: 0)
        return BoltPair(EtcdRevision(main: main).bytes, record.encoded())
    }

    private static func tombstone(_ main: Int64) -> BoltPair {
        BoltPair(
            EtcdRevision(main: main, isTombstone: true).bytes, WireKeyValue(key: "a").encoded())
    }

    private static func lease(ttl: Int64, remaining: Int64 = 0) -> BoltPair {
        BoltPair(EtcdNumber.bytes(7), EtcdLease(id: 7, ttl: ttl, remaining: remaining).encoded())
    }

    private static func meta(_ name: String, _ value: [UInt8]) -> BoltPair {
        BoltPair(Array(name.utf8), value)
    }

    /// Writes a database into a file, over what it has.
    private func write(_ buckets: BoltContents, to path: String) throws {
        let bytes = try BoltFiles.written(buckets).bytes
        try PosixDisk().open(path, create: true).write(bytes, at: 0)
    }

    /// Checks and imports a database.
    ///
    /// - Parameter later: what is in its place once it is checked.
    private func imported(
        _ buckets: BoltContents, later: BoltContents? = nil
    ) throws -> StoreBuilder {
        let path = NSTemporaryDirectory() + "martlet-\(UUID().uuidString)"
        try write(buckets, to: path)
        defer { unlink(path) }
        let store = try EtcdStore(InputFile(path))
        _ = try store.verify(isQuiet: true)
        if let later { try write(later, to: path) }
        let builder = try StoreBuilder(path: "data", disk: SimulatedDisk(), segmentBytes: 64 << 10)
        let cluster = NewCluster(members: [], identity: Identity(clusterID: 9, memberID: 7))
        try EtcdImporter(store, into: builder, cluster: cluster).run()
        return builder
    }

    /// Why a database is refused, or nothing.
    private func refusal(_ buckets: BoltContents, later: BoltContents? = nil) -> String {
        do {
            _ = try imported(buckets, later: later)
            return ""
        } catch {
            return "\(error)"
        }
    }

    @Test("import: numbers at their bounds are taken")
    func bounds() {
        let place = EtcdRevision(main: EtcdChange.mainMax - 1).bytes
        let text = refusal([
            "key": [Self.put(1), Self.put(2), Self.tombstone(3)],
            "lease": [Self.lease(ttl: Executor.leaseTTLMax, remaining: Executor.leaseTTLMax)],
            "meta": [
                Self.meta("consistent_index", EtcdNumber.bytes(1 << 62)),
                Self.meta("finishedCompactRev", place), Self.meta("scheduledCompactRev", place),
            ],
        ])
        #expect(text.isEmpty, "\(text)")
    }

    @Test("import: NOSPACE of several members becomes one alarm, which clears once there is space")
    func alarms() throws {
        let rows = [
            AlarmRow(member: 5, kind: AlarmType.noSpace.rawValue),
            AlarmRow(member: 5, kind: AlarmType.corrupt.rawValue),
            AlarmRow(member: 6, kind: AlarmType.noSpace.rawValue),
        ]
        let builder = try imported([
            "key": [Self.put(1), Self.put(2)],
            "alarm": rows.map { row in
                BoltPair(EtcdAlarm(memberID: row.member, kind: row.kind).encoded(), [])
            },
        ])
        let executor = try Executor(
            connection: builder.openConnection(), identity: Identity(clusterID: 9, memberID: 7),
            settings: ExecutorSettings(quotaBytes: 1000), leaseIDs: LeaseIDGenerator(seed: 0),
            now: Tick(milliseconds: 0), leaseGrace: 0)
        #expect(executor.alarms == Array(rows.prefix(2)))
        #expect(!executor.canClearQuotaAlarm(bytesInUse: 901))
        #expect(executor.canClearQuotaAlarm(bytesInUse: 900))
    }

    @Test("export: an alarm that Martlet raised is omitted, because etcd would never clear it")
    func exportedAlarms() throws {
        let connection = try Connection(path: ":memory:")
        try Schema.create(on: connection)
        // Given alarms of a full quota, of a full disk and of an operator, and a corrupted member
        let quota: UInt64 = 0xcdf8_1819_4e3a_8c32
        let disk: UInt64 = 6
        let lasting = [
            AlarmRow(member: 6, kind: AlarmType.corrupt.rawValue),
            AlarmRow(member: 7, kind: AlarmType.noSpace.rawValue),
        ]
        let own = [quota, disk].map { AlarmRow(member: $0, kind: AlarmType.noSpace.rawValue) }
        try EtcdAlarms.raise(own + lasting, on: connection)
        let meta = MetaTable(connection: connection)
        try meta.set(.quotaAlarm, to: Int64(bitPattern: quota))
        try meta.set(.diskAlarm, to: Int64(bitPattern: disk))
        // When the store is exported, then etcd has those that must be cleared manually
        let exporter = EtcdExporter(connection)
        var file: [UInt8] = []
        while try exporter.step() { exporter.takeOutput(into: &file) }
        exporter.takeOutput(into: &file)
        #expect(try EtcdAlarms.read(BoltDatabase(BoltBytes(file))) == lasting)
    }

    // If the lock is only looked at, a unit that restarts brings etcd back, which writes over what is being read.
    @Test("import: etcd can't open a database that is open here")
    func lock() throws {
        let folder = NSTemporaryDirectory() + "martlet-\(UUID().uuidString)"
        for name in ["snap", "wal"] {
            try FileManager.default.createDirectory(
                atPath: "\(folder)/member/\(name)", withIntermediateDirectories: true)
        }
        defer {
            do {
                try FileManager.default.removeItem(atPath: folder)
            } catch {
                Issue.record("\(error)")
            }
        }
        let inDirectory = "\(folder)/member/snap/db"
        let alone = "\(folder)/db"
        for path in [inDirectory, alone] { try write(["key": [Self.put(1)]], to: path) }
        let disk = PosixDisk()
        do {
            let store = try EtcdDirectory(folder, logFolder: "", disk: disk).openStore()
            let file = try InputFile(alone)
            try EtcdDirectory.checkStandalone(file, disk: disk)
            for path in [inDirectory, alone] {
                #expect(throws: DiskError.locked(path: path)) { try disk.lock(path) }
            }
            withExtendedLifetime((store, file)) {}
        }
        for path in [inDirectory, alone] { _ = try disk.lock(path) }
    }

    // Without this, a database that has lost its bucket is taken for an empty one, and the import ends well.
    @Test("import: a database that changed after it was checked is refused")
    func changed() {
        let records = [Self.put(1), Self.put(2)]
        let gone = refusal(["key": records], later: ["kez": records])
        #expect(gone.contains("the bucket \"key\" is gone"), "\(gone)")
        let fewer = refusal(["key": records], later: ["key": [Self.put(1)]])
        #expect(fewer.contains("it had 2 records, and has 1"), "\(fewer)")
    }

    private static let impossible: [(BoltContents, String)] =
        [
            (["key": [], "lease": [lease(ttl: .max)]], "lease 7 has"),
            (["key": [], "lease": [lease(ttl: 5, remaining: .max)]], "lease 7 has 5 seconds"),
            (
                [
                    "key": [],
                    "meta": [meta("scheduledCompactRev", EtcdRevision(main: 1 << 43).bytes)],
                ],
                "a compacted revision is malformed"
            ),
            (
                ["key": [], "meta": [meta("consistent_index", EtcdNumber.bytes(.max))]],
                "the consistent index is not a number"
            ),
            (["key": [put(5), tombstone(5)]], "a change of revision 5 is out of sequence"),
            (["key": [tombstone(0)]], "a change of revision 0 is out of sequence"),
        ]

    @Test(
        "import: data that etcd cannot have written is refused with the reason",
        arguments: impossible)
    func refused(buckets: BoltContents, reason: String) {
        let text = refusal(buckets)
        #expect(text.contains(reason), "\(text)")
    }
}
