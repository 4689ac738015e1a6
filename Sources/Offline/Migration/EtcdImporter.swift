// EtcdImporter.swift: copies an etcd database into the tables of a new store.
// Belongs here: mapping buckets to tables, batching. Never here: reading bbolt (Bolt/), the directory (StoreBuilder).
// Source: etcd's storage/schema/bucket.go. Kept: all revisions, compacted revision, leases, users, roles,
// auth state, alarms, and the quota rules and settings of Martlet's own snapshots. Dropped: members, cluster version
// and Raft state, which the new cluster recreates.

internal import Bolt
internal import Etcd
internal import Member
package import Storage

/// One import, from a verified store into an empty directory.
package final class EtcdImporter {
    private let source: EtcdStore
    private let builder: StoreBuilder
    private let cluster: NewCluster

    package init(_ source: EtcdStore, into builder: StoreBuilder, cluster: NewCluster) {
        self.source = source
        self.builder = builder
        self.cluster = cluster
    }

    package func run() throws(CommandError) {
        try builder.write { (connection) throws(StorageError) in
            try Schema.create(on: connection)
            try FormatTable(connection: connection).beginCluster()
            try cluster.write(on: connection)
        }
        let floor = try copyHistory()
        let leases = try readingSource { () throws(BoltError) in try source.leases() }
        let alarms = try readingSource { () throws(BoltError) in try EtcdAlarms.read(source.bolt) }
        let auth = try readingSource { () throws(BoltError) in try EtcdAuth(source.bolt) }
        let rules = try readingSource { () throws(BoltError) in try QuotaRules(source.bolt) }
        let settings = try readingSource { () throws(BoltError) in try CarriedSettings(source.bolt)
        }
        try builder.write { (connection) throws(StorageError) in
            let leaseTable = LeaseTable(connection: connection)
            for lease in leases { try leaseTable.set(lease) }
            try EtcdAlarms.raise(alarms, on: connection)
            try EtcdAlarms.attributeToQuota(on: connection)
            try auth.write(on: connection)
            try rules.write(on: connection)
            try settings.write(on: connection)
            try writeRevisions(floor, on: connection)
        }
        if !alarms.isEmpty, !builder.isQuiet {
            Console.warn(
                "martlet: the source has alarms: NOSPACE clears automatically once usage is below "
                    + "--quota-backend-bytes; other alarms stay until \"etcdctl alarm disarm\"")
        }
    }

    private func readingSource<Result>(
        _ body: () throws(BoltError) -> Result
    ) throws(CommandError) -> Result {
        try withFileErrors(source.file.path, body)
    }

    /// Copies all changes; returns the revision of the last empty record (a revision bump), if any.
    private func copyHistory() throws(CommandError) -> Int64? {
        guard
            let cursor = try readingSource({ () throws(BoltError) in try source.bolt.bucket("key") }
            )
        else {
            guard source.recordCount == 0 else {
                throw sourceChangedError("the bucket \"key\" is gone")
            }
            return nil
        }
        let progress = Progress(
            "importing", total: source.bolt.pageCount, isQuiet: builder.isQuiet)
        let batches = try HistoryBatches(builder)
        var floor: Int64?
        while try readingSource({ () throws(BoltError) in try cursor.next() }) {
            let change = try readingSource { () throws(BoltError) in try EtcdChange(cursor) }
            if case .floor(let main) = change { floor = main }
            try batches.write(cursor.value.count) { (writer) throws(StorageError) in
                try writer.add(change)
            }
            progress.update(cursor.pagesRead, "\(batches.count) revisions")
        }
        try batches.finish()
        if let expected = source.recordCount, expected != batches.count {
            throw sourceChangedError("it had \(expected) records, and has \(batches.count)")
        }
        progress.finish("\(batches.count) revisions")
        return floor
    }

    /// The error for a source that changed between verification and import.
    private func sourceChangedError(_ reason: String) -> CommandError {
        .corrupt(file: source.file.path, reason: "it changed while it was read: \(reason)")
    }

    private func writeRevisions(
        _ floor: Int64?, on connection: Connection
    ) throws(StorageError) {
        let meta = MetaTable(connection: connection)
        if let floor { try meta.set(.revisionFloor, to: floor) }
        guard let compacted = source.compacted else { return }
        // If compaction removed the newest rows, the current revision is the compacted revision.
        if try KeyReader(connection: connection).currentRevision() < compacted {
            try meta.set(.revisionFloor, to: compacted)
        }
        if source.isCompacting {
            try Compactor(connection: connection).begin(at: compacted)
        } else {
            try meta.set(.compacted, to: compacted)
        }
    }
}

extension HistoryWriter {
    package func add(_ change: EtcdChange) throws(StorageError) {
        switch change {
        case .floor: break
        case .deletion(let key, let revision):
            try key.withUnsafeBytes { (key) throws(StorageError) in try delete(key, at: revision) }
        case .put(let put, let revision):
            let record = KeyRecord(
                revision: revision, createRevision: put.createRevision, version: put.version,
                lease: put.lease)
            try put.key.withUnsafeBytes { (key) throws(StorageError) in
                try put.value.withUnsafeBytes { (value) throws(StorageError) in
                    try self.put(key, record, value: value)
                }
            }
        }
    }
}
