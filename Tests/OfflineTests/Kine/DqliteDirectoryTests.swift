// DqliteDirectoryTests.swift: which database a storage directory of k8s-dqlite has, whole and corrupted.
// Belongs here: snapshots, segments, what a crash or a bad disk leaves. Never here: rows (KineRowsTests.swift).

import SimulationDisk
import Storage
import Testing

@testable import Offline

@Suite struct DqliteDirectoryTests {
    /// A node with entries 1 and 2, and a key in each of 3 to 8, so that entry n has revision n - 2.
    private func node() throws -> DqliteWriter {
        let node = try DqliteWriter()
        for number in 1...6 { try node.run(KineTable.make("/k\(number)", "v\(number)")) }
        return node
    }

    private static func keys(_ numbers: ClosedRange<Int>) -> [String] {
        numbers.map { "/k\($0)=v\($0) \($0)/\($0) v1" }
    }

    /// What a directory holds, and that nothing was wrong with it.
    private func texts(_ node: DqliteWriter) throws -> [String] {
        let source = try #require(try node.folder.open())
        #expect(source.summary.corruption == KineCorruption())
        return try source.content.texts
    }

    private func corruption(_ node: DqliteWriter) throws -> (KineCorruption, Int64) {
        let source = try #require(try node.folder.open())
        return (source.summary.corruption, source.content.revision)
    }

    @Test("log: closed and open segments are read in sequence, and are not modified")
    func log() throws {
        let node = try node()
        try node.close(1...1)
        try node.close(2...4)
        try node.open(9, 5...6)
        try node.open(10, 7...8)
        try node.prepare(11...11)
        let names = try node.folder.names
        let contents = try names.map { try node.folder.bytes($0) }
        #expect(try texts(node) == Self.keys(1...6))
        #expect(try node.folder.names == names)
        #expect(try names.map { try node.folder.bytes($0) } == contents)
        let source = try #require(try node.folder.open())
        #expect(source.summary.lastEntry == 8)
        #expect(source.summary.members.map(\.address) == ["10.0.0.1:19001"])
        #expect(source.summary.schema == 65536)
    }

    @Test("log: barriers and several entries in a batch are read")
    func batches() throws {
        let node = try node()
        node.append(.init(term: 2, type: 2, data: [1, 2, 3, 4, 5, 6, 7, 8]))
        try node.run(KineTable.make("/k7", "v7"), term: 2)
        let bytes = [1, 0, 0, 0, 0, 0, 0, 0] + node.batch(1...5) + node.batch(6...10)
        try node.folder.write(bytes, to: DqliteWriter.name(1...10))
        #expect(try texts(node) == Self.keys(1...7))
    }

    @Test("snapshot: entries up to it are skipped, compressed or not", arguments: [true, false])
    func snapshot(isPacked: Bool) throws {
        let node = try node()
        try node.snapshot(isPacked: isPacked)
        try node.run(KineTable.update("/k1", "new", made: 1, previous: 1))
        // The log begins within the snapshot, and has nothing of the database's first pages.
        try node.close(7...9)
        #expect(try texts(node) == Self.keys(2...6) + ["/k1=new 1/7 v2"])
        try node.folder.copy(DqliteWriter.name(7...9), to: DqliteWriter.name(2...4))
        #expect(try texts(node).count == 6, "a gap before the snapshot is no gap")
    }

    @Test("snapshot: open segments follow on the closed ones, even if it is newer than these")
    func snapshotWithinOpen() throws {
        let node = try node()
        try node.close(1...4)
        try node.snapshot()
        try node.run(KineTable.make("/k7", "v7"))
        try node.open(1, 5...9)
        try node.prepare(2...3)
        #expect(try texts(node) == Self.keys(1...7))
    }

