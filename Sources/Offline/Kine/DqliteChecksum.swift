// DqliteChecksum.swift: the checksum of dqlite's files.
// Belongs here: the algorithm. Never here: what it covers (DqliteSegment.swift, DqliteSnapshot.swift).

/// CRC-32 with polynomial 0x04C11DB7, MSB first, initial value 0 and no final inversion, unlike zlib's or the CPU's.
enum DqliteChecksum {
    private static let polynomial: UInt32 = 0x04C1_1DB7

    /// Slicing-by-8 tables: row r holds the CRC of each byte value followed by r zero bytes.
    private static let rows: [UInt32] = {
        var rows = [UInt32](repeating: 0, count: 8 * 256)
        for byte in 0..<256 {
            var sum = UInt32(byte) << 24
            for _ in 0..<8 { sum = sum >> 31 == 1 ? sum << 1 ^ polynomial : sum << 1 }
            rows[byte] = sum
        }
        for index in 256..<rows.count {
            let shorter = rows[index - 256]
            rows[index] = shorter << 8 ^ rows[Int(shorter >> 24)]
        }
        return rows
    }()

    static func of(_ bytes: UnsafeRawBufferPointer, after sum: UInt32 = 0) -> UInt32 {
        rows.withUnsafeBufferPointer { rows in
            func row(_ index: Int, _ byte: UInt64) -> UInt32 {
                rows[index << 8 | Int(truncatingIfNeeded: byte & 0xFF)]
            }
            var sum = sum
            var offset = 0
            while offset + 8 <= bytes.count {
                let word =
                    UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                    ^ UInt64(sum) << 32
                sum =
                    row(7, word >> 56) ^ row(6, word >> 48) ^ row(5, word >> 40)
                    ^ row(4, word >> 32)
                sum ^= row(3, word >> 24) ^ row(2, word >> 16) ^ row(1, word >> 8) ^ row(0, word)
                offset += 8
            }
            while offset < bytes.count {
                sum = sum << 8 ^ row(0, UInt64(sum >> 24) ^ UInt64(bytes[offset]))
                offset += 1
            }
            return sum
        }
    }
}
