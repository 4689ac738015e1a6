// WALRewriteTests.swift: recovery's rewrite of the last frame, when a second read of it fails.
// Belongs here: that step alone. Elsewhere: whole starts on a failing disk (WALFaultTests).

import SimulationDisk
import Testing

@testable import Storage

@Suite("log: rewriting the last frame")
struct WALRewriteTests {
    @Test("a verified last frame is rewritten although its own blocks have become unreadable")
    func unreadableAfterVerification() throws {
        let disk = SimulatedDisk()
        disk.plant("segment", [UInt8](repeating: 1, count: 8192))
        let file = try disk.open("segment", create: false)
        let frame = [UInt8](repeating: 2, count: 4096)
        disk.spoil("segment", 4096..<8192)
        #expect(try !LogStore.rewriteBlocks(of: file, with: frame, at: 1024))
        let parts = [Array(repeating: 1, count: 1024), frame, Array(repeating: 0, count: 3072)]
        #expect(disk.copy(.nothing).contents("segment") == Array(parts.joined()))
        // Earlier frames in its first block are never replaced by zeros.
        disk.spoil("segment", 0..<4096)
        #expect(throws: DiskError.self) {
            try LogStore.rewriteBlocks(of: file, with: frame, at: 1024)
        }
    }
}
