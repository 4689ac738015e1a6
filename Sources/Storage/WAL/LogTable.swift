// LogTable.swift: the in-memory index of the log, 8 bytes per entry.
// Belongs here: mapping an entry index to its location and term. Never here: files, locks.
// Invariants: one location per index from base + 1 to last; terms never decrease along the log.

internal import BinarySearch
internal import DequeModule

struct LogLocation: Equatable {
    /// The segment file's sequence number in the upper 32 bits, and the byte offset in that file in the lower 32.
    let packed: UInt64

    init(sequence: UInt64, offset: Int) {
        precondition(sequence < 1 << 32 && offset < 1 << 32, "segment \(sequence), byte \(offset)")
        packed = sequence << 32 | UInt64(offset)
    }

    var sequence: UInt64 { packed >> 32 }
    var offset: Int { Int(packed & 0xffff_ffff) }
}

/// The location of every entry, and the entries' terms in run-length encoding.
struct LogTable {
    /// The index before the first entry, and its term.
    private(set) var base: UInt64
    private(set) var baseTerm: UInt64
    /// The locations of the entries after `base`.
    private var locations: Deque<LogLocation> = []
    /// One run of entries for each term, ascending; the first run may begin before `base`.
    private var runs: [Run] = []

    private struct Run {
        var first: UInt64
        var term: UInt64
    }

    init(base: UInt64, baseTerm: UInt64) {
        self.base = base
        self.baseTerm = baseTerm
    }

    var last: UInt64 { base + UInt64(locations.count) }
    var lastTerm: UInt64 { runs.last?.term ?? baseTerm }

    mutating func append(index: UInt64, term: UInt64, location: LogLocation) {
        precondition(index == last + 1, "entry \(index) after \(last)")
        precondition(term >= lastTerm, "term \(term) after \(lastTerm)")
        locations.append(location)
        if runs.last?.term != term { runs.append(Run(first: index, term: term)) }
    }

    mutating func truncate(after index: UInt64) {
        precondition(index >= base && index <= last, "cut after \(index) in \(base)...\(last)")
        locations.removeLast(Int(last - index))
        while let run = runs.last, run.first > index { runs.removeLast() }
    }

    mutating func reset(to index: UInt64, term: UInt64) {
        self = LogTable(base: index, baseTerm: term)
    }

    mutating func drop(through index: UInt64) {
        guard index > base else { return }
        precondition(index <= last, "drop through \(index) of \(last)")
        let term = self.term(of: index)
        locations.removeFirst(Int(index - base))
        base = index
        baseTerm = term ?? baseTerm
        // Keep the run that covers `base`, because it may extend to later entries.
        let stale = runs.prefix { $0.first <= index }.count
        if stale > 1 { runs.removeFirst(stale - 1) }
        if base == last { runs.removeAll() }
    }

    func location(of index: UInt64) -> LogLocation? {
        guard index > base && index <= last else { return nil }
        return locations[Int(index - base) - 1]
    }

    func term(of index: UInt64) -> UInt64? {
        guard index >= base && index <= last else { return nil }
        guard index > base else { return baseTerm }
        let count = runs.indices.partitionPoint { runs[$0].first <= index }
        return count == 0 ? baseTerm : runs[count - 1].term
    }
}
