// ValueCodec.swift: compresses a value with LZ4, alone or as a delta against a base (an earlier value of its key).
// Belongs here: bytes in, bytes out. Never here: tables (BaseTable.swift), what is worth storing (ValueEncoder.swift).
// Source: Docs.docc/Values.md. LZ4 finds matches only within 64 KiB, so a large value is split into blocks. Each block
// is compressed with a dictionary: the part of the base around the same offset.

internal import CLZ4

/// Memory that is reused from one value to the next.
struct ValueBuffer: ~Copyable {
    private var start: UnsafeMutableRawPointer?
    private var capacity = 0

    /// A buffer up to this size is kept even if the next value is much smaller.
    private static let keptBytesMax = 256 << 10

    deinit {
        start?.deallocate()
    }

    /// Space for `count` bytes, whose content is undefined.
    mutating func reserve(_ count: Int) -> UnsafeMutableRawPointer {
        if let start, count <= capacity, capacity <= max(Self.keptBytesMax, 4 * count) {
            return start
        }
        start?.deallocate()
        capacity = count + count / 4
        let memory = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 16)
        start = memory
        return memory
    }
}

/// The compressor's state; decompression needs none.
struct ValueCodec: ~Copyable {
    /// No value is larger, because every value had to fit into one log segment.
    static let bytesMax = LogLimits.segmentBytes
    private static let blockBytes = 32 << 10
    /// A delta still finds content in the base if that content has moved by up to this many bytes.
    private static let shiftBytesMax = 16 << 10

    private var stream: UnsafeMutablePointer<LZ4_stream_t>?

    deinit {
        LZ4_freeStream(stream)
    }

    /// Compresses a value; returns the length, or nil if that would exceed `capacity`.
    static func compress(
        _ value: UnsafeRawBufferPointer, to output: UnsafeMutableRawPointer, capacity: Int
    ) -> Int? {
        let count = LZ4_compress_default(
            value.baseAddress, output, Int32(value.count), Int32(capacity))
        return count > 0 ? Int(count) : nil
    }

    /// Decompresses a value; returns false unless the result has exactly `size` bytes.
    static func decompress(
        _ data: UnsafeRawBufferPointer, to output: UnsafeMutableRawPointer, size: Int
    ) -> Bool {
        LZ4_decompress_safe(data.baseAddress, output, Int32(data.count), Int32(size)) == size
    }

    /// Writes a value as a delta against a base; returns the length, or nil if that would exceed `capacity`.
    mutating func delta(
        of value: UnsafeRawBufferPointer, against base: UnsafeRawBufferPointer,
        to output: UnsafeMutableRawPointer, capacity: Int
    ) -> Int? {
        if stream == nil { stream = LZ4_createStream() }
        guard let stream, let start = value.baseAddress else { return nil }
        var used = 0
        for offset in stride(from: 0, to: value.count, by: Self.blockBytes) {
            guard capacity - used > 2 else { return nil }
            let dictionary = Self.dictionary(in: base, for: offset)
            LZ4_loadDict(stream, dictionary.baseAddress, Int32(dictionary.count))
            let count = LZ4_compress_fast_continue(
                stream, start + offset, output + used + 2,
                Int32(min(Self.blockBytes, value.count - offset)), Int32(capacity - used - 2), 1)
            guard count > 0 else { return nil }
            output.storeBytes(of: UInt16(count).littleEndian, toByteOffset: used, as: UInt16.self)
            used += 2 + Int(count)
        }
        return used
    }

    /// Applies a delta to its base; returns false unless the result has exactly `size` bytes.
    static func apply(
        _ delta: UnsafeRawBufferPointer, to base: UnsafeRawBufferPointer,
        output: UnsafeMutableRawPointer, size: Int
    ) -> Bool {
        guard let start = delta.baseAddress else { return false }
        var reader = ByteReader(start, count: delta.count)
        for offset in stride(from: 0, to: size, by: blockBytes) {
            guard let count = reader.integer(UInt16.self), let block = reader.bytes(Int(count))
            else { return false }
            let dictionary = dictionary(in: base, for: offset)
            let expected = Int32(min(blockBytes, size - offset))
            let decoded = LZ4_decompress_safe_usingDict(
                block, output + offset, Int32(count), expected, dictionary.baseAddress,
                Int32(dictionary.count))
            guard decoded == expected else { return false }
        }
        return reader.remaining == 0
    }

    private static func dictionary(
        in base: UnsafeRawBufferPointer, for offset: Int
    ) -> UnsafeRawBufferPointer {
        let end = min(base.count, offset + blockBytes + shiftBytesMax)
        let start = max(0, end - blockBytes - 2 * shiftBytesMax)
        return UnsafeRawBufferPointer(rebasing: base[start..<end])
    }

    /// Whether a sample of the value is as varied as encrypted or compressed data.
    ///
    /// 256 random bytes average 162 distinct values (standard deviation 5); text and protobuf have fewer than 110.
    static func looksRandom(_ value: UnsafeRawBufferPointer) -> Bool {
        let samples = 256
        guard value.count >= samples else { return false }
        let distance = value.count / samples
        return withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 256) { seen in
            seen.initialize(repeating: 0)
            for sample in 0..<samples { seen[Int(value[sample &* distance])] = 1 }
            return seen.reduce(0) { $0 &+ Int($1) } > 135
        }
    }
}
