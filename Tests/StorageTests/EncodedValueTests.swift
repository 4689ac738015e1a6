// EncodedValueTests.swift: how values are stored in format 2, and that readers see nothing of it.
// Belongs here: one rule a test. Never here: changes of the format (FormatConverterTests).
// Source: Docs.docc/Values.md.

import Testing

@testable import Storage

@Suite struct EncodedValueTests {
    private static let key: [UInt8] = [1]

    private func storedBytes(_ store: MVCCStore) throws -> Int64 {
        try store.connection.integer(
            """
            SELECT (SELECT total(length(CAST(val AS BLOB))) FROM log) \
            + (SELECT total(length(data)) FROM value_base)
            """) ?? -1
    }

    @Test(
        "an update costs a small delta, also in a value beyond LZ4's reach",
        arguments: [2048, 16_384, 32_768, 32_769, 70_000, 400_000])
    func deltas(size: Int) throws {
        let store = try MVCCStore.encoding()
        try store.write(Self.key, SampleValue.object(size, seed: 1))
        let first = try storedBytes(store)
        #expect(first < size * 3 / 4)
        for version in 1...5 {
            let value = SampleValue.object(size, seed: 1, version: version)
            try store.write(Self.key, value)
            #expect(try store.value(of: Self.key) == value)
        }
        #expect(try store.count("value_base") == 1)
        #expect(try storedBytes(store) - first < 5 * (120 + size / 50))
    }

    @Test("content that moves is still found in the base", arguments: [-9000, -3, 5, 9000])
    func shifted(by shift: Int) throws {
        let store = try MVCCStore.encoding()
        let old = SampleValue.dense(200_000, seed: 1)
        let new = shift < 0 ? Array(old.dropFirst(-shift)) : SampleValue.dense(shift, seed: 2) + old
        try store.write(Self.key, old)
        try store.write(Self.key, new)
        #expect(try store.count("value_base") == 1)
        #expect(try store.reader.history().map(\.value) == [old, new])
    }

    @Test("small and random values stay plain, and so do all in format 1")
    func plain() throws {
        let store = try MVCCStore.encoding()
        try store.write([1], SampleValue.object(2047, seed: 1))
        for seed in 0..<200 {
            try store.write([2], SampleValue.random(2048 + seed * 97, seed: seed))
        }
        #expect(try store.count("log WHERE typeof(val) <> 'blob'") == 0)
        let old = try MVCCStore()
        try old.write([1], SampleValue.object(9000, seed: 1))
        #expect(try old.count("log WHERE typeof(val) <> 'blob'") == 0)
    }

    @Test("a different value, a much smaller one, or one after a deletion gets a base of its own")
    func newBases() throws {
        let store = try MVCCStore.encoding()
        try store.write(Self.key, SampleValue.object(9000, seed: 1))
        let other = SampleValue.object(9000, seed: 2)
        try store.write(Self.key, other)
        #expect(try store.count("value_base") == 2)
        try store.write(Self.key, Array(other.prefix(3000)))
        #expect(try store.count("value_base") == 3)
        try store.delete(Self.key)
        try store.write(Self.key, Array(other.prefix(3000)))
        #expect(try store.count("value_base") == 4)
    }

    @Test("a key that has drifted from its base gets a new one")
    func drift() throws {
        let store = try MVCCStore.encoding()
        var value = SampleValue.dense(8000, seed: 1)
        try store.write(Self.key, value)
        value.replaceSubrange(0..<2000, with: SampleValue.dense(2000, seed: 2))
        for _ in 0..<50 { try store.write(Self.key, value) }
        #expect(try store.count("value_base") == 2)
        #expect(try storedBytes(store) < 35_000)
    }

    @Test("every way of reading gives the plain value and its length")
    func readers() throws {
        let store = try MVCCStore.encoding()
        let values = [0, 1].map { SampleValue.object(5000 + $0, seed: 1, version: $0) }
        for value in values { try store.write(Self.key, value) }
        for (revision, value) in [(2, values[0]), (3, values[1]), (nil, values[1])]
            as [(Int64?, [UInt8])]
        {
            let full = try store.range(from: [0], to: .unbounded, at: revision, values: .full)
            #expect(full.map(\.value) == [value] && full.map(\.valueCount) == [value.count])
            let lengths = try store.range(from: [0], to: .unbounded, at: revision, values: .length)
            #expect(lengths.map(\.valueCount) == [value.count])
        }
        var size = 0
        _ = try HistoryScan(reader: store.reader).nextSize { size = $2 }
        #expect(size == 5000)
        let sql = StoredValueSQL(connection: store.connection)
        let row = store.connection.statement(
            "SELECT \(StoredValueSQL.value("val")), \(StoredValueSQL.size("val")) FROM log")
        for value in values {
            #expect(try row.step() && Array(row.bytes(0)) == value && row.integer(1) == value.count)
        }
        withExtendedLifetime(sql) { row.reset() }
    }

    @Test("a change under a cursor stays valid while its previous version is read")
    func twoAtOnce() throws {
        let store = try MVCCStore.encoding()
        let values = [1, 2].map { SampleValue.object(5000, seed: $0) }
        for value in values { try store.write(Self.key, value) }
        let cursor = try ChangeCursor(reader: store.reader, from: PackedRevision(main: 3))
        #expect(try cursor.next())
        let new = try cursor.value()
        #expect(try store.reader.withChange(at: cursor.previous) { Array($2) } == values[0])
        #expect(Array(new) == values[1])
    }