    @Test("snapshot: up to dqlite 1.16 the newest pages are in a log of its own")
    func snapshotWithLog() throws {
        let folder = try KineFolder()
        let connection = try Connection(path: "\(folder.path)/db")
        try connection.execute("PRAGMA page_size = 4096; PRAGMA journal_mode = WAL")
        try connection.execute("\(KineTable.create); \(KineTable.make("/old", "1"))")
        _ = try connection.integer("PRAGMA wal_checkpoint(TRUNCATE)")
        try connection.execute(KineTable.make("/new", "2"))
        let node = try node()
        try node.snapshot(main: folder.bytes("db"), log: folder.bytes("db-wal"))
        node.append(.init(type: 2, data: [0, 0, 0, 0, 0, 0, 0, 0]))
        try node.close(9...9)
        #expect(try texts(node) == ["/old=1 1/1 v1", "/new=2 2/2 v1"])
    }

    @Test("torn tail: it is truncated with a warning, as the server truncates it")
    func tornEnd() throws {
        let node = try node()
        try node.close(1...6)
        try node.open(1, 7...8)
        try node.prepare(2...3)
        var bytes = try node.folder.bytes("open-1")
        let last = node.segment(7...8).count - 100
        bytes.replaceSubrange(last..<(last + 100), with: [UInt8](repeating: 0, count: 100))
        try node.folder.write(bytes, to: "open-1")
        let (corruption, revision) = try corruption(node)
        #expect(revision == 5)
        #expect(corruption.losses.isEmpty && corruption.notes.count == 1)
        #expect(corruption.notes[0].contains("entry 8"))
    }

    @Test("corruption: intact entries after a corrupt one are lost, and the loss is reported")
    func brokenInside() throws {
        let node = try node()
        try node.close(1...5)
        try node.open(1, 6...8)
        var bytes = try node.folder.bytes("open-1")
        bytes[500] ^= 1
        try node.folder.write(bytes, to: "open-1")
        let (corruption, revision) = try corruption(node)
        #expect(revision == 3)
        #expect(corruption.losses.count == 1 && corruption.losses[0].contains("open-1, entry 6"))
    }

    @Test("corruption: a broken, a short and a missing closed segment are named")
    func brokenClosed() throws {
        let node = try node()
        for entries in [1...3, 4...6, 7...8] { try node.close(entries) }
        let name = DqliteWriter.name(4...6)
        let whole = try node.folder.bytes(name)
        var bytes = whole
        bytes[bytes.count - 9] ^= 1
        try node.folder.write(bytes, to: name)
        #expect(try corruption(node).1 == 3)
        #expect(try corruption(node).0.losses.first?.contains("\(name), entry 6") == true)
        try node.folder.write(node.segment(4...5), to: name)
        #expect(try corruption(node).0.losses.first?.contains("ends before entry 6") == true)
        try node.folder.copy(name, to: "corrupt-1-\(name)")
        try PosixDisk().remove("\(node.folder.path)/\(name)")
        #expect(try corruption(node).0.losses.first?.contains("entries 4 to 6 are missing") == true)
    }

    @Test("corruption: the older snapshot and the log after it take the place of a broken one")
    func olderSnapshot() throws {
        let node = try DqliteWriter()
        try node.run(KineTable.make("/k1", "v1"))
        try node.snapshot()
        for number in 2...6 { try node.run(KineTable.make("/k\(number)", "v\(number)")) }
        try node.snapshot()
        try node.close(2...8)
        let newest = "snapshot-1-8-1000"
        var bytes = try node.folder.bytes(newest)
        bytes[bytes.count / 2] ^= 1
        try node.folder.write(bytes, to: newest)
        let (corruption, revision) = try corruption(node)
        #expect(revision == 6)
        #expect(corruption.losses.isEmpty && corruption.notes.first?.contains(newest) == true)
        try PosixDisk().remove("\(node.folder.path)/\(DqliteWriter.name(2...8))")
        let (loss, reached) = try self.corruption(node)
        #expect(reached == 1)
        #expect(loss.losses.first?.contains(newest) == true)
        // One without its second file was never whole.
        try node.folder.write([], to: "\(newest).meta")
        #expect(try self.corruption(node).0.losses.isEmpty)
    }

