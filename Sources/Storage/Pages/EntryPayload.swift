// EntryPayload.swift: encodes a batch (the page changes of one transaction) as the payload of a Raft log entry.
// Belongs here: header, compression. Never here: ranges within a page (PageDiff.swift), log records (WAL/).
// Source of the layout: Docs.docc/Pages.md, "Entry". Integers are little-endian.

internal import CLZ4

struct EntryHeader: Equatable {
    static let bytes = 48
    static let version: UInt8 = 1
    static let compressedFlag: UInt8 = 1
    static let continuedFlag: UInt8 = 2

    var rawBytes: UInt32 = 0
    var isCompressed = false
    /// Whether the next entry has more pages of the same batch.
    var isContinued = false
    var pageCount: UInt32
    var changedPages: UInt32
    var databaseHash: UInt64
    var header: StateHeader

    func write(to output: UnsafeMutableRawPointer) {
        output.storeBytes(of: Self.version, as: UInt8.self)
        let flags =
            (isCompressed ? Self.compressedFlag : 0) | (isContinued ? Self.continuedFlag : 0)
        (output + 1).storeBytes(of: flags, as: UInt8.self)
        (output + 2).storeBytes(of: 0, as: UInt16.self)
        (output + 4).storeBytes(of: rawBytes.littleEndian, as: UInt32.self)
        (output + 8).storeBytes(of: pageCount.littleEndian, as: UInt32.self)
        (output + 12).storeBytes(of: changedPages.littleEndian, as: UInt32.self)
        (output + 16).storeBytes(of: databaseHash.littleEndian, as: UInt64.self)
        (output + 24).storeBytes(of: header.revision.littleEndian, as: Int64.self)
        (output + 32).storeBytes(of: header.compactedRevision.littleEndian, as: Int64.self)
        (output + 40).storeBytes(of: header.formatAndSpare.littleEndian, as: Int64.self)
    }

    init?(_ reader: inout ByteReader) {
        guard let version = reader.integer(UInt8.self), version == Self.version,
            let flags = reader.integer(UInt8.self),
            flags <= Self.compressedFlag | Self.continuedFlag,
            let reserved = reader.integer(UInt16.self), reserved == 0,
            let rawBytes = reader.integer(UInt32.self), rawBytes <= PageLimits.entryBytesMax,
            let pageCount = reader.integer(UInt32.self), pageCount <= PageLimits.pagesMax,
            let changedPages = reader.integer(UInt32.self), changedPages <= pageCount,
            changedPages <= PageLimits.entryPagesMax,
            let databaseHash = reader.integer(UInt64.self),
            let revision = reader.integer(Int64.self),
            let compactedRevision = reader.integer(Int64.self),
            let formatAndSpare = reader.integer(Int64.self)
        else { return nil }
        self.rawBytes = rawBytes
        isCompressed = flags & Self.compressedFlag != 0
        isContinued = flags & Self.continuedFlag != 0
        self.pageCount = pageCount
        self.changedPages = changedPages
        self.databaseHash = databaseHash
        header = StateHeader(
            revision: revision, compactedRevision: compactedRevision, formatAndSpare: formatAndSpare
        )
    }

    init(pageCount: UInt32, changedPages: UInt32, databaseHash: UInt64, header: StateHeader) {
        self.pageCount = pageCount
        self.changedPages = changedPages
        self.databaseHash = databaseHash
        self.header = header
    }
}

extension StateHeader {
    /// Reads the header of the state that an entry produces, without applying the entry; nil if it is malformed.
    ///
    /// Used to find out which storage format an entry requires.
    public init?(entryPayload: [UInt8]) {
        let found = entryPayload.withUnsafeBytes { bytes -> EntryHeader? in
            guard let start = bytes.baseAddress else { return nil }
            var reader = ByteReader(start, count: bytes.count)
            return EntryHeader(&reader)
        }
        guard let found else { return nil }
        self = found.header
    }
}

