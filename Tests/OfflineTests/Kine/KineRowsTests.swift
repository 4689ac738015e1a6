// KineRowsTests.swift: what the rows of kine's table mean, in a state.db that nothing is wrong with.
// Belongs here: keys, revisions, versions, leases, history. Never here: files (KineDatabaseTests.swift).

import Storage
import Testing

@testable import Offline

@Suite struct KineRowsTests {
    /// A database of these statements.
    private func source(_ statements: [String], table: String = KineTable.create) throws
        -> KineSource
    {
        let folder = try KineFolder()
        try folder.make("state.db", [table] + statements)
        return try #require(try folder.open())
    }

    @Test("keys: the last row of each counts, and a deleted one is gone")
    func keys() throws {
        let source = try source([
            KineTable.make("/a", "1"), KineTable.make("/b", "1"),
            KineTable.update("/a", "2", made: 1, previous: 1),
            KineTable.delete("/b", made: 2, previous: 2), KineTable.make("/b", "3", previous: 4),
            KineTable.make("/c", "1"), KineTable.delete("/c", made: 0, previous: 6),
        ])
        #expect(try source.content.texts == ["/a=2 1/3 v2", "/b=3 5/5 v1"])
        #expect(source.content.revision == 7 && source.content.compacted == 0)
        #expect(source.content.keyCount == 2 && source.content.liveBytes == 6)
        #expect(
            try source.content.history == [
                "/a=1 1/1 v1", "/b=1 2/2 v1", "/a=2 1/3 v2", "/b deleted at 4", "/b=3 5/5 v1",
                "/c=1 6/6 v1", "/c deleted at 7",
            ])
        #expect(try source.content.texts == ["/a=2 1/3 v2", "/b=3 5/5 v1"], "a second time")
    }

    @Test("revision: the keys as they were then, if compaction has left them")
    func olderState() throws {
        let folder = try KineFolder()
        try folder.make(
            "state.db",
            [
                KineTable.create, KineTable.make("compact_rev_key", "", previous: 3),
                KineTable.make("/a", "1"), KineTable.update("/a", "2", made: 2, previous: 2),
                KineTable.delete("/a", made: 2, previous: 3), KineTable.make("/b", "1"),
            ])
        func source(_ revision: Int64) throws -> KineSource? {
            try KineSource.open(
                [folder.path], through: revision, beside: folder.path, disk: PosixDisk())
        }
        #expect(try source(3)?.content.texts == ["compact_rev_key=3 1/1 v1", "/a=2 2/3 v2"])
        #expect(try source(4)?.content.texts == ["compact_rev_key=3 1/1 v1"])
        #expect(try source(4)?.content.history.count == 4)
        for revision in [2, 6] as [Int64] {
            #expect(throws: CommandError.self) { try source(revision) }
        }
    }

    @Test("versions: they are counted from the rows that compaction has left")
    func versions() throws {
        let source = try source([
            KineTable.make("compact_rev_key", ""), KineTable.make("/a", "1"),
            KineTable.update("/a", "2", made: 2, previous: 2),
            KineTable.update("/a", "3", made: 2, previous: 3),
            KineTable.update("/a", "4", made: 2, previous: 4),
            "DELETE FROM kine WHERE id IN (2, 3)",
            "UPDATE kine SET prev_revision = 3 WHERE name = 'compact_rev_key'",
        ])
        #expect(source.content.compacted == 3)
        #expect(try source.content.texts == ["compact_rev_key=3 1/1 v1", "/a=4 2/5 v3"])
    }

    @Test("leases: a key has its time to live, and an update can take it away")
    func leases() throws {
        let source = try source([
            KineTable.make("/a", "1", lease: 3600), KineTable.make("/b", "1", lease: 15),
            KineTable.make("/c", "1", lease: 3600),
            KineTable.update("/b", "2", made: 2, previous: 2),
        ])
        #expect(
            try source.content.texts == [
                "/a=1 1/1 v1 ttl 3600", "/c=1 3/3 v1 ttl 3600", "/b=2 2/4 v2",
            ])
        let times = try source.content.keyCountsByTTL()
        #expect(times.map(\.seconds) == [3600] && times.map(\.keyCount) == [2])
    }

    @Test("keys: gap rows are skipped, and the higher of two compaction revisions wins")
    func special() throws {
        let gap = """
            INSERT INTO kine(id, name, created, deleted, create_revision, prev_revision, lease) \
            VALUES(3, 'gap-3', 0, 1, 0, 0, 0)
            """
        let source = try source([
            KineTable.make("compact_rev_key", "", previous: 2),
            KineTable.make("compact_rev_key", "", previous: 1), gap, KineTable.make("/a", "1"),
        ])
        #expect(source.content.compacted == 2)
        #expect(try source.content.texts == ["compact_rev_key=2 1/1 v1", "/a=1 4/4 v1"])
        #expect(try source.content.history.count == 2)
    }

    @Test("keys: in the table of 2019 one may be a number; bytes are kept as they are")
    func oldTable() throws {
        let table = """
            CREATE TABLE kine(id INTEGER PRIMARY KEY AUTOINCREMENT, name INTEGER, created INTEGER,
            deleted INTEGER, create_revision INTEGER, prev_revision INTEGER, lease INTEGER,
            value BLOB, old_value BLOB)
            """
        let source = try source(
            [
                KineTable.make("12345", "n"), KineTable.make("/A", "1"), KineTable.make("/a", "2"),
                """
                INSERT INTO kine(name, created, deleted, create_revision, prev_revision, lease, value) \
                VALUES(CAST(x'2FFF00FE' AS TEXT), 1, 0, 0, 0, 0, x'00FF00')
                """,
            ], table: table)
        #expect(source.summary.schema == 0)
        #expect(
            try source.content.texts.prefix(3) == ["12345=n 1/1 v1", "/A=1 2/2 v1", "/a=2 3/3 v1"])
        var last: ([UInt8], [UInt8]) = ([], [])
        try source.content.forEachKey { last = (Array($0.key), Array($0.value)) }
        #expect(last.0 == [0x2F, 0xFF, 0x00, 0xFE] && last.1 == [0x00, 0xFF, 0x00])
    }

    @Test("corruption: rows that no server writes are reported, and so is a revision out of order")
    func oddRows() throws {
        let odd = try source([
            KineTable.make("/a", "1"), KineTable.update("/a", "2", made: 9, previous: 1),
            KineTable.make("", "1"),
        ])
        #expect(odd.summary.corruption.losses.first?.contains("2 rows") == true)
        #expect(odd.summary.corruption.losses.first?.contains("revision 2") == true)
        #expect(throws: CommandError.self) {
            try source([KineTable.make("/a", "1"), "UPDATE kine SET id = 1 << 50"])
        }
    }
}
