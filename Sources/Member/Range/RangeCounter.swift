// RangeCounter.swift: counts the keys of a range, in steps.
// Belongs here: counting at the current or an old revision. Never here: caching counts (CountCache.swift), using them
// (TotalCounter.swift).
// Source: Rules.md R5, R6.

package import Etcd
package import Storage

extension RangeCursor {
    package static func make(
        reader: KeyReader, bounds: KeyBounds, at revision: Int64?, values: ValueNeed
    ) throws(StorageError) -> RangeCursor {
        try bounds.withBounds { (key, end) throws(StorageError) -> RangeCursor in
            try RangeCursor(reader: reader, from: key, to: end, at: revision, values: values)
        }
    }
}

extension KeyReader {
    /// The work budget for a step of a long read that starts now.
    package var stepBudget: ReadBudget {
        ReadBudget(
            of: self, work: RangeLimits.workPerStep, pageLoads: RangeLimits.pageLoadsPerStep)
    }
}

final class RangeCounter {
    /// The rows counted per query: about 25 database pages if the keys are short.
    private static let rowsPerQuery = 1_000
    /// The key bytes counted per query, which limits the pages read for long keys.
    private static let keyBytesPerQuery = 4 << 20

    private let reader: KeyReader
    private let end: KeyBounds.End
    private let revision: Int64?
    private var next: Bytes
    private let cursor: RangeCursor?
    private(set) var count: Int64 = 0

    init(reader: KeyReader, bounds: KeyBounds, revision: Int64?) throws(StorageError) {
        self.reader = reader
        self.revision = revision
        end = bounds.end
        next = bounds.start
        guard let revision else {
            cursor = nil
            return
        }
        cursor = try RangeCursor.make(
            reader: reader, bounds: bounds, at: revision, values: .none)
    }

    /// Resets the SQL statement between steps; the next step must run in the same transaction.
    func suspend() {
        cursor?.suspend()
    }

    /// See `RangeOperation.rewind`.
    func rewind() throws(StorageError) -> UpcomingRows {
        if let cursor { next = Bytes(try cursor.rewind()) }
        let rest = KeyBounds(start: next, end: end)
        return .keys([UpcomingRows.Keys(bounds: rest, revision: revision, values: .none)])
    }

    /// Releases the SQL statement of an abandoned count.
    func close() {
        cursor?.close()
    }

    /// Counts a bounded number of keys; true when all are counted.
    func step() throws(StorageError) -> Bool {
        let bound = reader.stepBudget
        if let cursor {
            for _ in 0..<RangeLimits.rowsPerStep {
                switch try cursor.move(until: bound) {
                case .key: count += 1
                case .paused: return false
                case .end: return true
                }
            }
            return false
        }
        for _ in 0..<RangeLimits.rowsPerStep / Self.rowsPerQuery {
            let bounds = KeyBounds(start: next, end: end)
            let part = try bounds.withBounds { (key, end) throws(StorageError) in
                try reader.countLive(
                    from: key, to: end, limit: Self.rowsPerQuery, keyBytesMax: Self.keyBytesPerQuery
                )
            }
            count += Int64(part.count)
            guard let lastKey = part.lastKey else { return true }
            next = Bytes(lastKey + [0])
            if reader.isPast(bound) { break }
        }
        return false
    }
}
