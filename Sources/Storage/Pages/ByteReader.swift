// ByteReader.swift: reads integers and bytes from untrusted memory.
// Belongs here: bounds checks, LEB128. Never here: formats.

/// A bounds-checked cursor over bytes that it does not own; valid only while their owner is alive.
struct ByteReader {
    private var position: UnsafeRawPointer
    private let end: UnsafeRawPointer

    init(_ start: UnsafeRawPointer, count: Int) {
        position = start
        end = start + count
    }

    var remaining: Int { end - position }

    /// Reads a LEB128 number of up to 32 bits; nil if it is truncated or overflows.
    @inline(__always)
    mutating func varint() -> UInt32? {
        var value: UInt32 = 0
        var shift: UInt32 = 0
        while position < end {
            let byte = position.load(as: UInt8.self)
            position += 1
            if shift == 28 && byte > 0x0F { return nil }
            value |= UInt32(byte & 0x7F) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        return nil
    }

    /// Returns a pointer to the next `count` bytes and skips them; nil if fewer are left.
    @inline(__always)
    mutating func bytes(_ count: Int) -> UnsafeRawPointer? {
        guard count <= end - position else { return nil }
        defer { position += count }
        return position
    }

    /// A little-endian integer, or nil if too few bytes are left.
    @inline(__always)
    mutating func integer<Value: FixedWidthInteger>(_ type: Value.Type) -> Value? {
        guard let start = bytes(MemoryLayout<Value>.size) else { return nil }
        return Value(littleEndian: start.loadUnaligned(as: Value.self))
    }
}

/// LEB128 encoding: seven bits per byte, least significant first.
enum VarInt {
    static let bytesMax = 5

    /// Writes a number and returns the address after its last byte.
    @inline(__always)
    static func write(
        _ value: UInt32, to output: UnsafeMutableRawPointer
    ) -> UnsafeMutableRawPointer {
        var rest = value
        var cursor = output
        while rest >= 0x80 {
            cursor.storeBytes(of: UInt8(truncatingIfNeeded: rest) | 0x80, as: UInt8.self)
            cursor += 1
            rest >>= 7
        }
        cursor.storeBytes(of: UInt8(rest), as: UInt8.self)
        return cursor + 1
    }
}
