// TotalCounter.swift: computes a range's total key count after one page of it has been read.
// Belongs here: choosing which keys to count. Never here: counting (RangeCounter.swift), caching (CountCache.swift).
// Source: Rules.md R5. Each page reports the number of keys from its start to the range's end. If this event loop has
// cached that count for an earlier page, only the keys since that page (the gap) are counted and subtracted. So even if
// a client spreads its page requests over several members, each member counts each key about once.

internal import Etcd
internal import Storage

final class TotalCounter {
    /// The largest gap to count, as a multiple of the current page's size.
    ///
    /// If the gap is larger, the keys after the current page are counted instead, because there may be fewer of them.
    private static let gapPagesMax: Int64 = 32

    private enum Phase {
        /// Counts the keys in the gap, to subtract them from the cached count `known`.
        case gap(RangeCounter, known: Int64)
        /// Counts the keys after the current page.
        case remainder(RangeCounter)
    }

    private let reader: KeyReader
    private let revision: Int64?
    private let seen: Int64
    private let remainder: KeyBounds
    private var phase: Phase

    /// - Parameters:
    ///   - seen: The number of keys in the current page.
    ///   - remainder: The part of the range after the current page.
    ///   - known: The count derived from an earlier page, if any.
    init(
        reader: KeyReader, revision: Int64?, seen: Int64, remainder: KeyBounds, known: KnownCount?
    ) throws(StorageError) {
        self.reader = reader
        self.revision = revision
        self.seen = seen
        self.remainder = remainder
        if let known, let gap = known.gap {
            let counter = try RangeCounter(reader: reader, bounds: gap, revision: revision)
            phase = .gap(counter, known: known.count)
        } else {
            phase = .remainder(
                try RangeCounter(reader: reader, bounds: remainder, revision: revision))
        }
    }

    /// Counts a bounded number of keys; nil until the total is known.
    func step() throws(StorageError) -> Int64? {
        switch phase {
        case .gap(let counter, let known):
            if try counter.step() { return known - counter.count }
            if counter.count > Self.gapPagesMax * seen {
                counter.close()
                phase = .remainder(
                    try RangeCounter(reader: reader, bounds: remainder, revision: revision))
            }
            return nil
        case .remainder(let counter):
            return try counter.step() ? seen + counter.count : nil
        }
    }

    private var counter: RangeCounter {
        switch phase {
        case .gap(let counter, _), .remainder(let counter): counter
        }
    }

    /// Resets the SQL statement between steps; the next step must run in the same transaction.
    func suspend() {
        counter.suspend()
    }

    /// See `RangeOperation.rewind`.
    func rewind() throws(StorageError) -> UpcomingRows { try counter.rewind() }

    /// Releases the SQL statement of an abandoned count.
    func close() {
        counter.close()
    }
}
