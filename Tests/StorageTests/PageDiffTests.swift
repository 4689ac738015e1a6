// PageDiffTests.swift: the ranges of a page's diff, against a comparison of single bytes.
// Belongs here: PageDiff. Never here: entries (PageEntryTests.swift).

import Testing

@testable import Storage

@Suite struct PageDiffTests {
    @Test("diff: a range ends exactly where eight bytes are unchanged", arguments: [true, false])
    func ranges(isNew: Bool) {
        let old = [UInt8](repeating: isNew ? 0 : 0x55, count: PageLimits.pageBytes)
        for run in [1, 3, 8, 21, 300, 4096] {
            for gap in 1...17 {
                let changed = old.indices.filter { $0 % (run + gap) < run }
                var new = old
                var expected = [Range<Int>]()
                for offset in changed {
                    new[offset] ^= 1 << (offset % 8)
                    let joins = expected.last.map { offset - $0.upperBound < 8 } ?? false
                    expected.append(
                        (joins ? expected.removeLast().lowerBound : offset)..<offset + 1)
                }
                let output = UnsafeMutableRawPointer.allocate(
                    byteCount: PageDiff.bytesMax, alignment: 8)
                defer { output.deallocate() }
                let end = old.withUnsafeBytes {
                    PageDiff.encode(old: isNew ? nil : $0.baseAddress, new: new, to: output)
                }
                var reader = ByteReader(output, count: end - output)
                var found: [Range<Int>] = []
                while let length = reader.varint(), length > 0, let skipped = reader.varint() {
                    let start = (found.last?.upperBound ?? 0) + Int(skipped)
                    found.append(start..<start + Int(length))
                    _ = reader.bytes(Int(length))
                }
                #expect(found == expected, "runs of \(run), gaps of \(gap)")
            }
        }
    }
}
