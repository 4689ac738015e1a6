// SnapshotChunk.swift: the wire format of a group of snapshot pages.
// Belongs here: encoding, bounds, verifying page hashes. Never here: selecting or storing pages.
// Source of the layout: Docs.docc/Pages.md, "Snapshots between members". Integers are little-endian.

internal import CLZ4

/// The header that precedes each page in a chunk.
struct SnapshotPageHeader: Equatable {
    static let bytes = 22

    var page: UInt32
    /// The index of the entry that last changed the page.
    var index: UInt64
    /// The page's checksum, computed by `PageHash`.
    var hash: UInt64
}

struct SnapshotChunkWriter: ~Copyable {
    static let version: UInt8 = 1
    static let headerBytes = 3
    /// The maximum encoded size of one page.
    static let pageBytesMax = SnapshotPageHeader.bytes + PageLimits.pageBytes

    private(set) var bytes: [UInt8] = [version, 0, 0]
    private(set) var count: UInt16 = 0
    private let buffer = UnsafeMutablePointer<CChar>.allocate(capacity: PageLimits.pageBytes)

    deinit {
        buffer.deallocate()
    }

    /// Whether another page fits even if it does not compress; an empty chunk always accepts one page.
    func hasSpace(bytesMax: Int) -> Bool {
        count == 0
            || (count < PageLimits.chunkPagesMax && bytes.count + Self.pageBytesMax <= bytesMax)
    }

    /// Adds a page, compressed if that makes it smaller.
    mutating func append(_ header: SnapshotPageHeader, _ page: UnsafeRawPointer) {
        bytes.append(header.page)
        bytes.append(header.index)
        bytes.append(SideFile.mix(header.hash, header.index))
        let size = LZ4_compress_default(
            page.assumingMemoryBound(to: CChar.self), buffer, Int32(PageLimits.pageBytes),
            Int32(PageLimits.pageBytes - 1))
        if size > 0 {
            bytes.append(UInt16(size))
            bytes.append(contentsOf: UnsafeRawBufferPointer(start: buffer, count: Int(size)))
        } else {
            bytes.append(UInt16(PageLimits.pageBytes))
            bytes.append(
                contentsOf: UnsafeRawBufferPointer(start: page, count: PageLimits.pageBytes))
        }
        count += 1
    }

    consuming func finish() -> [UInt8] {
        bytes[1] = UInt8(truncatingIfNeeded: count)
        bytes[2] = UInt8(truncatingIfNeeded: count >> 8)
        return bytes
    }
}

enum SnapshotChunk {
    /// Decodes a chunk and calls `each` with every decompressed page, 8-byte aligned.
    ///
    /// - Throws: `corrupt` if the chunk is malformed or a page does not match its hash.
    static func read(
        _ chunk: [UInt8],
        _ each: (SnapshotPageHeader, UnsafeRawPointer) throws(StorageError) -> Void
    ) throws(StorageError) {
        let buffer = UnsafeMutableRawPointer.allocate(
            byteCount: PageLimits.pageBytes, alignment: 64)
        defer { buffer.deallocate() }
        try chunk.withUnsafeBufferPointer { (all) throws(StorageError) in
            guard let start = all.baseAddress else { throw malformed("it is empty") }
            var reader = ByteReader(start, count: all.count)
            guard reader.integer(UInt8.self) == SnapshotChunkWriter.version,
                let count = reader.integer(UInt16.self), count > 0,
                count <= PageLimits.chunkPagesMax
            else { throw malformed("no header, or more pages than a chunk may have") }
            for _ in 0..<count {
                guard let page = reader.integer(UInt32.self),
                    let index = reader.integer(UInt64.self),
                    let mixed = reader.integer(UInt64.self),
                    let stored = reader.integer(UInt16.self),
                    stored > 0, stored <= PageLimits.pageBytes,
                    let bytes = reader.bytes(Int(stored)),
                    decompress(bytes, Int(stored), to: buffer)
                else { throw malformed("a page is cut short") }
                let hash = SideFile.mix(mixed, index)
                guard PageHash.hash(page: page, buffer) == hash else {
                    throw malformed("page \(page) does not match its checksum")
                }
                try each(SnapshotPageHeader(page: page, index: index, hash: hash), buffer)
            }
            guard reader.remaining == 0 else { throw malformed("trailing bytes") }
        }
    }

    private static func decompress(
        _ bytes: UnsafeRawPointer, _ count: Int, to buffer: UnsafeMutableRawPointer
    ) -> Bool {
        guard count < PageLimits.pageBytes else {
            buffer.copyMemory(from: bytes, byteCount: PageLimits.pageBytes)
            return true
        }
        let size = LZ4_decompress_safe(
            bytes.assumingMemoryBound(to: CChar.self), buffer.assumingMemoryBound(to: CChar.self),
            Int32(count), Int32(PageLimits.pageBytes))
        return Int(size) == PageLimits.pageBytes
    }

    static func malformed(_ reason: String) -> StorageError {
        .corrupt(file: "snapshot", offset: 0, reason: "a chunk from the sender: \(reason)")
    }
}
