// PageDiff.swift: encodes and applies the byte ranges in which a page differs from its previous version.
// Belongs here: one page. Never here: which pages, headers, compression (EntryPayload.swift).
// Ranges hold the new bytes themselves, so applying them twice, or to a torn page, gives the same result.
// Format: any number of ranges (length, gap, bytes), then a length of 0. The gap is the distance from the end of the
// previous range. Numbers are LEB128.

internal import Glibc

enum PageDiff {
    /// A generous upper bound on the output of `encode`; the worst case, a fully changed page, is a page plus 4 bytes.
    static let bytesMax = PageLimits.pageBytes * 2
    /// A run of at least this many unchanged bytes ends a range; a shorter run is included in the range.
    private static let gapMin = 8
    /// Pages are compared in blocks of this size with `memcmp`, and differing blocks then word by word.
    private static let blockBytes = 256

    /// Writes the diff from `old` to `new`; returns the end of the output, which is `output` if the pages are equal.
    ///
    /// Both pages must be 8-byte aligned; a nil `old` means a page of zeros. `output` must hold `bytesMax` bytes.
    static func encode(
        old: UnsafeRawPointer?, new: UnsafeRawPointer, to output: UnsafeMutableRawPointer
    ) -> UnsafeMutableRawPointer {
        var writer = RangeWriter(output: output, page: new)
        if let old {
            for block in stride(from: 0, to: PageLimits.pageBytes, by: blockBytes)
            where memcmp(old + block, new + block, blockBytes) != 0 {
                #if SIMULATION
                    let isLast = block + blockBytes == PageLimits.pageBytes
                    if StorageBug.lastBlockNotLogged.isPlanted, isLast { break }
                #endif
                writer.note(block: block) {
                    old.load(fromByteOffset: $0, as: UInt64.self)
                        ^ new.load(fromByteOffset: $0, as: UInt64.self)
                }
            }
        } else {
            for block in stride(from: 0, to: PageLimits.pageBytes, by: blockBytes) {
                writer.note(block: block) { new.load(fromByteOffset: $0, as: UInt64.self) }
            }
        }
        return writer.finish()
    }

    private struct RangeWriter {
        var output: UnsafeMutableRawPointer
        let page: UnsafeRawPointer
        var start = 0
        var end = 0
        var writtenEnd = 0

        /// Notes the changes in a block, given the XOR of the old and the new word at each offset.
        @inline(__always)
        mutating func note(block: Int, _ difference: (Int) -> UInt64) {
            let blockEnd = block + blockBytes
            var word = block
            while word < blockEnd {
                var last = difference(word)
                if last != 0 { note(last.littleEndian, at: word) }
                word &+= 8
                guard Self.isDense(last) else { continue }
                while word < blockEnd, case let next = difference(word), Self.isDense(next) {
                    last = next
                    word &+= 8
                }
                end = word - last.littleEndian.leadingZeroBitCount >> 3
            }
        }

        /// Whether both halves of a word have changed; no gap of `gapMin` bytes fits between two such words.
        @inline(__always)
        private static func isDense(_ difference: UInt64) -> Bool {
            difference >> 32 != 0 && difference << 32 != 0
        }

        @inline(__always)
        mutating func note(_ difference: UInt64, at word: Int) {
            let first = word + difference.trailingZeroBitCount >> 3
            let last = word + 8 - difference.leadingZeroBitCount >> 3
            if end > start && first - end < gapMin {
                end = last
                return
            }
            flush()
            start = first
            end = last
        }

        mutating func flush() {
            guard end > start else { return }
            output = VarInt.write(UInt32(end - start), to: output)
            output = VarInt.write(UInt32(start - writtenEnd), to: output)
            output.copyMemory(from: page + start, byteCount: end - start)
            output += end - start
            writtenEnd = end
        }

        mutating func finish() -> UnsafeMutableRawPointer {
            guard end > start else { return output }
            flush()
            return VarInt.write(0, to: output)
        }
    }

    /// Applies ranges to a page; false if they are not well formed.
    static func apply(_ reader: inout ByteReader, to page: UnsafeMutableRawPointer) -> Bool {
        var position = 0
        while true {
            guard let length = reader.varint() else { return false }
            if length == 0 { return true }
            guard let gap = reader.varint() else { return false }
            position += Int(gap)
            guard position + Int(length) <= PageLimits.pageBytes,
                let bytes = reader.bytes(Int(length))
            else { return false }
            (page + position).copyMemory(from: bytes, byteCount: Int(length))
            position += Int(length)
        }
    }
}
