// RangeCounter.swift: how many keys a range holds, counted in steps.
// Belongs here: counting, now or at an old revision. Never here: remembering counts (CountCache.swift), using them
// (TotalCounter.swift).
// Source: Rules.md R5, R6.

package import Etcd
package import Storage

extension RangeCursor {
    /// A pass over a request's bounds.
    package static func make(
        reader: KeyReader, bounds: KeyBounds, at revision: Int64?, values: ValueNeed
    ) throws(StorageError) -> RangeCursor {
        try bounds.withBounds { (key, end) throws(StorageError) -> RangeCursor in
            try RangeCursor(reader: reader, from: key, to: end, at: revision, values: values)
        }
    }
}

extension KeyReader {
    /// Where a step of a long read pauses that begins now.
    package var stepBound: ReadBudget {
        ReadBudget(
            of: self, work: RangeLimits.workPerStep, pageLoads: RangeLimits.pageLoadsPerStep)
    }
}

/// Counts the keys of a range.
final class RangeCounter {
    /// Rows that are counted in one go: some 25 pages, if keys are not long.
    private static let rowsPerCall = 1_000
    /// The same for long keys, whose pages all have to be read.
    private static let keyBytesPerCall = 4 << 20

    private let reader: KeyReader
    private let end: KeyBounds.End
    private var next: Bytes
    private let cursor: RangeCursor?
    /// Keys counted so far.
    private(set) var count: Int64 = 0

    init(reader: KeyReader, bounds: KeyBounds, revision: Int64?) throws(StorageError) {
        self.reader = reader
        end = bounds.end
        next = bounds.start
        guard let revision else {
            cursor = nil
            return
        }
        cursor = try RangeCursor.make(
            reader: reader, bounds: bounds, at: revision, values: .none)
    }

    /// Ends the statement between two steps, of which the next has to follow in the same transaction.
    func suspend() {
        cursor?.suspend()
    }

    /// Frees the statement of a count that is given up.
    func close() {
        cursor?.close()
    }

    /// Counts a bounded number of keys; true when all are counted.
    func step() throws(StorageError) -> Bool {
        let bound = reader.stepBound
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
        for _ in 0..<RangeLimits.rowsPerStep / Self.rowsPerCall {
            let bounds = KeyBounds(start: next, end: end)
            let part = try bounds.withBounds { (key, end) throws(StorageError) in
                try reader.countLive(
                    from: key, to: end, limit: Self.rowsPerCall, keyBytesMax: Self.keyBytesPerCall)
            }
            count += Int64(part.count)
            guard let lastKey = part.lastKey else { return true }
            next = Bytes(lastKey + [0])
            if reader.isPast(bound) { break }
        }
        return false
    }
}
