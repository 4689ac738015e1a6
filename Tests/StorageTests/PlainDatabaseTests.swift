// PlainDatabaseTests.swift: copies of a store in format 2 are ordinary SQLite files with plain values.
// Belongs here: what SQLite says of such a copy. Never here: the RPC and backups (ServerTests).
// Source: Backup.md, "Query a backup with SQLite".

import CSQLite
import Testing

@testable import Storage

@Suite struct PlainDatabaseTests {
    /// A store in format 2 on a page store, after `fill`.
    private func rig(_ fill: (MVCCStore) throws -> Void) throws -> (PageRig, MVCCStore) {
        let rig = try PageRig()
        try rig.writer.execute("BEGIN")
        try Schema.create(on: rig.writer)
        let store = try MVCCStore(connection: rig.writer)
        try FormatConverter(keys: store.writer).change(to: .encodedValues)
        try fill(store)
        try commit(rig)
        return (rig, store)
    }

    private func commit(_ rig: PageRig) throws {
        try rig.writer.execute("COMMIT")
        _ = try rig.store.encode(header: StateHeader(format: .encodedValues))
        let index = rig.store.tipState.index + 1
        rig.store.seal(index: index, term: 1)
        rig.store.publish(through: index, term: 1)
    }

    /// Reads a copy to its end, and checks it against the history that it should have.
    @discardableResult
    private func check(_ reader: SnapshotReader, has history: [ModelChange]) throws -> Connection {
        while try !reader.measure() {}
        var bytes: [UInt8] = []
        while try reader.read(pages: 100, into: &bytes) > 0 {}
        #expect(bytes.count == reader.totalBytes)
        let copy = try Connection(path: ":memory:")
        let memory = try #require(sqlite3_malloc64(UInt64(bytes.count)))
        memory.copyMemory(from: bytes, byteCount: bytes.count)
        let flags = UInt32(SQLITE_DESERIALIZE_FREEONCLOSE | SQLITE_DESERIALIZE_RESIZEABLE)
        let size = Int64(bytes.count)
        #expect(
            sqlite3_deserialize(
                copy.handle, "main", memory.assumingMemoryBound(to: UInt8.self), size, size, flags)
                == SQLITE_OK)
        let integrity = copy.statement("PRAGMA integrity_check(3)")
        #expect(try integrity.step())
        #expect(integrity.text(0) == "ok")
        integrity.reset()
        #expect(try copy.integer("PRAGMA page_count") == size / 4096)
        #expect(try copy.integer("SELECT count(*) FROM log WHERE typeof(val) = 'text'") == 0)
        #expect(try copy.integer("SELECT count(*) FROM value_base") == 0)
        #expect(try StoreCheck(connection: copy).danglingKeyCount() == 0)
        #expect(try KeyReader(connection: copy).history() == history)
        return copy
    }

    @Test(
        "any number of rows: none, one leaf, one interior page, and two levels of them",
        arguments: [0, 1, 2, 9, 256, 257, 1200])
    func shapes(rows: Int) throws {
        let (rig, store) = try rig { store in
            for row in 0..<rows {
                try store.write(
                    [UInt8(row % 7)], SampleValue.object(3000, seed: row % 7, version: row))
            }
        }
        try check(try rig.store.openPlainSnapshot(), has: try store.reader.history())
    }

    @Test("any size of a row, with tombstones, empty values, long keys and leases")
    func sizes() throws {
        let (rig, store) = try rig { store in
            for size in Array(4020..<4110) + Array(8110..<8200) + [0, 1, 300_000] {
                try store.put(
                    [1], SampleValue.object(size, seed: 1),
                    lease: size % 2 == 0 ? -1 << (size % 64) : Int64(size) << (size % 50))
                if size % 10 == 0 { try store.delete([1]) }
                store.writer.finishRequest()
            }
            try store.write(SampleValue.dense(9000, seed: 2), SampleValue.random(5000, seed: 3))
        }
        try check(try rig.store.openPlainSnapshot(), has: try store.reader.history())
    }

    @Test("an export's scan of the pages finds what SQL finds", arguments: [0, 1, 3000])
    func historyScan(rows: Int) throws {
        let (rig, store) = try rig { store in
            // Revisions whose row IDs take eight and nine bytes.
            for row in 0..<rows {
                if row == 2900 {
                    store.writer.revision = PackedRevision(rawValue: 1 << 56).main - 50
                }
                let size = row % 3 == 0 ? 4000 + row % 100 : row % 300
                let value =
                    row % 10 == 9
                    ? SampleValue.object(5000, seed: 1) : SampleValue.random(size, seed: row)
                let key = [UInt8](repeating: 7, count: 1 + row % 90)
                try store.put(
                    key, value, lease: [0, 1 << (row % 61), -1 << (row % 64), 1][row % 4])
                if row % 7 == 0 { try store.delete(key) }
                store.writer.finishRequest()
            }
        }
        let history = try store.reader.history()
        let pages = try rig.store.openReader()
        try pages.connection.execute("BEGIN")
        let leaves = try #require(try LogLeaves(pages.connection))
        var parsed = 0
        while let (_, row) = try leaves.next() { parsed += row == nil ? 0 : 1 }
        #expect(parsed >= rows / 2)
        #expect(try LogLeaves(store.connection) == nil)
        for reader in [KeyReader(connection: pages.connection), store.reader] {
            let changes = try HistoryScan(reader: reader)
            let sizes = try HistoryScan(reader: reader)
            var found = [ModelChange]()
            var counts = [Int]()
            while try changes.nextChange({
                found.append(ModelChange(key: Array($0), value: Array($2), record: $1))
            }) {}
            while try sizes.nextSize({ counts.append($2) }) {}
            #expect(found == history && counts == history.map(\.value.count))
        }
    }

    @Test("pages that the copy does not need are on its freelist, and SQLite can reclaim them")
    func freePages() throws {
        let (rig, store) = try rig { store in
            for seed in 0..<11 { try store.write([1], SampleValue.random(1_000_000, seed: seed)) }
            try store.write([1], SampleValue.object(50_000, seed: 1))
            try store.compact(to: store.writer.revision)
        }
        let copy = try check(try rig.store.openPlainSnapshot(), has: try store.reader.history())
        #expect(try copy.integer("PRAGMA freelist_count") ?? 0 > 2500)
        try copy.execute("PRAGMA incremental_vacuum")
        #expect(try copy.integer("PRAGMA page_count") ?? 0 < 50)
    }

    @Test("a copy has the state at its beginning, whatever is written and compacted meanwhile")
    func pinned() throws {
        let (rig, store) = try rig { store in
            for key in 0..<50 { try store.write([UInt8(key)], SampleValue.object(9000, seed: key)) }
        }
        let history = try store.reader.history()
        let reader = try rig.store.openPlainSnapshot()
        try rig.writer.execute("BEGIN")
        for key in 0..<50 { try store.write([UInt8(key)], SampleValue.object(9000, seed: 99)) }
        try store.compact(to: store.writer.revision)
        try commit(rig)
        try check(reader, has: history)
    }

    @Test("a copy whose state was taken back fails")
    func takenBack() throws {
        let (rig, _) = try rig { try $0.write([1], SampleValue.object(9000, seed: 1)) }
        let reader = try rig.store.openPlainSnapshot()
        #expect(reader.revokePin())
        #expect(throws: StorageError.self) { try reader.measure() }
    }

    @Test("new pages are never put on a pointer map page or the lock-byte page")
    func slots() {
        let map = PageMap(pageCount: 20, replacedRoots: [])
        let pages = (0..<270_000).map { map.page(ofSlot: $0) }
        let last = pages[pages.count - 1]
        #expect(pages == (21...last).filter { !PageMap.isPointerMap($0) && $0 != 262_145 })
    }

    @Test("variable-length integers have SQLite's bytes")
    func varints() {
        for (number, expected) in [
            (0, [0]), (127, [0x7f]), (128, [0x81, 0]),
            (1 << 56 - 1, Array(repeating: 0xff, count: 7) + [0x7f]),
            (1 << 56, [0x80, 0xc0, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0]),
        ] as [(UInt64, [UInt8])] {
            var bytes: [UInt8] = []
            bytes.append(varint: number)
            #expect(bytes == expected)
        }
    }
}
