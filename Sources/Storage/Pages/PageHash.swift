// PageHash.swift: a 64-bit checksum of a page's contents and page number.
// Belongs here: the hash function. Never here: where hashes are stored.
// The page's 8-byte words are folded into eight accumulators (lanes). Changing either input of `step` alone always
// changes its result, so an error within one aligned word is always detected. Errors in several words can cancel out;
// for random bytes the probability is about 2^-64. The hash is not cryptographic.

enum PageHash {
    private static let factor: UInt64 = 0xD6E8_FEB8_6659_FD93
    private static let seeds: (UInt64, UInt64, UInt64, UInt64) = (
        0x8A5C_D789_635D_2DFF, 0x1216_55D2_F0B1_4E3B, 0xC4CE_B9FE_1A85_EC53, 0x2545_F491_4F6C_DD1D
    )

    @inline(__always)
    private static func step(_ lane: UInt64, _ word: UInt64) -> UInt64 {
        let product = (lane ^ word) &* factor
        return product << 29 | product >> 35
    }

    @inline(__always)
    private static func word(_ bytes: UnsafeRawPointer, _ offset: Int) -> UInt64 {
        UInt64(littleEndian: bytes.load(fromByteOffset: offset, as: UInt64.self))
    }

    /// Hashes a page; `bytes` must be `PageLimits.pageBytes` long and 8-byte aligned.
    ///
    /// The database's hash is the XOR of its page hashes; mixing in the page number makes it detect swapped pages.
    static func hash(page: UInt32, _ bytes: UnsafeRawPointer) -> UInt64 {
        let pageSalt = UInt64(page) &* 0x9E37_79B9_7F4A_7C15
        var a = seeds.0 ^ pageSalt
        var b = seeds.1 ^ pageSalt
        var c = seeds.2 ^ pageSalt
        var d = seeds.3 ^ pageSalt
        var e = ~a
        var f = ~b
        var g = ~c
        var h = ~d
        var offset = 0
        while offset < PageLimits.pageBytes {
            a = step(a, word(bytes, offset))
            b = step(b, word(bytes, offset + 8))
            c = step(c, word(bytes, offset + 16))
            d = step(d, word(bytes, offset + 24))
            e = step(e, word(bytes, offset + 32))
            f = step(f, word(bytes, offset + 40))
            g = step(g, word(bytes, offset + 48))
            h = step(h, word(bytes, offset + 56))
            offset += 64
        }
        return finish(finish(finish(finish(a, b), finish(c, d)), finish(e, f)), finish(g, h))
    }

    @inline(__always)
    private static func finish(_ x: UInt64, _ y: UInt64) -> UInt64 {
        var sum = (x ^ (y << 32 | y >> 32)) &* factor
        sum ^= sum >> 29
        sum = sum &* seeds.3
        return sum ^ (sum >> 32)
    }
}
