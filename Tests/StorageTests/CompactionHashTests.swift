// CompactionHashTests.swift: the checksum that compactions keep, and when they have none.
// Belongs here: Compactor, MetaTable and RunningChecksum. Never here: the bytes that HashKV hashes (ServicesTests).
// Source: Rules.md M6.

import Storage
import Testing

@Suite struct CompactionHashTests {
    /// Adds the key alone: it shows which changes were added, and in which order.
    private static func addKey(
        _ checksum: inout RunningChecksum, _ key: UnsafeRawBufferPointer, _ change: KeyRecord,
        _ value: UnsafeRawBufferPointer
    ) {
        checksum.add(key)
    }

    private static func checksum(_ text: String) -> RunningChecksum {
        var checksum = RunningChecksum()
        Array(text.utf8).withUnsafeBytes { checksum.add($0) }
        return checksum
    }

    /// A store with one put of each letter.
    private static func store(_ keys: String) throws -> MVCCStore {
        let store = try MVCCStore()
        for key in keys.utf8 {
            try store.put([key], [1])
            store.writer.finishRequest()
        }
        return store
    }

    @Test("checksum: what was hashed apart is joined as if it had been hashed at once")
    func joined() {
        let text = "what a checksum is of does not matter to how it is joined"
        for count in [0, 1, 7, 8, 30, text.utf8.count] {
            var checksum = Self.checksum(String(text.prefix(count)))
            checksum.add(Self.checksum(String(text.dropFirst(count))))
            #expect(checksum == Self.checksum(text))
        }
        #expect(Self.checksum("123456789").value == 0xe306_9283)
    }

    @Test("compaction: it hashes each change since the last one once, in steps of any size")
    func steps() throws {
        let store = try Self.store("abcabcde")
        let meta = MetaTable(connection: store.connection)
        let compactor = Compactor(connection: store.connection, hasher: Self.addKey)
        try compactor.begin(at: 4)
        #expect(try meta.compactionHash(at: 4) == nil)
        while try compactor.step(limit: 2) {}
        let first = try #require(try meta.compactionHash(at: 4))
        #expect(first.previousRevision == -1 && first.checksum == Self.checksum("abc"))
        try compactor.begin(at: 8)
        while try compactor.step(limit: 1) {}
        let second = try #require(try meta.compactionHash(at: 8))
        #expect(second.previousRevision == 4 && second.checksum == Self.checksum("abcd"))
        #expect(try meta.compactionHash(at: 4) == nil)
    }

    @Test("compaction: one of which a step did not hash has no hash")
    func unhashedStep() throws {
        let store = try Self.store("abcabcde")
        let meta = MetaTable(connection: store.connection)
        let compactor = Compactor(connection: store.connection, hasher: Self.addKey)
        try compactor.begin(at: 8)
        #expect(try compactor.step(limit: 1))
        // As a leader of a release that knows no such hash
        #expect(try store.compactor.step(limit: 1))
        while try compactor.step(limit: 2) {}
        #expect(try meta.compactionHash(at: 8) == nil)
        #expect(!(try compactor.isPending()))
    }

    @Test(
        "compaction: a new leader repeats the unfinished window, and hashes no change twice",
        arguments: 1...4)
    func repeatedWindow(steps: Int) throws {
        let store = try Self.store("abcabcabcde")
        let first = Compactor(connection: store.connection, hasher: Self.addKey)
        try first.begin(at: 12)
        for _ in 0..<steps { #expect(try first.step(limit: 1)) }
        let second = Compactor(connection: store.connection, hasher: Self.addKey)
        while try second.step(limit: 1) {}
        let hash = try MetaTable(connection: store.connection).compactionHash(at: 12)
        #expect(hash?.checksum == Self.checksum("abcabcabcde"))
        #expect(try store.count("log") == 5)
    }

    @Test("compaction: one that begins before the last has ended has no hash")
    func overlapping() throws {
        let store = try Self.store("abcabcde")
        let compactor = Compactor(connection: store.connection, hasher: Self.addKey)
        try compactor.begin(at: 6)
        #expect(try compactor.step(limit: 1))
        try compactor.begin(at: 8)
        while try compactor.step(limit: 2) {}
        #expect(try MetaTable(connection: store.connection).compactionHash(at: 8) == nil)
    }
}
