// KineDatabaseTests.swift: the files of a state.db and of an archive, distinguished by content, whole and corrupted.
// Belongs here: what lies on the disk. Never here: rows (KineRowsTests.swift), dqlite's directory.

import Foundation
import SimulationDisk
import Storage
import Testing

@testable import Offline

@Suite struct KineDatabaseTests {
    /// The files of a server that was killed: one key is in the database, two are in its log only.
    private func killed() throws -> KineFolder {
        let folder = try KineFolder()
        let server = try KineFolder()
        let connection = try Connection(path: "\(server.path)/db")
        try connection.execute("PRAGMA page_size = 4096; PRAGMA journal_mode = WAL")
        try connection.execute("\(KineTable.create); \(KineTable.make("/a", "1"))")
        _ = try connection.integer("PRAGMA wal_checkpoint(TRUNCATE)")
        for key in ["/b", "/c"] { try connection.execute(KineTable.make(key, "1")) }
        for suffix in ["", "-wal", "-shm"] {
            try folder.write(server.bytes("db\(suffix)"), to: "state.db\(suffix)")
        }
        return folder
    }

    private static let keys = ["/a=1 1/1 v1", "/b=1 2/2 v1", "/c=1 3/3 v1"]

    @Test("log: rows that are only in the WAL are read, and no file is changed or created")
    func log() throws {
        let folder = try killed()
        let names = try folder.names
        let contents = try names.map { try folder.bytes($0) }
        for name in [nil, "state.db"] {
            let source = try #require(try folder.open(name))
            #expect(try source.content.texts == Self.keys)
            #expect(source.summary.corruption == KineCorruption())
            #expect(source.summary.lines.contains { $0.contains("no checksums") })
        }
        #expect(try folder.names == names)
        #expect(try names.map { try folder.bytes($0) } == contents)
    }

    @Test("log: a WAL with an empty database is read, and so is a database without a WAL")
    func alone() throws {
        let folder = try KineFolder()
        let connection = try Connection(path: "\(folder.path)/db")
        try connection.execute("PRAGMA journal_mode = WAL; \(KineTable.create)")
        try connection.execute(KineTable.make("/a", "1"))
        try folder.copy("db-wal", to: "k8s-wal")
        try folder.write([], to: "k8s")
        #expect(try folder.open()?.content.texts == ["/a=1 1/1 v1"])
        _ = try connection.integer("PRAGMA wal_checkpoint(TRUNCATE)")
        try folder.copy("db", to: "copy")
        #expect(try folder.open("copy")?.content.texts == ["/a=1 1/1 v1"])
        #expect(try folder.names.contains("copy-wal") == false)
    }

    @Test("log: a database that grows past SQLite's lock-byte page is read without that page")
    func lockedPage() throws {
        let folder = try KineFolder()
        try folder.make("state.db", ["PRAGMA page_size = 65536; PRAGMA journal_mode = WAL"])
        // Up to that page the file is a hole, of which the header says that it has all of these pages.
        let file = try PosixDisk().open("\(folder.path)/state.db", create: false)
        try file.truncate(to: 1 << 30)
        try [UInt8]([0, 0, 64, 0]).withUnsafeBytes { try file.write($0, at: 28) }
        let connection = try Connection(path: "\(folder.path)/state.db")
        try connection.execute("CREATE TABLE t (value); INSERT INTO t VALUES (zeroblob(200000))")
        let log = try #require(try SQLiteLog(InputFile("\(folder.path)/state.db-wal")))
        #expect(log.pageCount > 16385 && log.offset(ofPage: 16385) == nil)
        let layers = try LayeredDatabase(InputFile("\(folder.path)/state.db"), log: log)
        #expect(try layers.connection().integer("SELECT length(value) FROM t") == 200_000)
    }

    @Test("log: whichever byte is changed, nothing is dropped silently")
    func corruptLog() throws {
        for hasIndex in [true, false] {
            let folder = try killed()
            if !hasIndex { try PosixDisk().remove("\(folder.path)/state.db-shm") }
            let whole = try folder.bytes("state.db-wal")
            for place in stride(from: 0, to: whole.count, by: 709) {
                var bytes = whole
                bytes[place] ^= 8
                try folder.write(bytes, to: "state.db-wal")
                #expect(folder.openWithoutCorruption() == nil, "byte \(place)")
                try folder.write(Array(whole[..<place]), to: "state.db-wal")
                // An empty log is that of a server that was stopped, unless its index is there.
                if place > 0 || hasIndex {
                    #expect(folder.openWithoutCorruption() == nil, "cut at \(place)")
                }
            }
        }
    }

    @Test("log: stale frames after the end of the WAL are not corruption")
    func earlierRound() throws {
        let folder = try KineFolder()
        let server = try KineFolder()
        let connection = try Connection(path: "\(server.path)/db")
        try connection.execute("PRAGMA journal_mode = WAL; \(KineTable.create)")
        for number in 1...9 { try connection.execute(KineTable.make("/k\(number)", "1")) }
        _ = try connection.integer("PRAGMA wal_checkpoint(RESTART)")
        try connection.execute(KineTable.make("/last", "1"))
        for suffix in ["", "-wal"] {
            try folder.write(server.bytes("db\(suffix)"), to: "state.db\(suffix)")
        }
        let source = try #require(try folder.open())
        #expect(source.summary.corruption == KineCorruption())
        #expect(try source.content.texts.last == "/last=1 10/10 v1")
    }

