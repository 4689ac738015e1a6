// EtcdChange.swift: one validated record of etcd's bucket `key`.
// Belongs here: record validation. Never here: iterating over the bucket (EtcdStore), tables (EtcdImporter).
// Source: Rules.md M6 (the record), S1, S2.

package import Bolt
package import Etcd
internal import Member
package import Storage

/// A change as etcd stored it.
package enum EtcdChange {
    case put(WireKeyValue, at: PackedRevision)
    case deletion(key: Bytes, at: PackedRevision)
    /// An empty record, which a restore wrote to bump the revision.
    case floor(main: Int64)

    /// The exclusive upper bound of main revisions that Martlet can store.
    static let mainMax: Int64 = 1 << 42
    /// Far above any real key version, and far below the point where the stored number would overflow.
    static let versionMax: Int64 = 1 << 40

    /// Decodes and validates the record at the cursor.
    package init(_ cursor: BoltCursor) throws(BoltError) {
        let page = cursor.pageNumber
        func corruptionError(_ reason: String) -> BoltError { .corrupt(page: page, reason: reason) }
        guard !cursor.isBucket, let revision = EtcdRevision(cursor.key) else {
            throw corruptionError("a key of \(cursor.key.count) bytes is not a revision")
        }
        guard revision.main < Self.mainMax,
            revision.sub < Int64(PackedRevision.changesPerRequestMax)
        else {
            throw corruptionError("revision \(revision.main).\(revision.sub) is too large")
        }
        let packed = PackedRevision(main: revision.main, sub: revision.sub)
        guard !cursor.value.isEmpty else {
            self = .floor(main: revision.main)
            return
        }
        let record: WireKeyValue
        do throws(WireError) {
            record = try WireKeyValue(decoding: Array(cursor.value))
        } catch {
            throw corruptionError(
                "the record of revision \(revision.main).\(revision.sub): \(error)")
        }
        guard !record.key.isEmpty else {
            throw corruptionError(
                "the record of revision \(revision.main).\(revision.sub) has no key")
        }
        if revision.isTombstone {
            self = .deletion(key: record.key, at: packed)
            return
        }
        guard record.modRevision == revision.main, record.createRevision > 0,
            record.createRevision <= revision.main, record.version > 0,
            record.version <= Self.versionMax
        else {
            throw corruptionError(
                "the record of revision \(revision.main).\(revision.sub) says that it was created at "
                    + "\(record.createRevision), changed at \(record.modRevision), version "
                    + "\(record.version)")
        }
        self = .put(record, at: packed)
    }

    var revision: PackedRevision {
        switch self {
        case .put(_, let revision), .deletion(_, let revision): revision
        case .floor(let main): PackedRevision(main: main)
        }
    }
}
