// CountCacheTests.swift: what is remembered of a page's rest, and when it may be used.
// Belongs here: CountCache alone. Never here: counting (RangeOperationTests).

import Testing

@testable import Etcd
@testable import Member

@Suite struct CountCacheTests {
    private static let end = KeyBounds.End.before("z")

    private static func cache() -> CountCache {
        var cache = CountCache()
        cache.insert(
            revision: 5, end: end,
            RangeContinuation(lastKey: Array("c".utf8), nextKey: Array("f".utf8), count: 7))
        return cache
    }

    @Test("counts: a page that starts between the cached last key and next key is a cache hit")
    func known() {
        let cache = Self.cache()
        for key in ["c\0", "d", "e\u{7f}", "f"] as [Bytes] {
            let known = cache.count(revision: 5, bounds: KeyBounds(start: key, end: Self.end))
            #expect(known == KnownCount(count: 7))
        }
    }

    @Test("counts: a later start uses the nearest earlier page, and reports the gap")
    func gap() {
        var cache = Self.cache()
        cache.insert(
            revision: 5, end: Self.end,
            RangeContinuation(lastKey: Array("j".utf8), nextKey: Array("k".utf8), count: 4))
        let expected: [(Bytes, Int64, Bytes)] = [("g", 7, "f"), ("j", 7, "f"), ("x", 4, "k")]
        for (key, count, nextKey) in expected {
            let known = cache.count(revision: 5, bounds: KeyBounds(start: key, end: Self.end))
            let gap = KeyBounds(start: nextKey, end: .before(key))
            #expect(known == KnownCount(count: count, gap: gap))
        }
    }

    @Test("counts: an earlier start, another range end or another revision is a cache miss")
    func unknown() {
        let cache = Self.cache()
        for key in ["a", "c"] as [Bytes] {
            #expect(cache.count(revision: 5, bounds: KeyBounds(start: key, end: Self.end)) == nil)
        }
        for end in [.single, .unbounded, .before("y")] as [KeyBounds.End] {
            #expect(cache.count(revision: 5, bounds: KeyBounds(start: "d", end: end)) == nil)
        }
        #expect(cache.count(revision: 6, bounds: KeyBounds(start: "d", end: Self.end)) == nil)
    }

    @Test("counts: a range that ends before it begins continues no cached page")
    func inverted() {
        let bounds = KeyBounds(start: "zz", end: Self.end)
        #expect(Self.cache().count(revision: 5, bounds: bounds) == nil)
    }

    @Test("counts: only the newest are kept")
    func bounded() {
        var cache = Self.cache()
        for number in 0..<64 {
            cache.insert(
                revision: 6, end: .unbounded,
                RangeContinuation(lastKey: [UInt8(number)], nextKey: [UInt8(number), 1], count: 1))
        }
        #expect(cache.count(revision: 5, bounds: KeyBounds(start: "d", end: Self.end)) == nil)
        for start in [[0, 0], [63, 0]] as [Bytes] {
            let known = cache.count(revision: 6, bounds: KeyBounds(start: start, end: .unbounded))
            #expect(known == KnownCount(count: 1))
        }
    }
}
