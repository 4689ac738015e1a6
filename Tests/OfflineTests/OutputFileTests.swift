// OutputFileTests.swift: writers that race for one name.
// Belongs here: OutputFile on a real disk. Never here: commands and signals (test_output_files.py).

import Foundation
import Offline
import Storage
import Testing

@Suite struct OutputFileTests {
    @Test(
        "members may finish the same backup, but commands keep the first file",
        arguments: [true, false])
    func sameName(isMember: Bool) throws {
        let folder = NSTemporaryDirectory() + "/martlet-output-\(UUID())"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
        let path = folder + "/out"
        let first = try OutputFile(path, disk: PosixDisk(), writer: isMember ? 1 : nil)
        let second = try OutputFile(path, disk: PosixDisk(), writer: isMember ? 2 : nil)
        try first.write([1], at: 0)
        try second.write([2], at: 0)
        try first.finish(byteCount: 1, hasChecksum: false)
        let finish = { try second.finish(byteCount: 1, hasChecksum: false) }
        if isMember { try finish() } else { #expect(throws: CommandError.self) { try finish() } }
        let start = { _ = try OutputFile(path, disk: PosixDisk(), writer: isMember ? 3 : nil) }
        if isMember { try start() } else { #expect(throws: CommandError.self) { try start() } }
        #expect(try InputFile.contents(of: path, bytesMax: 2) == [isMember ? 2 : 1])
        try FileManager.default.removeItem(atPath: folder)
    }
}
