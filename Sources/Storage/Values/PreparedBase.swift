// PreparedBase.swift: the part of storing a value as a new base that needs no database, so any thread may do it.
// Belongs here: compression and the checksum. Never here: whether the value becomes a base (ValueEncoder.swift).

internal import CChecksum

/// A value's checksum and its compressed form, exactly as `ValueEncoder` would compute them.
package struct PreparedBase: Sendable {
    let checksum: UInt32
    let block: [UInt8]

    /// Returns nil if the value would not be stored compressed.
    package init?(_ value: UnsafeRawBufferPointer) {
        guard !ValueCodec.looksRandom(value) else { return nil }
        block = [UInt8](unsafeUninitializedCapacity: value.count) { output, filled in
            filled = output.baseAddress.flatMap { Self.compress(value, to: $0) } ?? 0
        }
        guard !block.isEmpty else { return nil }
        checksum = martlet_crc32c(0, value.baseAddress, value.count)
    }

    /// Returns the compressed length; nil for a saving of less than an eighth, which is not worth slower reads.
    static func compress(_ value: UnsafeRawBufferPointer, to output: UnsafeMutableRawPointer)
        -> Int?
    {
        ValueCodec.compress(value, to: output, capacity: value.count - 1 - value.count / 8)
    }
}
