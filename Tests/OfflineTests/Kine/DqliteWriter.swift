// DqliteWriter.swift: makes the files of a dqlite node, from what a real SQLite database becomes.
// Belongs here: the formats, as their headers in Sources describe them. Never here: expectations.

import CLZ4
import Foundation
import Storage

@testable import Bolt

/// A node that runs SQL, and writes its log and its snapshots on demand.
final class DqliteWriter {
    struct Entry {
        var term: UInt64 = 1
        var type: UInt8
        var data: [UInt8]
    }

    static let pageBytes = 4096

    let folder: KineFolder
    /// All entries since the first.
    private(set) var log: [Entry] = []
    private let database: KineFolder
    private let connection: Connection
    private var pages: [ArraySlice<UInt8>] = []

    /// Begins with a configuration and kine's table.
    init() throws {
        folder = try KineFolder()
        database = try KineFolder()
        connection = try Connection(path: "\(database.path)/db")
        try connection.execute("PRAGMA page_size = \(Self.pageBytes); PRAGMA synchronous = OFF")
        log.append(Entry(type: 3, data: Self.configuration("10.0.0.1:19001")))
        try run(KineTable.create)
    }

    static func configuration(_ address: String) -> [UInt8] {
        var bytes: [UInt8] = [1]
        bytes.appendBolt(UInt64(1))
        bytes.appendBolt(UInt64(77))
        return padded(bytes + Array(address.utf8) + [0, 1])
    }

    private static func padded(_ bytes: [UInt8]) -> [UInt8] {
        bytes + [UInt8](repeating: 0, count: (8 - bytes.count % 8) % 8)
    }

    /// The present database, which says that it has a log, as dqlite's does.
    private func image() throws -> [UInt8] {
        var bytes = try database.bytes("db")
        bytes[18] = 2
        bytes[19] = 2
        return bytes
    }

    /// Runs a transaction, and logs the pages that it changed.
    func run(_ sql: String, term: UInt64 = 1) throws {
        try connection.execute("BEGIN; \(sql); COMMIT")
        let bytes = try image()
        let now = stride(from: 0, to: bytes.count, by: Self.pageBytes).map {
            bytes[$0..<($0 + Self.pageBytes)]
        }
        let changed = now.indices.filter { $0 >= pages.count || now[$0] != pages[$0] }
        pages = now
        log.append(Entry(term: term, type: 1, data: frames(changed, isCommitted: true)))
    }

    /// A command that writes pages as they are now.
    func frames(_ numbers: [Int], isCommitted: Bool) -> [UInt8] {
        var data: [UInt8] = [1, 2, 0, 0, 0, 0, 0, 0] + Self.padded(Array("k8s\0".utf8))
        data += [UInt8](repeating: 0, count: 12) + [isCommitted ? 1 : 0, 0, 0, 0]
        data.appendBolt(UInt32(numbers.count))
        data.appendBolt(UInt16(Self.pageBytes))
        data += [0, 0]
        for number in numbers { data.appendBolt(UInt64(number + 1)) }
        for number in numbers { data += pages[number] }
        return data
    }

    func append(_ entry: Entry) {
        log.append(entry)
    }

    /// Entries as a batch, with its checksums; indexes count from 1.
    func batch(_ entries: ClosedRange<Int>) -> [UInt8] {
        var header: [UInt8] = []
        header.appendBolt(UInt64(entries.count))
        var data: [UInt8] = []
        for entry in log[(entries.lowerBound - 1)...(entries.upperBound - 1)] {
            header.appendBolt(entry.term)
            header += [entry.type, 0, 0, 0]
            header.appendBolt(UInt32(entry.data.count))
            data += Self.padded(entry.data)
        }
        var bytes: [UInt8] = []
        bytes.appendBolt(Self.checksum(header))
        bytes.appendBolt(Self.checksum(data))
        return bytes + header + data
    }

    /// A segment with one batch for each entry.
    func segment(_ entries: ClosedRange<Int>) -> [UInt8] {
        [1, 0, 0, 0, 0, 0, 0, 0] + entries.flatMap { batch($0...$0) }
    }

    static func name(_ entries: ClosedRange<Int>) -> String {
        [entries.lowerBound, entries.upperBound].map {
            String(repeating: "0", count: 16 - "\($0)".count) + "\($0)"
        }.joined(separator: "-")
    }

    func close(_ entries: ClosedRange<Int>) throws {
        try folder.write(segment(entries), to: Self.name(entries))
    }

    /// Writes an open segment, with trailing free space.
    func open(_ number: Int, _ entries: ClosedRange<Int>?) throws {
        let bytes = entries.map { segment($0) } ?? []
        let capacity = 65536 - bytes.count % 4096
        try folder.write(bytes + [UInt8](repeating: 0, count: capacity), to: "open-\(number)")
    }

    /// Writes segments that a running server has prepared.
    func prepare(_ numbers: ClosedRange<Int>) throws {
        for number in numbers { try open(number, nil) }
    }

    /// Writes a snapshot of the database as it is now; it has all entries so far.
    ///
    /// - Parameter log: a write-ahead log that is not in the main file, as up to dqlite 1.16.
    func snapshot(isPacked: Bool = true, main: [UInt8]? = nil, log tail: [UInt8] = []) throws {
        let main = try main ?? image()
        var content: [UInt8] = []
        content.appendBolt(UInt64(1))
        content.appendBolt(UInt64(1))
        content += Self.padded(Array("k8s\0".utf8))
        content.appendBolt(UInt64(main.count))
        content.appendBolt(UInt64(tail.count))
        content += main + tail
        let name = "snapshot-\(log.last?.term ?? 1)-\(log.count)-1000"
        try folder.write(isPacked ? Self.frame(content) : content, to: name)
        var rest: [UInt8] = []
        rest.appendBolt(UInt64(1))
        let nodes = Self.configuration("10.0.0.1:19001")
        rest.appendBolt(UInt64(nodes.count))
        var meta: [UInt8] = []
        meta.appendBolt(UInt64(1))
        meta.appendBolt(UInt64(Self.checksum(rest + nodes)))
        try folder.write(meta + rest + nodes, to: "\(name).meta")
    }

    /// An LZ4 frame, with the checksum of its content.
    private static func frame(_ content: [UInt8]) -> [UInt8] {
        var settings = LZ4F_preferences_t()
        settings.frameInfo.contentChecksumFlag = LZ4F_contentChecksumEnabled
        let capacity = LZ4F_compressFrameBound(content.count, &settings)
        return [UInt8](unsafeUninitializedCapacity: capacity) { bytes, count in
            count = LZ4F_compressFrame(
                bytes.baseAddress, capacity, content, content.count, &settings)
        }
    }

    /// The checksum bit by bit, as it is defined.
    static func checksum(_ bytes: [UInt8]) -> UInt32 {
        var sum: UInt32 = 0
        for byte in bytes {
            sum ^= UInt32(byte) << 24
            for _ in 0..<8 { sum = sum & 1 << 31 == 0 ? sum << 1 : sum << 1 ^ 0x04C1_1DB7 }
        }
        return sum
    }
}
