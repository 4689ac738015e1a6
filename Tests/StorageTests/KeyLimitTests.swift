// KeyLimitTests.swift: whether a range has more keys than a limit.
// Belongs here: ranges that take several steps to count. Never here: deletions (MemberTests).

import Storage
import Testing

@Suite struct KeyLimitTests {
    @Test("the answer is exact at the limit, and leaves out deleted keys and other ranges")
    func exactAtTheLimit() throws {
        let store = try MVCCStore()
        // 250,000 rows, of which every fifth is a tombstone.
        try store.connection.execute(
            """
            WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 249999) \
            INSERT INTO cur SELECT CAST(printf('%06d', i) AS BLOB), i, i, \
            \(Schema.versionBias) + (i % 5 > 0), 0 FROM n
            """)
        let ranges: [(start: String, end: ModelEnd, count: Int)] = [
            ("0", .unbounded, 200_000), ("000000", .before(Array("100000".utf8)), 80_000),
            ("000002", .before(Array("220000".utf8)), 175_999), ("000001", .single, 1),
        ]
        for range in ranges {
            for limit in [range.count - 1, range.count] {
                var pauses = 0
                let hasMore = try Array(range.start.utf8).withBytes {
                    (start) throws(StorageError) in
                    try range.end.withEnd { (end) throws(StorageError) in
                        try store.reader.hasMoreKeys(than: limit, from: start, to: end) {
                            pauses += 1
                        }
                    }
                }
                #expect(hasMore == (limit < range.count), "\(range), \(limit)")
                #expect(pauses == (range.count > 100_000 ? 2 : 0), "\(range), \(limit)")
            }
        }
    }
}
