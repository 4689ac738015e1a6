// DefragmenterTests.swift: repacking rows after compaction has left their pages half empty.
// Belongs here: the pages freed, and that no row changes. Never here: scheduling (DefragmentationTests.swift).
// Why: if two fifths of all values of 256 bytes are deleted and compacted away, 97 % of the pages stay in use.

import Storage
import Testing

@Suite struct DefragmenterTests {
    private static let keyCount = 4000

    private static func key(_ number: Int) -> [UInt8] { Array("key-\(10_000 + number)".utf8) }

    /// Puts all keys, each in a revision of its own.
    private static func fill(_ store: MVCCStore, valueSizes: [Int]) throws {
        for number in 0..<keyCount {
            let value = [UInt8](repeating: 7, count: valueSizes[number % valueSizes.count])
            try store.put(key(number), value, lease: number % 7 == 0 ? 1 << 40 : 0)
            store.writer.finishRequest()
        }
    }

    /// Deletes two fifths of the keys at random, and compacts all history away.
    private static func thin(_ store: MVCCStore, seed: UInt64) throws {
        var random = SeededNumbers(state: seed)
        for number in 0..<keyCount where random.next(below: 5) < 2 {
            try store.delete(key(number))
            store.writer.finishRequest()
        }
        try store.compactor.begin(at: store.writer.revision)
        while try store.compactor.step(limit: 1000) {}
    }

    private static func pagesInUse(_ store: MVCCStore) throws -> Int64 {
        try store.compactor.space.pages() - store.compactor.space.freePages()
    }

    /// All columns of all rows, with their types.
    private static func content(_ store: MVCCStore) throws -> [String] {
        var rows: [String] = []
        let numbers = "rev || ',' || crev || ',' || ver || ',' || lease"
        for source in [
            "quote(key) || quote(val) || prev || ',' || \(numbers) FROM log ORDER BY rev",
            "quote(key) || \(numbers) FROM cur ORDER BY key",
        ] {
            let statement = store.connection.statement("SELECT " + source)
            while try statement.step() { rows.append(statement.text(0)) }
        }
        return rows
    }

    @Test("packing rows: where small values are gone their pages become free, and no row changes")
    func smallValues() throws {
        // Given a store of which two fifths are gone, and hardly a page is free
        let store = try MVCCStore()
        try Self.fill(store, valueSizes: [256])
        let full = try Self.pagesInUse(store)
        try Self.thin(store, seed: 1)
        #expect(try Self.pagesInUse(store) * 10 > full * 9)
        let content = try Self.content(store)
        // When a pass goes over it
        var pass = Defragmenter.Pass()
        var stepCount = 1
        while try store.compactor.defragmenter.step(&pass, limit: 1000) { stepCount += 1 }
        // Then about three fifths are in use
        #expect(try Self.pagesInUse(store) * 100 < full * 67)
        #expect(stepCount > 3)
        #expect(pass.rowCount == content.count)
        #expect(try Self.content(store) == content)
        let check = store.connection.statement("PRAGMA integrity_check")
        #expect(try check.step())
        #expect(check.text(0) == "ok")
    }

    @Test("packing rows: full pages stay as they are, whatever the sizes of their rows")
    func fullPages() throws {
        let store = try MVCCStore()
        try Self.fill(store, valueSizes: [256, 0, 1000, 40, 3000, 700, 5000, 64, 20_000, 4030])
        let changes = try store.connection.integer("SELECT total_changes()")
        var pass = Defragmenter.Pass()
        while try store.compactor.defragmenter.step(&pass, limit: 1000) {}
        #expect(pass.rowCount == 2 * Self.keyCount)
        #expect(try store.connection.integer("SELECT total_changes()") == changes)
    }

    @Test("packing rows: requests between the steps see and leave the same as without them")
    func requestsBetweenSteps() throws {
        // Given two stores with the same rows
        let stores = [try MVCCStore(), try MVCCStore()]
        for store in stores {
            try Self.fill(store, valueSizes: [256, 0, 1000, 40, 6000])
            try Self.thin(store, seed: 2)
        }
        // When one is packed, and both get the same requests meanwhile
        var random = SeededNumbers(state: 3)
        var pass = Defragmenter.Pass()
        var isMore = true
        while isMore {
            isMore = try stores[0].compactor.defragmenter.step(&pass, limit: 1)
            for _ in 0..<10 {
                let key = Self.key(random.next(below: Self.keyCount))
                let value = [UInt8](repeating: 8, count: random.next(below: 600))
                let isDeletion = random.next(below: 3) == 0
                for store in stores {
                    if isDeletion { try store.delete(key) } else { try store.put(key, value) }
                    store.writer.finishRequest()
                }
            }
        }
        // Then only one is smaller
        #expect(try Self.content(stores[0]) == Self.content(stores[1]))
        #expect(try Self.pagesInUse(stores[0]) < Self.pagesInUse(stores[1]))
    }
}
