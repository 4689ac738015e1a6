// TotalCounter.swift: the number of keys in a range of which a page has been read.
// Belongs here: which keys have to be counted for that. Never here: counting them (RangeCounter.swift), remembering
// (CountCache.swift).
// Source: Rules.md R5. Invariant: a client that asks several members for its pages by turns has each of them
// count each key about once, and not all the rest for every page.

internal import Etcd
internal import Storage

/// Finds out how many keys a range holds, in steps.
final class TotalCounter {
    /// Pages of a list that other loops and members may have been asked for between two of this one's.
    ///
    /// Beyond, what follows the page is counted after all: the end of the range may be nearer than the earlier page.
    private static let pagesBetweenMax: Int64 = 32

    private enum Phase {
        /// Counts the keys between an earlier page and the range; with them it holds `known`.
        case gap(RangeCounter, known: Int64)
        /// Counts what follows the page.
        case remainder(RangeCounter)
    }

    private let reader: KeyReader
    private let revision: Int64?
    private let seen: Int64
    private let remainder: KeyBounds
    private var phase: Phase

    /// Begins to count.
    ///
    /// - Parameters:
    ///   - seen: The number of keys in the page.
    ///   - remainder: The rest of the range.
    ///   - known: What an earlier page tells.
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
            if counter.count > Self.pagesBetweenMax * seen {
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

    /// Ends the statement between two steps, of which the next has to follow in the same transaction.
    func suspend() {
        counter.suspend()
    }

    /// Frees the statement of a count that is given up.
    func close() {
        counter.close()
    }
}
