// ScanDetectorTests.swift: which cache misses cause read-ahead.
// Belongs here: patterns of misses. Never here: disks (PacedDiskTests.swift).

import Testing

@testable import Server

@Suite struct ScanDetectorTests {
    @Test("read-ahead: scattered rows of two pages cause none, even if a page misses twice")
    func scattered() {
        var detector = ScanDetector()
        for row: UInt64 in 0..<100 {
            let start = (row * 37 % 100) << 20
            for offset in [start, start, start + 4096] {
                #expect(detector.missed(at: offset) == nil)
            }
        }
    }

    @Test("read-ahead: a scan among scattered reads gets adjacent windows of bounded size")
    func scan() {
        var detector = ScanDetector()
        var offset = UInt64(0)
        var windows = [Range<UInt64>]()
        for step: UInt64 in 1...40 {
            _ = detector.missed(at: step << 30)
            // The reader is faster than the disk, so it misses at the start of each window.
            if let window = detector.missed(at: offset) {
                #expect(detector.isBulk(at: offset) == (windows.count >= 2))
                windows.append(window)
                offset = window.lowerBound
            } else {
                offset = windows.last?.upperBound ?? offset + 4096
            }
        }
        #expect(windows.count > 30)
        #expect(windows.dropFirst(2).allSatisfy { $0.count == ScanDetector.windowBytesMax })
        #expect(
            zip(windows.dropFirst(2), windows.dropFirst(3)).allSatisfy {
                $0.upperBound == $1.lowerBound
            })
    }
}