    @Test("corruption: missing files indicate a lost log tail")
    func lostEnd() throws {
        let node = try node()
        try node.close(1...6)
        try node.prepare(2...3)
        #expect(try corruption(node).0.notes.first?.contains("2 are present") == true)
        try node.open(1, 7...8)
        #expect(try corruption(node).0 == KineCorruption())
        // Each snapshot ends a segment, so a stop leaves one more.
        let other = try self.node()
        try other.snapshot()
        try other.close(1...8)
        let (corruption, revision) = try corruption(other)
        #expect(revision == 6 && corruption.losses.isEmpty)
        #expect(corruption.notes.first?.contains("no entry follows") == true)
    }

    @Test("corruption: without a snapshot the log has to begin with entry 1")
    func noBeginning() throws {
        let node = try node()
        try node.close(4...8)
        #expect(node.folder.refusal().contains("begins with entry 4"))
        let empty = try KineFolder()
        try empty.write([UInt8](repeating: 0, count: 32), to: "metadata1")
        #expect(empty.refusal().contains("there is no log"))
    }

    @Test("transaction: pages that span several entries apply at the entry that commits them")
    func severalEntries() throws {
        let node = try node()
        let pages = Array(0..<3)
        // What the first format of 2019 wrote: pages, and with the last of them the commit.
        node.append(.init(type: 1, data: node.frames(pages, isCommitted: false)))
        node.append(.init(type: 1, data: node.frames(pages, isCommitted: true)))
        node.append(.init(type: 1, data: [1, 3, 0, 0, 0, 0, 0, 0]))
        try node.close(1...11)
        #expect(try texts(node) == Self.keys(1...6))
        node.append(.init(type: 1, data: [1, 9, 0, 0, 0, 0, 0, 0]))
        try node.close(12...12)
        #expect(node.folder.refusal().contains("entry 12"))
    }

    @Test("server: a directory in use is detected by its lock or its segments, and refused")
    func inUse() throws {
        let node = try node()
        try node.close(1...7)
        try node.open(1, 8...8)
        let disk = PosixDisk()
        let segment = try disk.open("\(node.folder.path)/open-1", create: false)
        #expect(node.folder.refusal().contains("is in use"))
        withExtendedLifetime(segment) {}
        let lock = try disk.lock("\(node.folder.path)/dqlite-lock")
        #expect(node.folder.refusal().contains("is in use"))
        withExtendedLifetime(lock) {}
    }

