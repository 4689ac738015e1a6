// RaftLog.swift: the suffix of the log that `RaftNode` holds in memory.
// Belongs here: looking up entries by index. Never here: commit and save tracking (RaftNode), disk I/O.
// Source: Raft paper §5.3. Invariant: indexes follow `base` without gaps, and terms never decrease.

/// The in-memory entries, which follow `base`.
struct RaftLog: Sendable {
    /// The last entry dropped from memory; appends to followers need its term for the consistency check.
    private(set) var base: EntryID

    /// The last entry; `base` if the log is empty.
    private(set) var last: EntryID

    /// The sum of `Entry.byteCount` over the entries in memory.
    private(set) var byteCount = 0

    private var ring = EntryRing()

    init(base: EntryID) {
        self.base = base
        self.last = base
    }

    /// The term at an index; nil if the index is before `base` or after `last`.
    func term(at index: LogIndex) -> Term? {
        if index == last.index { return last.term }
        if index == base.index { return base.term }
        guard index > base.index, index < last.index else { return nil }
        return ring[offset(of: index)].id.term
    }

    /// The entry at an index; traps if the entry is not in memory.
    subscript(index: LogIndex) -> Entry {
        precondition(index > base.index, "entry \(index.rawValue) was dropped")
        precondition(index <= last.index, "entry \(index.rawValue) is past \(last.index.rawValue)")
        return ring[offset(of: index)]
    }

    mutating func append(_ entry: Entry) {
        precondition(
            entry.id.index == last.index.next,
            "entry \(entry.id.index.rawValue) does not follow \(last.index.rawValue)")
        precondition(
            entry.id.term >= last.term,
            "term \(entry.id.term.rawValue) falls below \(last.term.rawValue)")
        ring.append(entry)
        last = entry.id
        byteCount += entry.byteCount
    }

    /// Removes the entries after `index`, which must not precede `base`; returns their size in bytes.
    mutating func truncate(after index: LogIndex) -> Int {
        precondition(index >= base.index, "cannot cut before \(base.index.rawValue)")
        let before = byteCount
        while last.index > index {
            byteCount -= ring[ring.count - 1].byteCount
            ring.removeLast()
            last = ring.count == 0 ? base : ring[ring.count - 1].id
        }
        return before - byteCount
    }

    /// Drops the oldest entries, but none after `index`, until at most `bytesMax` bytes remain.
    mutating func drop(through index: LogIndex, toFit bytesMax: Int) {
        while byteCount > bytesMax, base.index < index, ring.count > 0 {
            let oldest = ring[0]
            byteCount -= oldest.byteCount
            base = oldest.id
            ring.removeFirst()
        }
    }

    /// The entries from `start` that fit into `bytesMax`; at least one unless `start` is past the end.
    func entries(from start: LogIndex, bytesMax: Int) -> [Entry] {
        guard start <= last.index else { return [] }
        var end = start
        var bytes = self[start].byteCount
        while end < last.index {
            bytes += self[end.next].byteCount
            guard bytes <= bytesMax else { break }
            end = end.next
        }
        return entries(in: start..<end.next)
    }

    func entries(in range: Range<LogIndex>) -> [Entry] {
        let count = range.upperBound.distance(from: range.lowerBound)
        var result: [Entry] = []
        result.reserveCapacity(count)
        for offset in 0..<count { result.append(self[range.lowerBound.advanced(by: offset)]) }
        return result
    }

    /// The last entry at or before `index` whose term is at most `term`; `base` if there is none in memory.
    ///
    /// No later entry up to `index` can match an entry of that term (§5.3, fast backtracking).
    func lastEntryID(atOrBefore index: LogIndex, notAbove term: Term) -> EntryID {
        var candidate = min(index, last.index)
        while candidate > base.index {
            let id = self[candidate].id
            if id.term <= term { return id }
            candidate = candidate.previous
        }
        return base
    }

    private func offset(of index: LogIndex) -> Int { index.distance(from: base.index) - 1 }
}
