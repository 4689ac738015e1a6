// DqliteSegment.swift: one file of dqlite's Raft log: batches of entries, each with its checksums.
// Belongs here: the file format. Never here: segment order (DqliteLog.swift), applying entries (DqliteReplay.swift).
// Source: dqlite 1.11 to 1.18, raft/uv_encoding.h, uv_segment.c. Sizes are in bytes; integers are little-endian.
//
//   format 8, then batches: checksum of the header 4, checksum of the data 4,
//   header: count 8, per entry term 8, type 1, unused 3, length 4;   data, each entry padded to 8 bytes

internal import Bolt

/// A log entry and the location of its data in the segment.
struct DqliteEntry: Equatable {
    static let types: ClosedRange<UInt8> = 1...3
    static let command: UInt8 = 1
    static let barrier: UInt8 = 2
    static let configuration: UInt8 = 3

    var index: UInt64
    var term: UInt64
    var type: UInt8
    var offset: UInt64
    var byteCount: Int
}

/// Reads a segment sequentially; confined to its thread.
final class DqliteSegment {
    /// The result of reading the next batch.
    enum Part: Equatable {
        case batch([DqliteEntry])
        /// Only preallocated space remains.
        case end
        /// The data is not a complete, valid batch.
        case broken(reason: String)
    }

    let file: InputFile
    /// Where the next batch begins.
    private(set) var offset: UInt64 = 0
    private let buffer = BoltBuffer()

    private static let format: UInt64 = 1
    /// More entries than a leader ever sends in one batch; a larger count means corruption.
    private static let entriesMax: UInt64 = 1 << 16
    private static let prefixBytes = 16
    /// The size of a batch's prefix and first entry header, which `hasLaterBatch` inspects at each offset.
    private static let searchBytes = 32
    private static let searchedEntriesMax: UInt64 = 1024

    /// The unit in which the server preallocates and writes.
    private static let blockBytes: UInt64 = 4096

    init(_ path: String) throws(CommandError) {
        file = try InputFile(path)
    }

    /// Whether an open segment was cut short, which a crash cannot cause.
    var isTruncated: Bool { file.byteCount % Self.blockBytes != 0 }

    /// Reads the next batch and verifies its checksums.
    ///
    /// - Parameters:
    ///   - first: the index of the batch's first entry.
    ///   - snapshot: the data of batches that end at or before this index is not needed and not verified.
    func next(_ first: UInt64, after snapshot: UInt64) throws(CommandError) -> Part {
        if offset == 0 {
            guard file.byteCount >= 8 else { return .broken(reason: "it is truncated") }
            let format = try file.chunk(at: 0, 8, in: buffer).boltInteger(at: 0, as: UInt64.self)
            guard format == Self.format else {
                return try isEmpty(from: 0) ? .end : .broken(reason: "it has format \(format)")
            }
            offset = 8
        }
        guard let entries = try batch(at: offset, first: first), let last = entries.last,
            let start = entries.first?.offset
        else {
            return try isEmpty(from: offset)
                ? .end : .broken(reason: "no batch of entries at offset \(offset)")
        }
        let end = last.offset + Self.padded(last.byteCount)
        guard end <= file.byteCount else {
            return .broken(reason: "the batch at offset \(offset) is truncated")
        }
        if last.index > snapshot, try !matchesChecksum(from: start, to: end) {
            return .broken(reason: "the batch at offset \(offset) does not match its checksum")
        }
        offset = end
        return .batch(entries)
    }

    private func matchesChecksum(from start: UInt64, to end: UInt64) throws(CommandError) -> Bool {
        var sum: UInt32 = 0
        try file.forEachChunk(from: start, upTo: end) { chunk, _ in
            sum = DqliteChecksum.of(chunk, after: sum)
        }
        return try file.chunk(at: offset + 4, 4, in: buffer).boltInteger(at: 0) == sum
    }

    /// Whether a valid batch header follows the broken batch, which means corruption rather than a torn write.
    func hasLaterBatch() throws(CommandError) -> Bool {
        var found = false
        let searchBuffer = BoltBuffer()
        var position = max(offset, 8) + 8
        while !found, position + UInt64(Self.searchBytes) <= file.byteCount {
            let count = Int(min(1 << 20, file.byteCount - position)) & ~7
            let chunk = try file.chunk(at: position, count, in: searchBuffer)
            for start in stride(from: 0, through: chunk.count - Self.searchBytes, by: 8) {
                // Do the cheap checks first: most of this data is page contents.
                let entries: UInt64 = chunk.boltInteger(at: start + 8)
                guard (1...Self.searchedEntriesMax).contains(entries),
                    DqliteEntry.types.contains(chunk[start + 24]),
                    try batch(at: position + UInt64(start), first: 0) != nil
                else { continue }
                found = true
                break
            }
            // Overlap the chunks, because a header may span the boundary.
            position += UInt64(count - Self.searchBytes + 8)
        }
        return found
    }

    /// Decodes the batch header at an offset; nil if there is no valid header.
    private func batch(at offset: UInt64, first: UInt64) throws(CommandError) -> [DqliteEntry]? {
        guard offset + UInt64(Self.prefixBytes) <= file.byteCount else { return nil }
        let prefix = try file.chunk(at: offset, Self.prefixBytes, in: buffer)
        let sum: UInt32 = prefix.boltInteger(at: 0)
        let count: UInt64 = prefix.boltInteger(at: 8)
        guard count > 0, count <= Self.entriesMax else { return nil }
        let headerBytes = 8 + 16 * Int(count)
        let data = offset + 8 + UInt64(headerBytes)
        guard data <= file.byteCount else { return nil }
        let header = try file.chunk(at: offset + 8, headerBytes, in: buffer)
        guard DqliteChecksum.of(header) == sum else { return nil }
        var entries: [DqliteEntry] = []
        entries.reserveCapacity(Int(count))
        var position = data
        for number in 0..<Int(count) {
            let at = 8 + 16 * number
            let byteCount = Int(header.boltInteger(at: at + 12, as: UInt32.self))
            entries.append(
                DqliteEntry(
                    index: first + UInt64(number), term: header.boltInteger(at: at),
                    type: header[at + 8], offset: position, byteCount: byteCount))
            position += Self.padded(byteCount)
        }
        return entries
    }

    private static func padded(_ byteCount: Int) -> UInt64 { (UInt64(byteCount) + 7) & ~7 }

    /// Whether the rest of the file is all zeros.
    private func isEmpty(from start: UInt64) throws(CommandError) -> Bool {
        var isEmpty = true
        try file.forEachChunk(from: start, upTo: file.byteCount) { chunk, _ in
            guard isEmpty else { return }
            let words = chunk.count & ~7
            for position in stride(from: 0, to: words, by: 8)
            where chunk.loadUnaligned(fromByteOffset: position, as: UInt64.self) != 0 {
                isEmpty = false
                return
            }
            isEmpty = chunk[words...].allSatisfy { $0 == 0 }
        }
        return isEmpty
    }
}
