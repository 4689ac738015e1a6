// EtcdStore.swift: an etcd database: its buckets, its metadata, and full verification.
// Belongs here: reading. Never here: writing the data into tables (EtcdImporter).
// Source: etcd's storage/schema/bucket.go; etcdutl/snapshot/v3_snapshot.go (the checksum of snapshot status).

package import Bolt
internal import CChecksum
internal import Etcd
internal import Member
internal import Storage

/// A database file of etcd 3.4 to 3.7, open for reading; confined to one thread.
package final class EtcdStore {
    package let file: InputFile
    package let bolt: BoltDatabase
    /// The last Raft entry that was applied to the file; 0 if not recorded.
    let consistentIndex: UInt64
    let hasKeys: Bool
    /// Nil before etcd 3.6.
    let storageVersion: String?
    /// The revision of the latest compaction, finished or not; nil if there was none.
    package let compacted: Int64?
    /// Whether the latest compaction is unfinished, so that compacted rows may remain.
    let isCompacting: Bool
    /// The number of records in the bucket `key`; nil until `verify` has run.
    private(set) var recordCount: Int?

    private static let metaBucket = "meta"

    package init(_ file: InputFile) throws(CommandError) {
        self.file = file
        let bolt = try withFileErrors(file.path) { () throws(BoltError) in try BoltDatabase(file) }
        self.bolt = bolt
        var index: UInt64 = 0
        var version: String?
        var scheduled: Int64?
        var finished: Int64?
        try withFileErrors(file.path) { () throws(BoltError) in
            let hasKeys = try bolt.bucket("key") != nil
            let meta = try bolt.bucket(Self.metaBucket)
            while let meta, try meta.next() {
                switch String(decoding: meta.key, as: UTF8.self) {
                case "consistent_index":
                    guard let number = EtcdNumber.read(meta.value) else {
                        throw .corrupt(
                            page: meta.pageNumber, reason: "the consistent index is not a number")
                    }
                    index = number
                case "storageVersion": version = String(decoding: meta.value, as: UTF8.self)
                case "scheduledCompactRev": scheduled = try Self.revision(meta)
                case "finishedCompactRev": finished = try Self.revision(meta)
                default: continue
                }
            }
            // The output of the API v2 command "etcdctl backup" has no bucket `key`, so a consistent index is enough.
            guard hasKeys || index > 0 else {
                throw .unrecognizedFormat(reason: "a bbolt file without the bucket \"key\"")
            }
        }
        consistentIndex = index
        hasKeys = try withFileErrors(file.path) { () throws(BoltError) in
            try bolt.bucket("key")?.next() ?? false
        }
        storageVersion = version
        compacted = [scheduled, finished].compactMap { $0 }.max()
        isCompacting = (scheduled ?? 0) > (finished ?? 0)
        try checkVersion()
        if let corruption = bolt.metaCorruption {
            Console.warn(
                "martlet: \(file.path): one of its two meta pages is corrupt (\(corruption)); the other "
                    + "one points to transaction \(bolt.transaction), which is used")
        }
    }

    private static func revision(_ cursor: BoltCursor) throws(BoltError) -> Int64 {
        guard let parsed = EtcdRevision(cursor.value), parsed.main < EtcdChange.mainMax else {
            throw .corrupt(page: cursor.pageNumber, reason: "a compacted revision is malformed")
        }
        return parsed.main
    }

    private func checkVersion() throws(CommandError) {
        guard let storageVersion else { return }
        let parts = storageVersion.split(separator: ".").compactMap { Int($0) }
        guard parts.count == 3, parts[0] == 3, parts[1] <= 7 else {
            throw .refused(
                "\(file.path) is from etcd \(storageVersion); this version reads 3.4 to 3.7. In etcd, "
                    + "\"etcdutl migrate --target-version 3.7\" downgrades it")
        }
    }

    /// The revision of the last change, or 1; reads every key, because a `BoltCursor` only moves forward.
    func lastRevision() throws(CommandError) -> Int64 {
        try withFileErrors(file.path) { () throws(BoltError) in
            var revision: Int64 = 1
            let changes = try bolt.bucket("key")
            while let changes, try changes.next() {
                revision = try EtcdChange(changes).revision.main
            }
            return revision
        }
    }

    func leases() throws(BoltError) -> [LeaseRow] {
        var rows: [LeaseRow] = []
        guard let cursor = try bolt.bucket("lease") else { return [] }
        while try cursor.next() {
            let lease: EtcdLease = try cursor.message("a lease")
            let validTTLs = 1...Executor.leaseTTLMax
            guard lease.id != 0, validTTLs.contains(lease.ttl),
                lease.remaining <= validTTLs.upperBound
            else {
                throw .corrupt(
                    page: cursor.pageNumber,
                    reason:
                        "lease \(lease.id) has \(lease.ttl) seconds, \(lease.remaining) of them left"
                )
            }
            rows.append(
                LeaseRow(
                    id: lease.id, timeToLive: lease.ttl,
                    remaining: lease.remaining > 0 ? lease.remaining : lease.ttl))
        }
        return rows
    }

    /// Verifies every page and record, and returns summary statistics.
    package func verify(isQuiet: Bool) throws(CommandError) -> MartletImage.Summary {
        let progress = Progress("checking the database", total: bolt.pageCount, isQuiet: isQuiet)
        var stats = EtcdBucketStats()
        try withFileErrors(file.path) { () throws(BoltError) in
            let buckets = try bolt.buckets()
            var pages: UInt64 = 0
            while try buckets.next() {
                let name = Array(buckets.key)
                stats.begin(name)
                let entries = try buckets.openBucket()
                while try entries.next() {
                    try stats.add(entries)
                    progress.update(pages + entries.pagesRead)
                }
                pages += entries.pagesRead
            }
        }
        recordCount = stats.records
        progress.finish("\(stats.records) records, revision \(stats.revision)")
        return MartletImage.Summary(
            hash: stats.hash, revision: stats.revision, totalKeys: Int64(stats.live.count),
            totalSize: bolt.pageCount * UInt64(bolt.meta.pageSize), version: storageVersion ?? "")
    }
}

/// Counts and hashes the entries of all buckets in order.
private struct EtcdBucketStats {
    private var checksum: UInt32 = 0
    private var isKeys = false
    /// The revision of the previous record, for the order check; real records start at revision 1.
    private var last = PackedRevision.last(of: 0)
    var revision: Int64 = 1
    var records = 0
    /// Hashes of the live keys, which cost 16 bytes per key regardless of its length.
    var live: Set<Int> = []

    var hash: UInt32 { checksum }

    mutating func begin(_ name: [UInt8]) {
        name.withUnsafeBytes { feed($0) }
        isKeys = name.elementsEqual("key".utf8)
    }

    mutating func add(_ cursor: BoltCursor) throws(BoltError) {
        guard !cursor.isBucket else {
            throw .corrupt(page: cursor.pageNumber, reason: "a bucket within a bucket")
        }
        feed(cursor.key)
        feed(cursor.value)
        guard isKeys else { return }
        records += 1
        let change = try EtcdChange(cursor)
        guard change.revision > last else {
            throw .corrupt(
                page: cursor.pageNumber,
                reason:
                    "a change of revision \(change.revision.main) is out of sequence")
        }
        last = change.revision
        revision = last.main
        switch change {
        case .put(let record, _): live.insert(record.key.hashValue)
        case .deletion(let key, _): live.remove(key.hashValue)
        case .floor: break
        }
    }

    private mutating func feed(_ bytes: UnsafeRawBufferPointer) {
        checksum = martlet_crc32c(checksum, bytes.baseAddress, bytes.count)
    }
}
