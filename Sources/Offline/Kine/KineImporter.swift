// KineImporter.swift: imports the keys of k8s-dqlite or kine into the tables of a new store.
// Belongs here: mapping rows to tables. Never here: reading (KineSource.swift), the destination (TableTarget.swift).
// Preserves revisions, create revisions, leases with their full TTL, and versions as far as they can be counted. The
// sources have no users, roles or alarms.

internal import CChecksum
internal import Member
internal import Storage

/// One import into empty tables; confined to its thread.
package final class KineImporter {
    private let content: any KineContent
    private let tables: any TableTarget
    private let keepsHistory: Bool
    /// The digest of all changes read from the source.
    private var sourceDigest = HistoryDigest()

    /// - Parameter keepsHistory: whether to import all remaining changes, not only the current keys.
    package init(_ content: any KineContent, into tables: any TableTarget, keepsHistory: Bool) {
        self.content = content
        self.tables = tables
        self.keepsHistory = keepsHistory
    }

    /// Fills the tables, except for the members; returns a digest of the imported content.
    package func run() throws(CommandError) -> UInt64 {
        try tables.write { (connection) throws(StorageError) in
            try Schema.create(on: connection)
            try FormatTable(connection: connection).beginCluster()
        }
        try copy()
        try verifyWritten()
        let leaseGroups = try content.keyCountsByTTL()
        if let tooLong = leaseGroups.first(where: { $0.seconds > Executor.leaseTTLMax }) {
            throw .refused(
                "\(tooLong.keyCount) keys have a lease of \(tooLong.seconds) seconds, which is too long"
            )
        }
        try tables.write { (connection) throws(StorageError) in
            let leases = LeaseTable(connection: connection)
            // The source has one lease per TTL, shared by all keys with that TTL, and uses the TTL as its ID.
            for (seconds, _) in leaseGroups {
                try leases.set(LeaseRow(id: seconds, timeToLive: seconds, remaining: seconds))
            }
            try writeRevisions(on: connection)
        }
        return UInt64(sourceDigest.value)
    }

    private func copy() throws(CommandError) {
        let batches = try HistoryBatches(tables)
        let progress = Progress(
            "importing", total: UInt64(keepsHistory ? content.revision : Int64(content.keyCount)))
        let add = { (row: KineRow) throws(CommandError) in
            try batches.write(row.value.count) { (writer) throws(StorageError) in
                try writer.add(row)
            }
            self.sourceDigest.add(row.key, row.value, row.record)
            progress.update(
                UInt64(self.keepsHistory ? row.revision : Int64(batches.count)),
                "\(batches.count) changes")
        }
        if keepsHistory { try content.forEachChange(add) } else { try content.forEachKey(add) }
        try batches.finish()
        progress.finish("\(batches.count) changes")
        guard keepsHistory || batches.count == content.keyCount else {
            throw .refused(
                "the source changed while it was read: it had \(content.keyCount) keys, and has \(batches.count)"
            )
        }
    }

    /// Reads back all written changes and compares their digest with the source's.
    private func verifyWritten() throws(CommandError) {
        var written = HistoryDigest()
        try withStorageErrors(in: tables.path) { () throws(StorageError) in
            let reader = KeyReader(connection: try tables.openConnection())
            let changes = try ChangeCursor(reader: reader, from: PackedRevision(main: 0))
            defer { changes.close() }
            while try changes.next() {
                written.add(changes.key, try changes.value(), changes.record)
            }
        }
        guard written == sourceDigest else {
            throw .refused(
                "the new store does not match the source: this host's memory or disk may be faulty"
            )
        }
    }

    /// Sets the store's revisions so that it continues after the source's last revision.
    ///
    /// Without history, all earlier revisions are marked as compacted, so that clients get an error for them.
    private func writeRevisions(on connection: Connection) throws(StorageError) {
        let meta = MetaTable(connection: connection)
        if try KeyReader(connection: connection).currentRevision() < content.revision {
            try meta.set(.revisionFloor, to: content.revision)
        }
        if keepsHistory, content.compacted > 0 {
            try Compactor(connection: connection).begin(at: content.compacted)
        } else if !keepsHistory, content.revision > 0 {
            try meta.set(.compacted, to: content.revision)
        }
    }
}

/// A checksum over all client-visible fields of a sequence of changes.
private struct HistoryDigest: Equatable {
    private(set) var value: UInt32 = 0

    mutating func add(
        _ key: UnsafeRawBufferPointer, _ content: UnsafeRawBufferPointer, _ record: KeyRecord
    ) {
        value = martlet_crc32c(value, key.baseAddress, key.count)
        value = martlet_crc32c(value, content.baseAddress, content.count)
        // Omit a deletion's create revision, which the source does not record.
        let numbers = (
            record.revision.rawValue.littleEndian, record.version.littleEndian,
            (record.isLive ? record.createRevision : 0).littleEndian, record.lease.littleEndian
        )
        withUnsafeBytes(of: numbers) { value = martlet_crc32c(value, $0.baseAddress, $0.count) }
    }
}

extension KineRow {
    fileprivate var record: KeyRecord {
        KeyRecord(
            revision: PackedRevision(main: revision), createRevision: createRevision,
            version: isDeleted ? 0 : version, lease: isDeleted ? 0 : timeToLive)
    }
}

extension HistoryWriter {
    fileprivate func add(_ row: KineRow) throws(StorageError) {
        let record = row.record
        guard record.isLive else { return try delete(row.key, at: record.revision) }
        try put(row.key, record, value: row.value)
    }
}
