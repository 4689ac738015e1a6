// MVCCTests.swift: single rules of the key tables, and the small tables beside them.
// Belongs here: one rule a test. Never here: random histories (MVCCHistoryTests).
// Source: Rules.md G1, G2, P1, S1, S2, C2, C3, W8, L10, M2, K1.

import SimulationDisk
import Storage
import Testing

@Suite struct MVCCTests {
    private static let key: [UInt8] = [1]

    @Test("revisions: an empty store is at 1, and a request that changes nothing leaves it there")
    func emptyStore() throws {
        let store = try MVCCStore()
        #expect(store.writer.revision == 1)
        #expect(!store.writer.hasChanges)
        store.writer.finishRequest()
        #expect(store.writer.revision == 1)
        #expect(try store.reader.currentRevision() == 1)
        #expect(try store.compactor.compacted() == nil)
        #expect(!(try store.compactor.isPending()))
    }

    @Test("revisions: all changes of a request share one, in their order")
    func oneRequest() throws {
        let store = try MVCCStore()
        let first = try store.put([1], [1])
        let second = try store.put([2], [2])
        #expect(store.writer.changeCount == 2)
        #expect(first.revision == PackedRevision(main: 2, sub: 0))
        #expect(second.revision == PackedRevision(main: 2, sub: 1))
        store.writer.finishRequest()
        #expect(store.writer.revision == 2)
        #expect(try store.put([1], [1]).revision == PackedRevision(main: 3))
    }

    @Test(
        "revisions: a writer that is opened anew goes on after the newest change"
    )
    func reopened() throws {
        let store = try MVCCStore()
        for number in 0..<5 {
            try store.put(Self.key, [UInt8(number)])
            store.writer.finishRequest()
        }
        try store.delete(Self.key)
        store.writer.finishRequest()
        try store.compactor.begin(at: 7)
        while try store.compactor.step(limit: 100) {}
        #expect(try KeyWriter(connection: store.connection).revision == 7)
    }

    @Test("versions: they count puts of a generation, and a new generation begins at 1")
    func generations() throws {
        let store = try MVCCStore()
        var seen: [[Int64]] = []
        for step in 0..<5 {
            if step == 3 {
                #expect(try store.delete(Self.key))
            } else {
                let record = try store.put(Self.key, [])
                seen.append([record.createRevision, record.version])
            }
            store.writer.finishRequest()
        }
        #expect(seen == [[2, 1], [2, 2], [2, 3], [6, 1]])
        #expect(!(try store.delete([9])))
    }

    @Test("values: empty ones, empty bytes and large ones come back as they were")
    func values() throws {
        let store = try MVCCStore()
        let values: [[UInt8]] = [[], [0], [UInt8](repeating: 0xab, count: 100_000)]
        for value in values {
            try store.put(Self.key, value)
            store.writer.finishRequest()
            let found = try store.range(from: Self.key, to: .single, at: nil, values: .full)
            #expect(found.map(\.value) == [value])
        }
        let old = try store.range(from: Self.key, to: .single, at: 3, values: .full)
        #expect(old.map(\.value) == [[0]])
    }

    @Test("leases: keys are found by their lease, in key order, and follow when it changes")
    func leases() throws {
        let store = try MVCCStore()
        for key in [[3], [1], [2]] as [[UInt8]] { try store.put(key, [], lease: 5) }
        try store.put([4], [])
        store.writer.finishRequest()
        try store.put([1], [], lease: 6)
        try store.put([3], [])
        store.writer.finishRequest()
        #expect(try Self.keys(store, 5) == [[2]])
        #expect(try Self.keys(store, 6) == [[1]])
        try store.delete([2])
        store.writer.finishRequest()
        #expect(try Self.keys(store, 5).isEmpty)
        #expect(try Self.keys(store, 0).isEmpty)
    }

    private static func keys(_ store: MVCCStore, _ lease: Int64) throws -> [[UInt8]] {
        var keys: [[UInt8]] = []
        try store.reader.forEachKey(ofLease: lease) { key, _ in keys.append(Array(key)) }
        return keys
    }

    @Test("previous: what a key was before a revision, however often that changed it")
    func previous() throws {
        // Given a key with a value, changed twice in one request
        let store = try MVCCStore()
        try store.put(Self.key, [1])
        store.writer.finishRequest()
        try store.put(Self.key, [2])
        try store.delete(Self.key)
        store.writer.finishRequest()
        func before(_ place: PackedRevision, _ main: Int64) throws -> [UInt8]? {
            try store.reader.withChange(place, before: main) { _, _, value in Array(value) }
        }
        #expect(try before(PackedRevision(main: 3, sub: 0), 3) == [1])
        #expect(try before(PackedRevision(main: 2), 3) == [1])
        #expect(try before(PackedRevision(main: 2), 2) == nil)
        // When that is compacted away
        try store.compactor.begin(at: 3)
        while try store.compactor.step(limit: 100) {}
        #expect(try before(PackedRevision(main: 3, sub: 0), 3) == nil)
    }

