// ChecksumTests.swift: CRC-32C, by the processor's instruction and without it.
// Belongs here: CChecksum. Never here: what it protects.
// Source: RFC 3720 appendix B.4 for the checksums of 32 bytes; the one of "123456789" is in every catalogue.

import CChecksum
import Testing

@Suite struct ChecksumTests {
    private static let known: [(bytes: [UInt8], checksum: UInt32)] = [
        ([], 0),
        (Array("123456789".utf8), 0xE306_9283),
        ([UInt8](repeating: 0, count: 32), 0x8A91_36AA),
        ([UInt8](repeating: 0xFF, count: 32), 0x62A8_AB43),
        (Array(0..<32), 0x46DD_794E),
        (Array((0..<32).reversed()), 0x113F_DB5C),
    ]

    /// The form for processors without an instruction for it.
    private func portable(_ bytes: [UInt8]) -> UInt32 {
        ~martlet_crc32c_portable(.max, bytes, bytes.count)
    }

    @Test("CRC-32C: both forms give the published checksums")
    func published() {
        for (bytes, checksum) in Self.known {
            let fast = martlet_crc32c(0, bytes, bytes.count)
            #expect(fast == checksum)
            #expect(portable(bytes) == checksum)
        }
    }

    @Test("CRC-32C: both forms agree on every length, and a checksum can be continued anywhere")
    func lengths() {
        let all = (0..<100).map { UInt8(truncatingIfNeeded: $0 * 151 + 7) }
        let whole = martlet_crc32c(0, all, all.count)
        for count in 0...all.count {
            let head = Array(all[..<count])
            let tail = Array(all[count...])
            let begun = martlet_crc32c(0, head, head.count)
            let ended = martlet_crc32c(begun, tail, tail.count)
            #expect(portable(head) == begun)
            #expect(ended == whole)
        }
    }
}
