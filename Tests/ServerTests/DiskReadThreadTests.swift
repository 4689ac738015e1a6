// DiskReadThreadTests.swift: reads that wait for the disk while their caller stays active.
// Belongs here: passing reads between threads, with a file that responds when the test lets it. Never here: heartbeats.

import Dispatch
import Storage
import Testing

@testable import Server

private final class GatedFile: DiskFile {
    let path = "gated"
    let gate = DispatchSemaphore(value: 0)

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int {
        gate.wait()
        guard offset < 256 else { throw .failed(path: path, operation: "pread", code: 5) }
        buffer.initializeMemory(as: UInt8.self, repeating: UInt8(offset))
        return buffer.count
    }

    func size() -> UInt64 { 256 }
    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) {}
    func truncate(to size: UInt64) {}
    func sync() {}
}

@Suite struct DiskReadThreadTests {
    /// Reads two bytes, which arrive after the given number of calls back.
    private func read(
        _ thread: DiskReadThread, _ file: GatedFile, at offset: UInt64, afterCalls: Int
    ) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: 2)
        var calls = 0
        let count = try bytes.withUnsafeMutableBytes {
            try thread.read(into: $0, at: offset) {
                calls += 1
                if calls == afterCalls { file.gate.signal() }
            }
        }
        return Array(bytes.prefix(count))
    }

    @Test("disk: the caller of a slow read is called back, and gets its bytes or its error")
    func slowReads() throws {
        let file = GatedFile()
        let thread = DiskReadThread(file)
        defer { thread.stop() }
        #expect(try read(thread, file, at: 7, afterCalls: 3) == [7, 7])
        #expect(throws: DiskError.failed(path: "gated", operation: "pread", code: 5)) {
            try read(thread, file, at: 256, afterCalls: 1)
        }
        #expect(try read(thread, file, at: 9, afterCalls: 1) == [9, 9])
    }

    // Without this, a leader whose disk hangs would send heartbeats forever.
    @Test("disk: the caller of a hung read stops getting callbacks")
    func hungRead() throws {
        let file = GatedFile()
        let thread = DiskReadThread(file)
        defer { thread.stop() }
        var bytes = [UInt8](repeating: 0, count: 2)
        var calls = 0
        _ = try bytes.withUnsafeMutableBytes {
            try thread.read(into: $0, at: 1) {
                calls += 1
                guard calls == DiskReadThread.callsMax else { return }
                DispatchQueue.global().asyncAfter(deadline: .now() + 0.3) { file.gate.signal() }
            }
        }
        #expect(calls == DiskReadThread.callsMax)
    }
}
