// CountCache.swift: caches the number of keys that remain after a page of a paginated Range request.
// Belongs here: the cache. Never here: counting (Range/RangeCounter.swift).
// Source: Rules.md R5: each page reports the number of keys from its start to the range's end. etcd counts them for
// every page, so paginating a large prefix takes quadratic time. At a fixed revision, the next page's count is simply
// this page's count minus the keys that this page covered. Filters do not affect the count.

package import Etcd

/// A range's key count as derived from an earlier page.
package struct KnownCount: Equatable {
    /// The number of keys in the requested range plus those in `gap`, which the caller must count and subtract.
    let count: Int64
    /// The interval between the end of the cached page and the requested range; nil if it is known to have no keys.
    var gap: KeyBounds?
}

/// The counts that paginating clients will need for their next pages; confined to an event loop.
package struct CountCache {
    private static let entriesMax = 64
    /// A page with longer keys is not cached, because no memory budget covers this cache.
    private static let keyBytesMax = 4 << 10

    private struct Entry {
        let revision: Int64
        let continuation: RangeContinuation
        let end: KeyBounds.End
    }

    private var entries: [Entry] = []
    private var oldest = 0

    package init() {}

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
        // Skip an empty range: its gap would run up to `start`, and so include keys that the cached count excludes.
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