    @Test("database: a truncated file is refused, and SQLite checks for other corruption")
    func corruptDatabase() throws {
        let folder = try killed()
        let whole = try folder.bytes("state.db")
        // The log has the newest version of the other pages.
        try folder.write(Array(whole[..<1000]), to: "state.db")
        #expect(folder.refusal().contains("truncated"))
        try folder.make("other", [KineTable.create, KineTable.make("/key", "1")])
        var bytes = try folder.bytes("other")
        let places = bytes.indices.filter { bytes[$0...].starts(with: Array("/key".utf8)) }
        try #require(places.count == 2, "in the table and in its index")
        bytes[places[0] + 1] = UInt8(ascii: "K")
        try folder.write(bytes, to: "other")
        #expect(try folder.open("other")?.summary.corruption.losses.count == 1)
    }

    @Test("database: rows around a broken page are read, and a key whose value is broken is named")
    func brokenPages() throws {
        let folder = try KineFolder()
        let long = String(repeating: "x", count: 20_000)
        let rows = (1...300).map { KineTable.make("/key-\($0)", $0 == 7 ? long : "value \($0)") }
        try folder.make("state.db", ["PRAGMA page_size = 4096", KineTable.create] + rows)
        var bytes = try folder.bytes("state.db")
        func page(of text: String) throws -> Int {
            let place = try #require(Data(bytes).range(of: Data(text.utf8))).lowerBound
            return place / 4096 * 4096
        }
        // What follows on the first part of the value, and the kind of a page of rows.
        let value = try page(of: String(repeating: "x", count: 4092))
        bytes.replaceSubrange(value..<(value + 4), with: [0x7F, 0, 0, 0])
        bytes[try page(of: "value 150")] = 99
        try folder.write(bytes, to: "state.db")
        let source = try #require(try folder.open())
        let losses = source.summary.corruption.losses
        #expect(losses.contains { $0.contains("between revision") })
        #expect(losses.contains { $0.contains("change to \"/key-150\" at revision 150 is lost") })
        let texts = try source.content.texts
        #expect(texts.first == "/key-1=value 1 1/1 v1")
        #expect(texts.last == "/key-300=value 300 300/300 v1")
        #expect((150..<299).contains(texts.count) && texts.count == source.content.keyCount)
        #expect(source.content.corruption.losses.last?.contains("\"/key-7\"") == true)
    }

    @Test("server: a database in use is refused, and so is one with an unfinished transaction")
    func inUse() throws {
        let folder = try killed()
        let file = try PosixDisk().open("\(folder.path)/state.db", create: false)
        #expect(folder.refusal().contains("is in use"))
        withExtendedLifetime(file) {}
        let other = try killed()
        let source = try #require(try other.open())
        try source.checkUnchanged()
        try other.append([0], to: "state.db-wal")
        #expect(throws: CommandError.self) { try source.checkUnchanged() }
        try other.write([1], to: "state.db-journal")
        #expect(other.refusal().contains("unfinished transaction"))
    }

    @Test("database: one of its files alone is refused, and the other named")
    func parts() throws {
        let folder = try killed()
        for suffix in ["-wal", "-shm"] {
            #expect(folder.refusal("state.db\(suffix)").contains("pass that file"))
        }
        try PosixDisk().remove("\(folder.path)/state.db")
        #expect(folder.refusal().contains("state.db is missing"))
    }

    @Test("kinds: files that belong to neither kine nor k8s-dqlite are not recognized")
    func foreign() throws {
        let folder = try KineFolder()
        #expect(try folder.open() == nil)
        try folder.write(Array("something else".utf8), to: "text")
        try folder.make("tables", ["CREATE TABLE t(a)"])
        for name in ["text", "tables", "missing"] { #expect(try folder.open(name) == nil) }
        try folder.write([], to: "k8s")
        try folder.write([], to: "k8s-wal")
        #expect(folder.refusal().contains("is empty"))
    }

    /// A file of an archive, as tar writes it.
    private static func entry(_ name: String, _ data: [UInt8]) -> [UInt8] {
        var head = [UInt8](repeating: 0, count: 512)
        func put(_ text: String, at place: Int) {
            head.replaceSubrange(place..<(place + text.utf8.count), with: Array(text.utf8))
        }
        put("backup/\(name)", at: 0)
        let size = String(data.count, radix: 8)
        put(String(repeating: "0", count: 11 - size.count) + size, at: 124)
        put("        0", at: 148)
        put("ustar", at: 257)
        put(String(head.reduce(0) { $0 + Int($1) }, radix: 8) + "\0", at: 148)
        return head + data + [UInt8](repeating: 0, count: (512 - data.count % 512) % 512)
    }

    @Test("archive: keys come in the order of their numbers, and a missing one is reported")
    func archive() throws {
        let folder = try KineFolder()
        var archive =
            Self.entry("1.data", Array("two".utf8)) + Self.entry("0.key", Array("/a".utf8))
        archive += Self.entry("0.data", []) + Self.entry("1.key", Array("/b".utf8))
        let end = [UInt8](repeating: 0, count: 1024)
        try folder.write(archive + end, to: "backup.tar")
        let source = try #require(try folder.open("backup.tar"))
        #expect(try source.content.texts == ["/a= 1/1 v1", "/b=two 2/2 v1"])
        #expect(source.content.revision == 0 && source.summary.corruption == KineCorruption())
        try folder.write(archive + Self.entry("3.key", [47]) + end, to: "backup.tar")
        #expect(
            try folder.open("backup.tar")?.summary.corruption.losses.first?.contains("2 of 4")
                == true)
        try folder.write(archive, to: "backup.tar")
        #expect(try folder.open("backup.tar")?.summary.corruption.losses.count == 1)
        archive[4] ^= 1
        try folder.write(archive + end, to: "backup.tar")
        #expect(folder.refusal("backup.tar").contains("no complete file"))
        try folder.write(Self.entry("", []) + end, to: "backup.tar")
        #expect(folder.refusal("backup.tar").contains("it has no keys"))
    }
}
