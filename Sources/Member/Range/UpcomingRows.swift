// UpcomingRows.swift: reads the rows that an interrupted read needs next, so that it finds their pages cached.
// Belongs here: their order, and how many are read at once. Never here: threads and retries (ColdRead.swift).
// Invariant: the results are discarded. Reading the newest state instead of the read's own can thus only cost time.

package import Etcd
package import Storage

/// The rows that a read needs next.
package enum UpcomingRows: Equatable, Sendable {
    /// The first `count` keys of a range.
    package struct Keys: Equatable, Sendable {
        var bounds: KeyBounds
        /// Nil for the newest state.
        let revision: Int64?
        let values: ValueNeed
        var count = Int64.max
    }

    case keys([Keys])
    case changes([PackedRevision], ValueNeed)
    /// The next `count` changes, with the values of `keys`, and the previous values of `previous`.
    case history(from: PackedRevision, count: Int, keys: [KeyBounds], previous: [KeyBounds])

    /// The rows whose revisions are looked up together.
    static let batchRowsMax = 128

    /// The rows that a read-only transaction may need in either branch.
    ///
    /// - Parameter newest: the store's revision; nothing has checked the revisions of the branch that is not taken.
    package init(_ txn: TxnRequest, newest: Int64) {
        var ranges = txn.compare.map {
            Keys(
                bounds: KeyBounds(key: $0.key, rangeEnd: $0.rangeEnd), revision: nil,
                values: $0.target == .value ? .full : .none)
        }
        for case .range(let request) in txn.success + txn.failure where request.revision <= newest {
            let revision = request.revision > 0 ? request.revision : nil
            if !request.keysOnly, !request.countOnly {
                ranges.append(
                    Keys(
                        bounds: request.bounds, revision: revision, values: .full,
                        count: request.fetchLimit ?? .max))
            }
            ranges.append(Keys(bounds: request.bounds, revision: revision, values: .none))
        }
        self = .keys(ranges)
    }

    /// Reads a bounded number of these rows on a new connection, and waits for the disk; any thread.
    package func readAhead(on pages: PageStore) throws(StorageError) {
        let loader = try RowLoader(pages)
        switch self {
        case .keys(let ranges):
            for range in ranges { try loader.load(range) }
        case .changes(let revisions, let values):
            try loader.load(revisions, values)
        case .history(let start, let count, let keys, let previous):
            let cursor = try ChangeCursor(reader: loader.reader, from: start)
            defer { cursor.close() }
            for _ in 0..<count {
                guard loader.hasBudget, try cursor.next() else { break }
                let key = Bytes(Array(cursor.key))
                if keys.contains(where: { $0.contains(key) }) { _ = try cursor.value() }
                if previous.contains(where: { $0.contains(key) }) {
                    try loader.read(cursor.previous, .full)
                }
            }
        }
    }
}

/// Reads rows until its budget is used up, so that the reads of other clients get their turn.
private struct RowLoader {
    let reader: KeyReader
    private let pages: PageStore
    private let budget: ReadBudget
    /// The requests that the disk gets at once; a sync of the WAL may have to wait for all of them.
    private let depth: Int
    private let batchRows: Int

    /// A row is a leaf of `log`, a leaf of `value_base`, and perhaps overflow pages, which mostly follow each other.
    private static let roundsMax = 3

    init(_ pages: PageStore) throws(StorageError) {
        self.pages = pages
        reader = KeyReader(connection: try pages.openReader().connection)
        // The preload gets a hundred pages for each request, so it should have most of the disk's time.
        (depth, batchRows) =
            pages.fileCache.state == .preloading ? (1, 16) : (4, UpcomingRows.batchRowsMax)
        budget = ReadBudget(
            of: reader, work: 10 * RangeLimits.workPerStep, pageLoads: 3 * batchRows)
    }

    var hasBudget: Bool { !reader.isPast(budget) }

    func load(_ keys: UpcomingRows.Keys) throws(StorageError) {
        var rest = keys
        while rest.count > 0, hasBudget {
            let cursor = try RangeCursor.make(
                reader: reader, bounds: rest.bounds, at: keys.revision, values: .none)
            let wanted = Int(min(rest.count, Int64(batchRows)))
            var revisions: [PackedRevision] = []
            while revisions.count < wanted, try cursor.move(until: budget) == .key {
                revisions.append(cursor.record.revision)
            }
            if revisions.count == wanted, keys.bounds.end != .single {
                rest.bounds = KeyBounds(start: Bytes(Array(cursor.key) + [0]), end: keys.bounds.end)
                rest.count -= Int64(wanted)
            } else {
                rest.count = 0
            }
            cursor.close()
            try load(revisions, keys.values)
        }
    }

    /// Reads changes in the order in which they are needed, `depth` at a time.
    func load(_ revisions: [PackedRevision], _ values: ValueNeed) throws(StorageError) {
        guard values != .none else { return }
        for start in stride(from: 0, to: revisions.count, by: depth) where hasBudget {
            var missing = Array(revisions[start...].prefix(depth))
            // An attempt that stops at a page has also asked the disk for it, so these requests overlap.
            for round in 0...Self.roundsMax {
                var awaited: [UInt32] = []
                for revision in exchange(&missing, with: []) {
                    let attempt = try reader.connection.attempt(waits: round == Self.roundsMax) {
                        () throws(StorageError) in try read(revision, values)
                    }
                    guard case .uncached(let page) = attempt else { continue }
                    missing.append(revision)
                    awaited.append(page)
                }
                for page in awaited { _ = pages.preload(from: page) }
            }
        }
    }

    func read(_ revision: PackedRevision, _ values: ValueNeed) throws(StorageError) {
        if values == .full {
            _ = try reader.withChange(at: revision) { _, _, _ in true }
        } else {
            _ = try reader.withRecord(at: revision) { _, _, _ in true }
        }
    }
}
