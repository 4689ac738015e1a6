// RunningChecksum.swift: a CRC-32C that tracks its input length, so that it can be appended to another checksum.
// Belongs here: extending and combining checksums. Never here: the CRC itself (CChecksum), which bytes are hashed.
// Source: RFC 3720 appendix B.4 (polynomial 0x1EDC6F41). A CRC is the remainder of a polynomial division, so appending
// n bytes multiplies it by x^(8n).

internal import CChecksum

/// The CRC-32C of a byte sequence, and the sequence's length.
public struct RunningChecksum: Equatable, Sendable {
    /// The finished checksum of all bytes so far.
    public private(set) var value: UInt32
    /// The number of bytes hashed so far.
    public private(set) var byteCount: Int64

    /// The checksum of no bytes.
    public init() {
        self.init(value: 0, byteCount: 0)
    }

    init(value: UInt32, byteCount: Int64) {
        self.value = value
        self.byteCount = byteCount
    }

    /// Appends bytes to the checksum.
    public mutating func add(_ bytes: UnsafeRawBufferPointer) {
        value = martlet_crc32c(value, bytes.baseAddress, bytes.count)
        byteCount += Int64(bytes.count)
    }

    /// Extends this checksum as if the bytes that were hashed into `next` had been appended to it.
    public mutating func add(_ next: RunningChecksum) {
        value = Self.product(value, Self.power(ofBytes: next.byteCount)) ^ next.value
        byteCount += next.byteCount
    }

    // Polynomials are bit-reflected like the checksum: the constant term is the highest bit.
    private static let one: UInt32 = 1 << 31
    private static let polynomial: UInt32 = 0x82f6_3b78

    /// x^(8 * count) modulo the CRC polynomial.
    private static func power(ofBytes count: Int64) -> UInt32 {
        var result = one
        var factor = one >> 8
        var rest = count
        while rest > 0 {
            if rest & 1 == 1 { result = product(result, factor) }
            factor = product(factor, factor)
            rest >>= 1
        }
        return result
    }

    /// The product of two polynomials modulo the CRC polynomial.
    private static func product(_ left: UInt32, _ right: UInt32) -> UInt32 {
        var sum: UInt32 = 0
        var shifted = right
        var bit = one
        while bit != 0 {
            if left & bit != 0 { sum ^= shifted }
            shifted = shifted & 1 == 1 ? shifted >> 1 ^ polynomial : shifted >> 1
            bit >>= 1
        }
        return sum
    }
}
