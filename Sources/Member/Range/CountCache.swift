// CountCache.swift: how many keys follow where a page of a list ended.
// Belongs here: remembering. Never here: counting (Range/RangeCounter.swift).
// Source: Rules.md R5: each page counts all keys from its start on, so that listing a large prefix
// by pages is quadratic in etcd; at one revision the next page's count is this one's less its keys. Filters do not
// change it.

package import Etcd

/// What an earlier page tells of how many keys a range holds.
package struct KnownCount: Equatable {
    /// The number of keys in the range and in `gap`.
    let count: Int64
    /// The keys between that page and the range, if there may be any.
    var gap: KeyBounds?
}

/// Counts that a client which lists by pages will ask for next; confined to an event loop.
package struct CountCache {
    private static let entriesMax = 64
    /// The keys of one entry, which nobody is charged for; pages with longer ones are counted again.
    private static let keyBytesMax = 4 << 10

    private struct Entry {
        let revision: Int64
        let continuation: RangeContinuation
        let end: KeyBounds.End
    }

    private var entries: [Entry] = []
    private var oldest = 0

    package init() {}

    /// Remembers the number of keys that follow a page.
    package mutating func insert(
        revision: Int64, end: KeyBounds.End, _ continuation: RangeContinuation
    ) {
        let endKey: Bytes? = if case .before(let key) = end { key } else { nil }
        let keyBytes =
            continuation.lastKey.count + continuation.nextKey.count + (endKey?.count ?? 0)
        guard keyBytes <= Self.keyBytesMax else { return }
        // A copy, which does not keep the request in memory.
        let end = endKey.map { KeyBounds.End.before(Bytes($0.array)) } ?? end
        let entry = Entry(revision: revision, continuation: continuation, end: end)
        if entries.count < Self.entriesMax {
            entries.append(entry)
        } else {
            entries[oldest] = entry
            oldest = (oldest + 1) % Self.entriesMax
        }
    }

    /// What is known of the number of keys in a range at a revision: from the page that ended there, or the last one
    /// before it.
    package func count(revision: Int64, bounds: KeyBounds) -> KnownCount? {
        // Such a range is empty, and the gap would reach past its end.
        if case .before(let end) = bounds.end, !(bounds.start < end) { return nil }
        var nearest: RangeContinuation?
        for entry in entries where entry.revision == revision && entry.end == bounds.end {
            let continuation = entry.continuation
            guard Bytes(continuation.lastKey) < bounds.start else { continue }
            if let nearest, !(Bytes(nearest.lastKey) < Bytes(continuation.lastKey)) { continue }
            nearest = continuation
        }
        guard let nearest else { return nil }
        let nextKey = Bytes(nearest.nextKey)
        // No key lies between the page's last and the next: any start there counts the same.
        guard nextKey < bounds.start else { return KnownCount(count: nearest.count) }
        return KnownCount(
            count: nearest.count, gap: KeyBounds(start: nextKey, end: .before(bounds.start)))
    }
}
