// CountCache.swift: caches the number of keys that remain after a page of a paginated list.
// Belongs here: the cache. Never here: counting (Range/RangeCounter.swift).
// Source: Rules.md R5: each page reports the count of all keys from its start, so paginating a large prefix is
// quadratic in etcd. At a fixed revision, the next page's count is this page's count minus its keys, whatever the
// filters.

package import Etcd

/// A range's key count as derived from an earlier page.
package struct KnownCount: Equatable {
    /// The number of keys in the range and in `gap`.
    let count: Int64
    /// The interval between the earlier page and the range's start; nil if it is known to contain no keys.
    var gap: KeyBounds?
}

/// The counts that paginating clients will need for their next pages; confined to an event loop.
package struct CountCache {
    private static let entriesMax = 64
    /// The maximum key bytes per entry, as no budget covers this memory; pages with longer keys are counted again.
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
        // Copy the key, because a slice would keep the request in memory.
        let end = endKey.map { KeyBounds.End.before(Bytes($0.array)) } ?? end
        let entry = Entry(revision: revision, continuation: continuation, end: end)
        if entries.count < Self.entriesMax {
            entries.append(entry)
        } else {
            entries[oldest] = entry
            oldest = (oldest + 1) % Self.entriesMax
        }
    }

    /// A range's count at a revision, derived from the nearest cached page that ends before it; nil if there is none.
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
        // No key lies between the page's last key and `nextKey`, so any start in that interval has the same count.
        guard nextKey < bounds.start else { return KnownCount(count: nearest.count) }
        return KnownCount(
            count: nearest.count, gap: KeyBounds(start: nextKey, end: .before(bounds.start)))
    }
}