    @Test("no change of a base or a delta is decoded into a wrong value", arguments: [true, false])
    func corruption(isCompressed: Bool) throws {
        let store = try MVCCStore.encoding()
        var value =
            isCompressed ? SampleValue.object(2100, seed: 1) : SampleValue.dense(2100, seed: 1)
        try store.write(Self.key, value)
        value[700] ^= 1
        try store.write(Self.key, value)
        var refused = 0
        for (table, column, type) in [("value_base", "data", "BLOB"), ("log", "val", "TEXT")] {
            let newest = "WHERE rev = (SELECT max(rev) FROM \(table))"
            let select = store.connection.statement("SELECT \(column) FROM \(table) \(newest)")
            #expect(try select.step())
            let good = Array(select.bytes(0))
            select.reset()
            let update = store.connection.statement(
                "UPDATE \(table) SET \(column) = CAST(? AS \(type)) \(newest)")
            func set(_ bytes: [UInt8]) throws {
                bytes.withUnsafeBytes { update.bind(1, copying: $0) }
                try update.run()
            }
            for index in good.indices {
                var flipped = good
                flipped[index] ^= 1 << (index % 8)
                for bad in [flipped, Array(good[..<index])] {
                    try set(bad)
                    do {
                        // A new reader, which has no base in memory. Some bytes of a base are not used by the delta.
                        #expect(
                            try MVCCStore(connection: store.connection).value(of: Self.key) == value
                        )
                    } catch {
                        guard case StorageError.corrupt = error else { throw error }
                        refused += 1
                    }
                }
            }
            try set(good)
        }
        #expect(refused > 2000)
        try store.connection.execute("DELETE FROM value_base")
        #expect(throws: StorageError.self) {
            try StoreCheck(connection: store.connection).verifyValues()
        }
    }

    @Test("compaction keeps a base while a version needs it, and removes it with the last")
    func compaction() throws {
        let store = try MVCCStore.encoding()
        for version in 0..<4 {
            try store.write(Self.key, SampleValue.object(5000, seed: 1, version: version))
        }
        try store.compact(to: 4)
        #expect(try store.count("log") == 2 && store.count("value_base") == 1)
        #expect(
            try store.reader.history().map(\.value)
                == [2, 3].map { SampleValue.object(5000, seed: 1, version: $0) })
        try store.delete(Self.key)
        store.writer.finishRequest()
        try store.compact(to: 6)
        #expect(try store.count("value_base") == 0 && store.count("value_stale") == 0)
    }

    @Test(
        "an overwritten and compacted value does not stay as a base", arguments: [3, 4] as [Int64])
    func staleBase(compacted: Int64) throws {
        let store = try MVCCStore.encoding()
        let secret = Array("hunter2-hunter3-hunter4".utf8)
        let text = SampleValue.dense(5000, seed: 1)
        func hasSecret() throws -> Bool {
            try store.count("value_base WHERE instr(data, CAST('hunter2-hunter3' AS BLOB))") > 0
        }
        for value in [secret + text, text, text + [1]] { try store.write(Self.key, value) }
        try store.compact(to: compacted)
        #expect(try hasSecret())
        let before = try store.reader.history()
        let converter = try FormatConverter(keys: store.writer)
        try converter.beginCleanup(at: 0)
        try converter.continueCleanup(limit: 2, pageLoadsMax: 100)
        #expect(!converter.cleanup.isRunning)
        #expect(try store.reader.history() == before)
        // A version that is not compacted yet keeps it until it is.
        #expect(try hasSecret() == (compacted == 3))
        if compacted == 3 { try store.compact(to: 4) }
        #expect(try !hasSecret() && store.count("value_base") == 1)
    }

    @Test("defragmentation moves encoded values and bases unchanged")
    func defragmentation() throws {
        let store = try MVCCStore.encoding()
        func key(_ number: Int) -> [UInt8] { Array("k\(number)".utf8) }
        for number in 0..<600 {
            try store.write(key(number), SampleValue.object(2100, seed: number))
        }
        for number in 0..<600 where number % 3 == 0 { try store.delete(key(number)) }
        try store.write([0], [])
        try store.compact(to: store.writer.revision)
        let before = try store.reader.history()
        let free = try store.compactor.space.freePages()
        var pass = Defragmenter.Pass()
        while try store.compactor.defragmenter.step(&pass, limit: 100) {}
        #expect(try store.compactor.space.freePages() > free + 30)
        #expect(try MVCCStore(connection: store.connection).reader.history() == before)
    }

    @Test("a block for peers comes back whole, and a malformed one is refused")
    func blocks() throws {
        let plain = SampleValue.object(9000, seed: 1)
        let block = try #require(CompressedBlock.compress(plain))
        #expect(CompressedBlock.decompress(block, bytesMax: 9000) == plain)
        #expect(CompressedBlock.decompress(block, bytesMax: 8999) == nil)
        for count in block.indices {
            #expect(CompressedBlock.decompress(Array(block[..<count]), bytesMax: 9000) == nil)
        }
        #expect(CompressedBlock.compress(SampleValue.random(9000, seed: 1)) == nil)
        #expect(CompressedBlock.compress(SampleValue.dense(9000, seed: 1)) == nil)
    }
}