    @Test("compaction: a tombstone exactly at it stays, and goes with the next one")
    func tombstoneAtCompaction() throws {
        let store = try MVCCStore()
        try store.put([1], [])
        try store.put([2], [])
        store.writer.finishRequest()
        try store.delete([1])
        store.writer.finishRequest()
        try store.compactor.begin(at: 3)
        while try store.compactor.step(limit: 100) {}
        #expect(try Self.rows(store) == 2)
        try store.put([3], [])
        store.writer.finishRequest()
        try store.compactor.begin(at: 4)
        while try store.compactor.step(limit: 100) {}
        #expect(try Self.rows(store) == 2)
        #expect(try store.connection.integer("SELECT count(*) FROM cur") == 2)
    }

    @Test(
        "compaction: bug SU6: a tombstone that a running one has passed goes with the next",
        arguments: [1, 60, 80, 119, 130, 170]
    )
    func tombstonePassed(steps: Int) throws {
        // Given a compaction that stops among the tombstones of its last revision: as it walks them, as it removes what
        // they replaced, and between two windows
        let store = try MVCCStore()
        for key in 10..<210 as Range<UInt8> { try store.put([key], []) }
        store.writer.finishRequest()
        for key in 10..<210 as Range<UInt8> { try store.delete([key]) }
        store.writer.finishRequest()
        try store.put([3], [])
        store.writer.finishRequest()
        try store.compactor.begin(at: 3)
        for _ in 0..<steps { #expect(try store.compactor.step(limit: 1)) }
        // When the next one begins
        try store.compactor.begin(at: 4)
        while try store.compactor.step(limit: 3) {}
        // Then all are gone
        #expect(try Self.rows(store) == 1)
        #expect(try store.connection.integer("SELECT count(*) FROM cur") == 1)
    }

    // If a thousand of them make one step, the leader is deposed before its end, as is each that follows it.
    @Test("compaction: a step is shorter where keys are long, or what was replaced is large")
    func largeRows() throws {
        // Given long keys, all of them deleted
        let store = try MVCCStore()
        let keys = (0..<20 as Range<UInt8>).map { [$0] + [UInt8](repeating: 1, count: 1_000_000) }
        for key in keys { try store.put(key, []) }
        store.writer.finishRequest()
        for key in keys { try store.delete(key) }
        store.writer.finishRequest()
        // And a key with large values
        let value = [UInt8](repeating: 1, count: 1_000_000)
        for _ in 0..<45 {
            try store.put(Self.key, value)
            store.writer.finishRequest()
        }
        func steps(to revision: Int64) throws -> Int {
            try store.compactor.begin(at: revision)
            var count = 1
            while try store.compactor.step(limit: 1000) { count += 1 }
            return count
        }
        // Then each takes several steps, and all that has to go is gone
        #expect(try steps(to: 4) >= 10)
        #expect(try Self.rows(store) == 45)
        #expect(try steps(to: 48) == 2)
        #expect(try Self.rows(store) == 1)
    }

    // Without this, a thousand changes take a thousand reads of the disk after a start of the machine, and the leader
    // is deposed.
    @Test("compaction: a step is shorter where pages have to be read from the database file")
    func coldPages() throws {
        // Given two changes of each key, every one on a page of its own, and nothing in memory
        let rig = try PageRig()
        try rig.writer.execute("BEGIN")
        try Schema.create(on: rig.writer)
        let warm = try MVCCStore(connection: rig.writer)
        for _ in 0..<2 {
            for key in 0..<200 as Range<UInt8> {
                try warm.put([key], [UInt8](repeating: key, count: 3000))
            }
            warm.writer.finishRequest()
        }
        try rig.writer.execute("COMMIT")
        try rig.commit()
        #expect(try rig.checkpoint())
        let pages = try PageRig.recover(
            rig.disk.afterCrash(.everything), log: rig.log, intent: rig.intent)
        let store = try MVCCStore(connection: pages.openWriter())
        try store.connection.execute("BEGIN")
        try store.compactor.begin(at: 3)
        // When they are compacted
        var loads = store.connection.pageLoads
        var mostLoads = 0
        var stepCount = 0
        var isMore = true
        while isMore {
            isMore = try store.compactor.step(limit: 1000)
            if stepCount == 0 { #expect(store.compactor.wasCutShort) }
            stepCount += 1
            mostLoads = max(mostLoads, store.connection.pageLoads - loads)
            loads = store.connection.pageLoads
        }
        try store.connection.execute("COMMIT")
        // Then no step reads much more than a hundred pages, and all that has to go is gone
        #expect(mostLoads < 150)
        #expect(stepCount > 3)
        #expect(try Self.rows(store) == 200)
    }

    @Test("compaction: scattered updates are removed in the order of their pages")
    func scattered() throws {
        let warm = try MVCCStore()
        func key(_ number: Int) -> [UInt8] { Array("k\(number)".utf8) }
        for number in 0..<4000 {
            try warm.write(key(number), SampleValue.random(400, seed: number))
        }
        for number in 0..<2000 { try warm.write(key(number * 1237 % 4000), [1]) }
        try warm.compactor.begin(at: warm.writer.revision)
        var oldest: [Int64] = []
        // The oldest change that has been replaced and is still there
        let sql = "SELECT min(rev) FROM log WHERE rev NOT IN (SELECT rev FROM cur)"
        while try warm.compactor.step(limit: 500) {
            if warm.compactor.removedCount > 0 {
                oldest.append(try warm.connection.integer(sql) ?? .max)
            }
        }
        #expect(oldest.count >= 3 && oldest[0] > PackedRevision(main: 900).rawValue)
        #expect(try Self.rows(warm) == 4000)
    }

    private static func rows(_ store: MVCCStore) throws -> Int64? {
        try store.connection.integer("SELECT count(*) FROM log")
    }

    @Test("compaction: free pages can be given back in steps")
    func giveBack() throws {
        let store = try MVCCStore()
        for _ in 0..<200 {
            try store.put(Self.key, [UInt8](repeating: 1, count: 3000))
            store.writer.finishRequest()
        }
        let full = try store.compactor.space.pages()
        try store.compactor.begin(at: 201)
        while try store.compactor.step(limit: 50) {}
        let free = try store.compactor.space.freePages()
        #expect(free > 100)
        try store.compactor.space.reclaim(pages: 10)
        #expect(try store.compactor.space.freePages() == free - 10)
        #expect(try store.compactor.space.pages() <= full - 10)
    }

    @Test("packing: places order as revision and then order inside the request")
    func packing() {
        let places = [
            PackedRevision(main: 0), PackedRevision(main: 0, sub: 1), PackedRevision.last(of: 0),
            PackedRevision(main: 1), PackedRevision.last(of: 1 << 42),
            PackedRevision(main: 1 << 43 - 1),
        ]
        #expect(places == places.sorted())
        #expect(places.map(\.main) == [0, 0, 0, 1, 1 << 42, 1 << 43 - 1])
        #expect(places.map(\.sub) == [0, 1, 0xf_ffff, 0, 0xf_ffff, 0])
        #expect(PackedRevision(rawValue: places[4].rawValue) == places[4])
    }

    @Test("passes: one over changes that has rested is at the same change again when it wakes")
    func waking() throws {
        let store = try MVCCStore()
        for key in 1...3 as ClosedRange<UInt8> { try store.put([key], [key]) }
        store.writer.finishRequest()
        let cursor = try ChangeCursor(reader: store.reader, from: PackedRevision(main: 0))
        // There is nothing to rest on yet
        cursor.suspend()
        for key in 1...3 as ClosedRange<UInt8> {
            #expect(try cursor.next())
            cursor.suspend()
            try cursor.resume()
            #expect(Array(cursor.key) == [key])
        }
        cursor.suspend()
        #expect(try !cursor.next())
    }

    @Test("schema: a store of a newer format is refused")
    func newerFormat() throws {
        let store = try MVCCStore()
        #expect(try Schema.exists(on: store.connection))
        try MetaTable(connection: store.connection).set(
            .formatVersion, to: Schema.formatVersionWithAuth + 2)
        #expect(throws: StorageError.self) { try Schema.exists(on: store.connection) }
        #expect(try !Schema.exists(on: Connection(path: ":memory:")))
    }

    @Test("meta: numbers are absent, set, replaced and removed")
    func meta() throws {
        let meta = try MetaTable(connection: MVCCStore().connection)
        #expect(try meta.value(.compacted) == nil)
        try meta.set(.compacted, to: -5)
        try meta.set(.compacted, to: .max)
        #expect(try meta.value(.compacted) == .max)
        try meta.remove(.compacted)
        try meta.remove(.compacted)
        #expect(try meta.value(.compacted) == nil)
    }

    @Test("leases, alarms, members: rows come back in their order")
    func smallTables() throws {
        let connection = try MVCCStore().connection
        let leases = LeaseTable(connection: connection)
        let rows = [-3, 1, 9].map { LeaseRow(id: $0, timeToLive: 10, remaining: 4) }
        for row in rows.reversed() { try leases.set(row) }
        try leases.remove(2)
        #expect(try leases.all() == rows)
        try leases.set(LeaseRow(id: 1, timeToLive: 10, remaining: 2))
        try leases.remove(9)
        #expect(try leases.all().map(\.remaining) == [4, 2])

        let alarms = AlarmTable(connection: connection)
        for _ in 0..<2 { try alarms.raise(AlarmRow(member: .max, kind: 2)) }
        try alarms.raise(AlarmRow(member: 1, kind: 1))
        #expect(
            Set(try alarms.all()) == [
                AlarmRow(member: .max, kind: 2), AlarmRow(member: 1, kind: 1),
            ])
        try alarms.clear(AlarmRow(member: .max, kind: 1))
        try alarms.clear(AlarmRow(member: .max, kind: 2))
        #expect(try alarms.all() == [AlarmRow(member: 1, kind: 1)])
    }
}