extension PageStore {
    /// The memory in bytes of the page versions that applying an entry creates; 0 if the payload is malformed.
    public static func changedBytes(entryPayload: [UInt8]) -> Int {
        entryPayload.withUnsafeBytes { bytes in
            guard let start = bytes.baseAddress else { return 0 }
            var reader = ByteReader(start, count: bytes.count)
            return Int(EntryHeader(&reader)?.changedPages ?? 0) * PageLimits.pageBytes
        }
    }

    /// Whether the batch continues in the next entry, so that this entry's state is partial and must not be published.
    public static func isContinued(entryPayload: [UInt8]) -> Bool {
        entryPayload.count >= EntryHeader.bytes && entryPayload[1] & EntryHeader.continuedFlag != 0
    }
}

/// A reusable buffer that grows to the size of the largest batch.
struct EntryBuffer: ~Copyable {
    private(set) var start = UnsafeMutableRawPointer.allocate(byteCount: 1 << 16, alignment: 16)
    private(set) var capacity = 1 << 16

    deinit {
        start.deallocate()
    }

    /// Grows the capacity to at least `bytes`, preserving the first `used` bytes.
    mutating func reserve(_ bytes: Int, keeping used: Int) {
        guard bytes > capacity else { return }
        let size = max(bytes, capacity * 2)
        let larger = UnsafeMutableRawPointer.allocate(byteCount: size, alignment: 16)
        larger.copyMemory(from: start, byteCount: used)
        start.deallocate()
        start = larger
        capacity = size
    }

    /// Makes LZ4 search for matches in larger steps, to pass incompressible (compressed or random) values faster.
    private static let lz4Acceleration: Int32 = 4

    /// Builds an entry from `header` and the first `count` bytes of this buffer, compressed if that saves space.
    func payload(_ header: EntryHeader, count: Int) -> [UInt8] {
        var header = header
        header.rawBytes = UInt32(count)
        let bound =
            count >= PageLimits.compressBytesMin ? Int(LZ4_compressBound(Int32(count))) : count
        let payload = [UInt8](unsafeUninitializedCapacity: EntryHeader.bytes + bound) {
            output, filled in
            guard let base = output.baseAddress else { return }
            let destination = UnsafeMutableRawPointer(base)
            let body = destination + EntryHeader.bytes
            filled = EntryHeader.bytes + count
            if count >= PageLimits.compressBytesMin {
                let size = LZ4_compress_fast(
                    start.assumingMemoryBound(to: CChar.self),
                    body.assumingMemoryBound(to: CChar.self), Int32(count), Int32(bound),
                    Self.lz4Acceleration)
                if size > 0 && Int(size) < count {
                    header.isCompressed = true
                    filled = EntryHeader.bytes + Int(size)
                }
            }
            if !header.isCompressed { body.copyMemory(from: start, byteCount: count) }
            header.write(to: destination)
        }
        // Memory accounting counts an entry's length, not its capacity. If compression left much of the array unused,
        // copy the entry into a smaller one.
        guard payload.capacity > 2 * payload.count + 1024 else { return payload }
        return payload.withUnsafeBytes { Array($0) }
    }

    /// Returns a reader for the decompressed body; nil if the body is malformed or not `header.rawBytes` long.
    mutating func decompress(_ header: EntryHeader, _ reader: inout ByteReader) -> ByteReader? {
        let count = Int(header.rawBytes)
        let stored = reader.remaining
        guard let body = reader.bytes(stored) else { return nil }
        guard header.isCompressed else {
            return stored == count ? ByteReader(body, count: count) : nil
        }
        guard stored > 0 else { return nil }
        reserve(count, keeping: 0)
        let size = LZ4_decompress_safe(
            body.assumingMemoryBound(to: CChar.self), start.assumingMemoryBound(to: CChar.self),
            Int32(stored), Int32(count))
        return Int(size) == count ? ByteReader(start, count: count) : nil
    }
}
