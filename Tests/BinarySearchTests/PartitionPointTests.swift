// PartitionPointTests.swift: the binary search that all modules share.
// Belongs here: its boundaries, overflow and errors. Never here: what its callers look for.

import BinarySearch
import Testing

@Suite("binary search")
struct PartitionPointTests {
    private func check<Bound: FixedWidthInteger>(
        _ range: Range<Bound>, _ point: Bound, probesMax: Int
    ) {
        var probes: [Bound] = []
        let found = range.partitionPoint {
            probes.append($0)
            return $0 < point
        }
        #expect(found == point, "\(range)")
        #expect(probes.count <= probesMax && probes.allSatisfy { range.contains($0) }, "\(range)")
    }

    @Test("every point of every small range is found, with few probes and none outside")
    func smallRanges() {
        for low in -7...8 {
            for high in low...8 {
                for point in low...high { check(low..<high, point, probesMax: 4) }
            }
        }
    }

    @Test("the widest ranges do not overflow")
    func widestRanges() {
        for point: Int64 in [.min, .min + 1, -1, 0, .max - 1, .max] {
            check(Int64.min..<Int64.max, point, probesMax: 64)
        }
        for point: UInt64 in [0, 1, 1 << 63, .max - 1, .max] {
            check(0..<UInt64.max, point, probesMax: 64)
        }
    }

    // Times after a clock jump and rows among corrupt pages are not partitioned, so their results depend on this.
    @Test("the lower of two middle values is probed")
    func lowerMiddle() {
        let values = [true, false, true, false]
        #expect(values.indices.partitionPoint { values[$0] } == 1)
    }

    @Test("an error ends the search")
    func failure() {
        struct Unreadable: Error {}
        #expect(throws: Unreadable.self) {
            try (0..<8).partitionPoint { (_) throws(Unreadable) in throw Unreadable() }
        }
    }
}
