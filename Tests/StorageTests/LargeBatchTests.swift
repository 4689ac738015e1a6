// LargeBatchTests.swift: batches that take several entries, and the memory and the free pages that they leave.
// Belongs here: splitting, ordering the freelist, releasing buffers. Never here: publishing parts (MemberTests).
// Source: Docs.docc/Pages.md, "Entry" and "Free pages".

import SimulationDisk
import Testing

@testable import Storage

@Suite struct LargeBatchTests {
    /// A leader, and a follower that applies its entries.
    private final class Pair {
        let leader: PageRig
        let follower: PageRig
        var writer: Connection { leader.writer }

        init() throws {
            leader = try PageRig()
            follower = try PageRig()
            try batch("CREATE TABLE t(n INTEGER PRIMARY KEY, v BLOB)")
        }

        /// Returns the entries.
        @discardableResult
        func batch(_ sql: String, partBytes: Int = 1 << 20, after: () throws -> Void = {}) throws
            -> [[UInt8]]
        {
            try writer.execute("BEGIN; \(sql); COMMIT")
            try after()
            let first = leader.store.tipState.index + 1
            let entries = try leader.store.encode(
                header: StateHeader(revision: Int64(first)),
                split: .init(partBytes: partBytes, bytesMax: .max))
            let last = first + UInt64(entries.count - 1)
            leader.store.seal(index: last, term: 1)
            for (index, entry) in zip(first..., entries) {
                try follower.store.apply(index: index, term: 1, payload: entry)
            }
            for rig in [leader, follower] { rig.store.publish(through: last, term: 1) }
            #expect(leader.store.committedState == follower.store.committedState)
            return entries
        }

        func checkIntegrity() throws {
            for rig in [leader, follower] {
                let connection = try rig.store.openReader().connection
                let check = connection.statement("PRAGMA integrity_check(3)")
                #expect(try check.step())
                #expect(check.text(0) == "ok")
                check.reset()
            }
        }
    }

    private static func insert(_ count: Int, bytes: Int) -> String {
        """
        WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < \(count)) \
        INSERT INTO t SELECT NULL, CAST(printf('%0\(bytes)d', n) AS BLOB) FROM s
        """
    }

    @Test(
        "split: a follower gets the same pages with the same indexes, as the database grows and shrinks",
        arguments: [1, 5000, 100_000])
    func split(partBytes: Int) throws {
        let pair = try Pair()
        for sql in [
            Self.insert(300, bytes: 3000),
            "DELETE FROM t WHERE n % 3 <> 0; UPDATE t SET v = randomblob(3000); PRAGMA incremental_vacuum",
        ] {
            let entries = try pair.batch(sql, partBytes: partBytes)
            #expect(entries.count > 1)
            #expect(
                entries.map { PageStore.isContinued(entryPayload: $0) }
                    == entries.indices.map { $0 < entries.count - 1 })
            let state = pair.leader.store.committedState
            for page in 1...state.pageCount {
                let indexes = [pair.leader, pair.follower].map {
                    $0.store.table[page].pointee.version(at: state.index)?.index
                }
                #expect(indexes[0] == indexes[1])
            }
            try pair.checkIntegrity()
        }
    }

    @Test("split: a batch beyond the limit is refused, and leaves nothing")
    func tooLarge() throws {
        let pair = try Pair()
        let before = pair.leader.store.tipState
        try pair.writer.execute("INSERT INTO t VALUES(1, randomblob(100000))")
        #expect(throws: StorageError.tooLarge(what: "a batch this large")) {
            try pair.leader.store.encode(
                header: StateHeader(), split: .init(partBytes: 5000, bytesMax: 50_000))
        }
        pair.leader.store.discard(after: before.index)
        #expect(pair.leader.store.tipState == before)
        #expect(try pair.leader.store.openWriter().integer("SELECT count(*) FROM t") == 0)
    }

    @Test(
        "freelist: once it is ordered, a vacuum takes pages from its head alone",
        arguments: ["n % 2 = 0", "n < 5000", "n > 100", "n * 7919 % 100 < 90"])
    func freelist(deleted: String) throws {
        let pair = try Pair()
        try pair.batch(Self.insert(7000, bytes: 4000))
        try pair.batch("DELETE FROM t WHERE \(deleted)")
        let sum = try pair.writer.integer("SELECT sum(n * length(v)) FROM t")
        let free = try pair.writer.integer("PRAGMA freelist_count")
        func trunks() throws -> [Freelist.Trunk] {
            let store = pair.leader.store
            var list = Freelist(pageCount: store.tipState.pageCount)
            var next = UInt32(
                bigEndian: try store.bytes(of: 1, at: .max).load(
                    fromByteOffset: 32, as: UInt32.self))
            while next != 0 {
                next = try list.add(next, bytes: try store.bytes(of: next, at: .max))
            }
            return list.trunks
        }
        try pair.batch("SELECT 1") {
            try pair.leader.store.orderFreelist(count: 1500, beneath: pair.writer)
        }
        try pair.checkIntegrity()
        #expect(try pair.writer.integer("PRAGMA freelist_count") == free)
        let rest = try trunks().dropFirst(2)
        #expect(!rest.isEmpty)
        try pair.batch("PRAGMA incremental_vacuum(1400)")
        #expect(try trunks().suffix(rest.count) == rest)
        // Writes go on in between, also in the batch that orders.
        try pair.batch(Self.insert(50, bytes: 9000) + "; DELETE FROM t WHERE length(v) = 9000") {
            try pair.leader.store.orderFreelist(count: 100_000, beneath: pair.writer)
        }
        try pair.batch("PRAGMA incremental_vacuum")
        try pair.checkIntegrity()
        #expect(try pair.writer.integer("PRAGMA freelist_count") == 0)
        #expect(try pair.writer.integer("SELECT sum(n * length(v)) FROM t") == sum)
    }

    @Test("freelist: pages that the ordering batch itself added and freed are no obstacle")
    func addedAndFreed() throws {
        let pair = try Pair()
        try pair.batch(Self.insert(1200, bytes: 4000) + "; DELETE FROM t WHERE n > 1") {
            try pair.leader.store.orderFreelist(count: 500, beneath: pair.writer)
        }
        try pair.checkIntegrity()
    }

    @Test("freelist: it is not ordered beneath a statement that holds pages")
    func heldPages() throws {
        let pair = try Pair()
        try pair.batch(Self.insert(10, bytes: 100))
        let scan = pair.writer.statement("SELECT n FROM t")
        #expect(try scan.step())
        #expect(throws: StorageError.self) {
            try pair.leader.store.orderFreelist(count: 1, beneath: pair.writer)
        }
        scan.reset()
    }

    @Test("memory: buffers that stay idle go back to the system, and those in use keep their bytes")
    func idleBuffers() throws {
        let pair = try Pair()
        try pair.batch(Self.insert(1000, bytes: 4000))
        try pair.batch("UPDATE t SET v = CAST(printf('%04000d', n + 7) AS BLOB) WHERE n % 5 <> 0")
        let store = pair.follower.store
        let before = store.statistics().allocatedBytes
        store.releaseIdleMemory()
        #expect(store.statistics().allocatedBytes == before)
        store.releaseIdleMemory()
        #expect(store.statistics().allocatedBytes < before * 2 / 3)
        try pair.checkIntegrity()
        try pair.batch("UPDATE t SET v = CAST(printf('%04000d', n + 9) AS BLOB)")
        try pair.checkIntegrity()
    }
}