    @Test("revision: an older state is found in an older snapshot and the log behind it")
    func olderState() throws {
        let node = try DqliteWriter()
        try node.run(KineTable.make("compact_rev_key", ""))
        try node.run(KineTable.make("/a", "1"))
        try node.snapshot()
        for number in 2...4 {
            let previous = node.log.count - 2
            try node.run(KineTable.update("/a", "\(number)", made: 2, previous: previous))
        }
        try node.run(
            "DELETE FROM kine WHERE id IN (2, 3); UPDATE kine SET prev_revision = 4 WHERE id = 1")
        try node.snapshot()
        try node.run(KineTable.make("/b", "1"))
        try node.close(4...9)
        func state(_ revision: Int64) throws -> [String]? {
            let path = node.folder.path
            let source = try KineSource.open(
                [path], through: revision, beside: path, disk: PosixDisk())
            #expect(
                source?.summary.revision == revision
                    && source?.summary.corruption == KineCorruption())
            return try source?.content.texts.filter { !$0.hasPrefix("compact") }
        }
        #expect(try state(6) == ["/a=4 2/5 v3", "/b=1 6/6 v1"])
        #expect(try state(5) == ["/a=4 2/5 v3"])
        #expect(try state(4) == ["/a=3 2/4 v2"])
        #expect(try state(3) == ["/a=2 2/3 v2"])
        #expect(try state(2) == ["/a=1 2/2 v1"])
        let error = #expect(throws: CommandError.self) { try state(7) }
        #expect(error?.description.contains("the newest is 6") == true)
        try PosixDisk().remove("\(node.folder.path)/snapshot-1-4-1000")
        let gone = #expect(throws: CommandError.self) { try state(3) }
        #expect(gone?.description.contains("oldest available revision is 4") == true)
    }

    @Test("nodes: the one with the last entry of the highest term is taken")
    func nodes() throws {
        let nodes = [try node(), try node(), try node()]
        try nodes[1].run(KineTable.make("/k7", "v7"), term: 2)
        try nodes[2].run(KineTable.make("/x", "x"))
        try nodes[2].run(KineTable.make("/x", "x"))
        for node in nodes { try node.close(1...node.log.count) }
        let paths = nodes.map(\.folder.path)
        let source = try KineSource.open(paths, beside: paths[0], disk: PosixDisk())
        #expect(try source?.content.texts == Self.keys(1...7))
        #expect(source?.summary.corruption.notes.last?.contains(paths[1]) == true)
    }

    private func refusal(_ nodes: [DqliteWriter]) -> String {
        let paths = nodes.map(\.folder.path)
        let error = #expect(throws: CommandError.self) {
            try KineSource.open(paths, beside: paths[0], disk: PosixDisk())
        }
        return "\(error?.description ?? "")"
    }

    @Test("nodes: a node of another cluster is refused by name, even with the same first entries")
    func otherCluster() throws {
        // The first entries are the same in all clusters of one release.
        let nodes = [try node(), try node(), try node(), try node(), try node()]
        try nodes[1].run(KineTable.make("/k7", "v7"))
        try nodes[2].run(KineTable.make("/x", "x"))
        for number in 1...40 {
            for node in [nodes[0], nodes[4]] { try node.run(KineTable.make("/a\(number)", "")) }
            try nodes[3].run(KineTable.make("/b\(number)", ""), term: 2)
        }
        for node in nodes { try node.close(1...node.log.count) }
        let text = refusal([nodes[0], nodes[1], nodes[4]])
        #expect(
            text.contains(
                "\(nodes[1].folder.path) and \(nodes[0].folder.path) belong to different clusters: entry 9 differs"
            ))
        #expect(refusal([nodes[1], nodes[2]]).contains("entry 9"))
        // In another term such entries can be ones that were never committed, but not so many.
        #expect(refusal([nodes[0], nodes[3]]).contains("entry 16"))
    }

    @Test("nodes: logs without a common entry are inconclusive, and one directory is asked for")
    func nothingInCommon() throws {
        let nodes = [try node(), try node()]
        try nodes[0].close(1...4)
        try nodes[1].snapshot()
        try nodes[1].run(KineTable.make("/k7", "v7"))
        try nodes[1].close(7...9)
        let text = refusal(nodes)
        #expect(text.contains("cannot tell") && text.contains("the node that ran last"))
    }

    @Test("corruption: whichever byte is changed, keys are the same or the corruption is named")
    func anyByte() throws {
        let node = try DqliteWriter()
        try node.run(KineTable.make("/k1", "v1"))
        try node.snapshot()
        try node.run(KineTable.update("/k1", "v2", made: 1, previous: 1))
        try node.close(2...4)
        try node.run(KineTable.make("/k2", "v"))
        try node.open(1, 5...5)
        try node.prepare(2...3)
        let expected = try texts(node)
        for name in try node.folder.names {
            let whole = try node.folder.bytes(name)
            for place in stride(from: 0, to: whole.count, by: 1009) {
                var bytes = whole
                bytes[place] ^= 4
                try node.folder.write(bytes, to: name)
                if let source = node.folder.openWithoutCorruption() {
                    #expect(try source.content.texts == expected, "\(name), byte \(place)")
                }
            }
            try node.folder.write(whole, to: name)
        }
    }
}
