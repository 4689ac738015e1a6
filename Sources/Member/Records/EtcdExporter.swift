// EtcdExporter.swift: exports a store, in steps, as a database file that etcd can restore.
// Belongs here: mapping tables to buckets, step sizes. Never here: bbolt pages (Bolt/), the output's destination
// (ExportCommand, SnapshotOperation).
// Source: etcd's storage/schema/bucket.go; etcdutl derives the members and the Raft state from its own flags.

internal import Bolt
internal import Etcd
package import Storage

/// One export, from a connection on which every step sees the same state; confined to its thread.
///
/// The file's header contains its length, so the tables are read in two passes: one measures, the other writes. Memory
/// use does not depend on the store's size, except for users and roles, which a member keeps in memory anyway.
package final class EtcdExporter {
    /// The section of the file that the current pass is working on.
    private enum Part {
        case history, leases, rest, end
    }

    /// Limits a step to a few milliseconds.
    private static let changesPerStep = 5_000
    private static let leasesPerStep = 5_000
    /// The output per step, which the last change may exceed.
    private static let bytesPerStep = 128 << 10

    private let reader: KeyReader
    private let writer = BoltWriter()
    private var part = Part.history
    private var tree: BoltTreeWriter?
    private var history: HistoryScan?
    private var leases: LeaseCursor?
    private var record = ProtoWriter(capacity: 4096)
    private var revisionKey: [UInt8] = []
    private var lastRevision: Int64 = 1
    /// The number of changes that the current pass has processed; the total once the export is finished.
    package private(set) var changeCount = 0

    package init(_ connection: Connection) {
        reader = KeyReader(connection: connection)
    }

    /// The length of the file; nil until the measuring pass is finished.
    package var byteCount: UInt64? { writer.byteCount }

    /// Moves the bytes produced so far to the end of `output`.
    package func takeOutput(into output: inout [UInt8]) {
        output.append(contentsOf: writer.output)
        writer.output.removeAll(keepingCapacity: true)
    }

    /// Does a bounded part of the work; false once the whole file has been written.
    package func step() throws(StorageError) -> Bool {
        switch part {
        case .history:
            if try passHistory() { part = .leases }
        case .leases: if try writeLeases() { part = .rest }
        case .rest:
            try writeSmallBuckets()
            let wasSizing = writer.isSizing
            guard writer.finishPass() else {
                throw .corrupt(file: "db", offset: 0, reason: "it changed while it was read")
            }
            part = wasSizing ? .history : .end
        case .end: return false
        }
        return part != .end
    }

    // MARK: the history

    private func beginHistory() -> BoltTreeWriter {
        changeCount = 0
        lastRevision = 1
        let tree = writer.bucket("key")
        self.tree = tree
        return tree
    }

    /// Measures or writes some changes; returns true after the last.
    private func passHistory() throws(StorageError) -> Bool {
        let tree = tree ?? beginHistory()
        let history = if let history { history } else { try HistoryScan(reader: reader) }
        self.history = history
        let bound = reader.stepBudget
        for _ in 0..<Self.changesPerStep {
            let isFound =
                try writer.isSizing
                ? history.nextSize { measure($0, $1, valueBytes: $2, in: tree) }
                : history.nextChange { write($0, $1, value: $2, to: tree) }
            guard isFound else {
                self.history = nil
                try endHistory(tree)
                return true
            }
            if writer.output.count >= Self.bytesPerStep || reader.isPast(bound) { break }
        }
        return false
    }

    private func measure(
        _ key: UnsafeRawBufferPointer, _ change: KeyRecord, valueBytes: Int, in tree: BoltTreeWriter
    ) {
        var size = WireSize.bytes(1, key.count)
        if change.isLive {
            let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
            size +=
                KeyValueView(key: nothing, record: change, value: nothing).bodySize
                + WireSize.bytes(5, valueBytes)
        }
        tree.count(keyBytes: EtcdRevision.bytesCount + (change.isLive ? 0 : 1), valueBytes: size)
        countChange(change.revision)
    }

    private func write(
        _ key: UnsafeRawBufferPointer, _ change: KeyRecord, value: UnsafeRawBufferPointer,
        to tree: BoltTreeWriter
    ) {
        record.removeAll()
        if change.isLive {
            record.keyValueRecord(KeyValueView(key: key, record: change, value: value))
        } else {
            record.tombstoneRecord(key: key)
        }
        let revision = EtcdRevision(
            main: change.revision.main, sub: change.revision.sub, isTombstone: !change.isLive)
        add(revision, record.bytes, to: tree)
        countChange(change.revision)
    }

    private func countChange(_ revision: PackedRevision) {
        lastRevision = revision.main
        changeCount += 1
    }

    private func endHistory(_ tree: BoltTreeWriter) throws(StorageError) {
        let current = try reader.currentRevision()
        // etcd takes its revision from the last record, so add an empty one, as etcdutl does to bump a revision.
        if current > lastRevision { add(EtcdRevision(main: current), [], to: tree) }
        tree.finish()
        self.tree = nil
    }

    private func add(_ revision: EtcdRevision, _ value: [UInt8], to tree: BoltTreeWriter) {
        self.revisionKey.removeAll(keepingCapacity: true)
        revision.append(to: &self.revisionKey)
        add(self.revisionKey, value, to: tree)
    }

    private func add(_ key: [UInt8], _ value: [UInt8], to tree: BoltTreeWriter) {
        key.withUnsafeBytes { key in value.withUnsafeBytes { tree.add(key, $0) } }
    }

    // MARK: everything else

    private func writeLeases() throws(StorageError) -> Bool {
        let tree = tree ?? writer.bucket("lease")
        self.tree = tree
        let leases = leases ?? LeaseCursor(connection: reader.connection)
        self.leases = leases
        let rows = try leases.next(limit: Self.leasesPerStep)
        for row in rows {
            // In etcd, a remaining time of 0 means the full TTL.
            let lease = EtcdLease(
                id: row.id, ttl: row.timeToLive,
                remaining: row.remaining < row.timeToLive ? max(row.remaining, 1) : 0)
            add(EtcdNumber.bytes(UInt64(bitPattern: row.id)), lease.encoded(), to: tree)
        }
        guard rows.isEmpty else { return false }
        tree.finish()
        self.tree = nil
        self.leases = nil
        return true
    }

    private func writeSmallBuckets() throws(StorageError) {
        let connection = reader.connection
        write(
            "alarm",
            try EtcdAlarms.exportable(on: connection).map {
                (EtcdAlarm(memberID: $0.member, kind: $0.kind).encoded(), [])
            })
        for bucket in try EtcdAuth(on: connection).buckets { write(bucket.name, bucket.entries) }
        for name in ["members", "members_removed"] { write(name, []) }
        write("cluster", [(Array("clusterVersion".utf8), Array(Self.clusterVersion.utf8))])
        write("meta", try metaEntries(connection))
    }

    /// A version that etcd 3.5 accepts and that later releases upgrade automatically.
    private static let clusterVersion = "3.5.0"

    // Omits "storageVersion", because etcd 3.4 refuses a file in which it is 3.6 or higher.
    private func metaEntries(
        _ connection: Connection
    ) throws(StorageError) -> [([UInt8], [UInt8])] {
        let compactor = Compactor(connection: connection)
        var entries = [(Array("consistent_index".utf8), EtcdNumber.bytes(1))]
        entries.append((Array("term".utf8), EtcdNumber.bytes(1)))
        let rules = try QuotaRules(storedOn: connection)
        if !rules.all.isEmpty { entries.append((QuotaRules.boltKey, rules.encoded())) }
        let settings = try CarriedSettings(storedOn: connection)
        if settings != .empty { entries.append((CarriedSettings.boltKey, settings.encoded())) }
        guard let compacted = try compactor.compacted() else { return entries }
        let revision = EtcdRevision(main: compacted).bytes
        entries.append((Array("scheduledCompactRev".utf8), revision))
        // During a compaction, omit this key, so that etcd finishes the compaction at startup.
        if try !compactor.isPending() {
            entries.append((Array("finishedCompactRev".utf8), revision))
        }
        return entries
    }

    private func write(_ bucket: String, _ entries: [(key: [UInt8], value: [UInt8])]) {
        let tree = writer.bucket(bucket)
        for (key, value) in entries.sorted(by: { $0.0.lexicographicallyPrecedes($1.0) }) {
            add(key, value, to: tree)
        }
        tree.finish()
    }
}
