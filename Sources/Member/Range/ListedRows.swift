// ListedRows.swift: the rows of a Range response (a list), collected to learn its size before it is encoded.
// Belongs here: sorting, the limit, and bounding the memory for both. Never here: encoding (RangeOperation.swift).
// Source: Rules.md R4, R9-R13.

internal import Etcd
internal import Storage

/// Collects rows in key order, then yields them in the requested order, each identified by its revision.
struct ListedRows {
    private struct Item {
        let revision: PackedRevision
        let sortKey: Int64
        let size: Int32
        /// The row's position in key order, which is also its index in `values`.
        var ordinal: Int32
    }

    private let request: RangeRequest
    /// The maximum number of rows in the response.
    var rowsMax: Int
    /// The maximum number of revisions kept in memory for a list in key order.
    private let revisionsMax: Int
    private var items: [Item] = []
    private var values: [[UInt8]] = []
    private(set) var valueBytes = 0
    /// The memory use above which a sorted list next drops the rows beyond the request's limit.
    private var pruneBytes = 256 << 10

    private var revisions: [PackedRevision] = []
    private var position = 0
    /// The rows that did not fit in `revisions` (their first key and count); they are scanned again when needed.
    private var rowsToRescan: (key: Bytes, count: Int)?
    /// The encoded size of all rows.
    private(set) var byteCount = 0
    /// Whether the request's limit excluded any rows.
    private(set) var isTruncated = false

    init(_ request: RangeRequest, revisionsMax: Int) {
        self.request = request
        self.revisionsMax = revisionsMax
        rowsMax = request.limit > 0 ? Int(request.limit) : .max
    }

    var heldBytes: Int {
        (items.capacity * MemoryLayout<Item>.stride) + revisions.capacity
            * MemoryLayout<PackedRevision>.stride
            + valueBytes + values.count * 64
    }

    mutating func add(_ cursor: RangeCursor) throws(StorageError) {
        let record = cursor.record
        let valueCount = request.keysOnly ? 0 : cursor.valueCount
        let empty = UnsafeRawBufferPointer(start: nil, count: 0)
        let body =
            KeyValueView(key: cursor.key, record: record, value: empty).bodySize
            + WireSize.bytes(5, valueCount)
        let size = WireSize.lengthDelimited(2, body)
        guard !request.isInKeyOrder else { return addInOrder(cursor, size: size) }
        if request.sortTarget == .value {
            values.append(try cursor.withValue { Array($0) })
            valueBytes += values[values.count - 1].count
        }
        items.append(
            Item(
                revision: record.revision, sortKey: request.sortKey(of: record), size: Int32(size),
                ordinal: Int32(items.count)))
        if items.count > rowsMax, sortedBytes > pruneBytes { prune() }
    }

    private var sortedBytes: Int { items.count * MemoryLayout<Item>.stride + valueBytes }

    private mutating func addInOrder(_ cursor: RangeCursor, size: Int) {
        guard revisions.count + (rowsToRescan?.count ?? 0) < rowsMax else {
            isTruncated = true
            return
        }
        byteCount += size
        if revisions.count < revisionsMax { return revisions.append(cursor.record.revision) }
        if rowsToRescan == nil { rowsToRescan = (Bytes(Array(cursor.key)), 0) }
        rowsToRescan?.count += 1
    }

    /// Drops the rows that can no longer be within the limit.
    private mutating func prune() {
        sortAndCut()
        items.sort { $0.ordinal < $1.ordinal }
        if !values.isEmpty { values = items.map { values[Int($0.ordinal)] } }
        for index in items.indices { items[index].ordinal = Int32(index) }
        valueBytes = values.reduce(0) { $0 + $1.count }
        pruneBytes = max(pruneBytes, sortedBytes / 2 * 3)
    }

    private mutating func sortAndCut() {
        let descending = request.sortOrder == .descend
        switch request.sortTarget {
        case .key: items.reverse()
        case .value:
            let values = values
            items.sort { left, right in
                let a = values[Int(left.ordinal)]
                let b = values[Int(right.ordinal)]
                if a == b { return left.ordinal < right.ordinal }
                return Bytes(a) < Bytes(b) ? !descending : descending
            }
        default:
            items.sort { left, right in
                if left.sortKey == right.sortKey { return left.ordinal < right.ordinal }
                return (left.sortKey < right.sortKey) != descending
            }
        }
        guard items.count > rowsMax else { return }
        items.removeSubrange(rowsMax...)
        isTruncated = true
    }

    /// Sorts the rows and applies the limit; call this after the last `add`.
    mutating func finish() {
        guard !request.isInKeyOrder else { return }
        sortAndCut()
        byteCount = items.reduce(0) { $0 + Int($1.size) }
        revisions = items.map(\.revision)
        items = []
        values = []
        valueBytes = 0
    }

    var hasMore: Bool { position < revisions.count || rowsToRescan != nil }

    /// Returns the next row's revision; nil if the remaining rows need another scan but `revision` has been compacted.
    ///
    /// It is the next one until `advance` is called.
    mutating func peek(
        on reader: KeyReader, at revision: Int64
    ) throws(StorageError) -> PackedRevision? {
        if position == revisions.count { try rescanRows(on: reader, at: revision) }
        guard position < revisions.count else { return nil }
        return revisions[position]
    }

    mutating func advance() { position += 1 }

    /// The rows that `peek` yields next.
    func upcoming(at revision: Int64) -> UpcomingRows {
        if position == revisions.count, let (key, count) = rowsToRescan {
            let rest = KeyBounds(start: key, end: request.bounds.end)
            return .keys([
                UpcomingRows.Keys(
                    bounds: rest, revision: revision, values: .none, count: Int64(count))
            ])
        }
        return .changes(
            Array(revisions[position...].prefix(UpcomingRows.batchRowsMax)),
            request.keysOnly ? .length : .full)
    }

    private mutating func rescanRows(on reader: KeyReader, at revision: Int64) throws(StorageError)
    {
        guard let (key, count) = rowsToRescan,
            try MetaTable(connection: reader.connection).value(.compacted) ?? 0 <= revision
        else { return }
        let cursor = try RangeCursor.make(
            reader: reader, bounds: KeyBounds(start: key, end: request.bounds.end), at: revision,
            values: .none)
        defer { cursor.close() }
        // Nothing changes before the scan has ended, because it may stop at an uncached page.
        var found: [PackedRevision] = []
        while found.count < count, try cursor.next() {
            guard request.keeps(cursor.record) else { continue }
            guard found.count < min(revisionsMax, RangeLimits.rowsPerStep / 5) else {
                rowsToRescan = (Bytes(Array(cursor.key)), count - found.count)
                revisions = found
                position = 0
                return
            }
            found.append(cursor.record.revision)
        }
        guard found.count == count else { throw RangeOperation.missingChangeError }
        revisions = found
        position = 0
        rowsToRescan = nil
    }
}
