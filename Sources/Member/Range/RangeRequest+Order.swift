// RangeRequest+Order.swift: what a request's order, limit and filters mean.
// Belongs here: the rules that need no store. Never here: reading.
// Source: Rules.md R4, R9-R11, R13.

internal import Etcd
package import Storage

extension RangeRequest {
    package var hasFilters: Bool {
        minModRevision != 0 || maxModRevision != 0 || minCreateRevision != 0
            || maxCreateRevision != 0
    }

    /// Whether the result is in ascending key order; as in etcd, an unknown sort order means no sorting (Rules.md R12).
    package var isInKeyOrder: Bool {
        !sortOrder.isKnown || sortTarget == .key && sortOrder != .descend
    }

    /// Whether the result is unfiltered and in key order, so that rows can be encoded as they are read.
    package var isPlain: Bool { isInKeyOrder && !hasFilters }

    /// The number of rows to fetch before sorting; nil if all are needed, to filter or to sort them (Rules.md R10).
    ///
    /// As in etcd, a request with a sort target but no sort order sorts only the first `limit + 1` keys.
    var fetchLimit: Int64? {
        guard limit > 0, !hasFilters, sortOrder == .none || isPlain else { return nil }
        return limit == .max ? nil : limit + 1
    }

    /// Whether the filters let a key pass (Rules.md R9, R13).
    func keeps(_ record: KeyRecord) -> Bool {
        let modified = record.revision.main
        if maxModRevision != 0, modified > maxModRevision { return false }
        if minModRevision != 0, modified < minModRevision { return false }
        if maxCreateRevision != 0, record.createRevision > maxCreateRevision { return false }
        if minCreateRevision != 0, record.createRevision < minCreateRevision { return false }
        return true
    }

    /// The value by which a key is sorted, for numeric sort targets.
    func sortKey(of record: KeyRecord) -> Int64 {
        switch sortTarget {
        case .version: record.version
        case .create: record.createRevision
        case .mod: record.revision.main
        default: 0
        }
    }
}

extension KeyValueView {
    @inline(__always)
    package init(
        key: UnsafeRawBufferPointer, record: KeyRecord, value: UnsafeRawBufferPointer
    ) {
        self.init(
            key: key, createRevision: record.createRevision, modRevision: record.revision.main,
            version: record.version, value: value, lease: record.lease)
    }
}
