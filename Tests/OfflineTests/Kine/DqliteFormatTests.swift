// DqliteFormatTests.swift: checksums and compressed files, compared with the output of other programs.
// Belongs here: sums and frames. Never here: whole directories (DqliteDirectoryTests.swift).

import Testing

@testable import Offline

@Suite struct DqliteFormatTests {
    @Test("checksum: the fast implementation matches the definition, also incrementally")
    func checksum() {
        let bytes = (0..<77).map { UInt8(truncatingIfNeeded: $0 * 37 + 5) }
        for count in 0...bytes.count {
            let part = Array(bytes[..<count])
            let whole = part.withUnsafeBytes { DqliteChecksum.of($0) }
            #expect(whole == DqliteWriter.checksum(part), "\(count) bytes")
            let first = part[..<(count / 3)].withUnsafeBytes { DqliteChecksum.of($0) }
            let both = part[(count / 3)...].withUnsafeBytes { DqliteChecksum.of($0, after: first) }
            #expect(both == whole, "\(count) bytes in two parts")
        }
    }

    /// 150,000 bytes 0 to 6 in turn, by the program lz4 1.9.4 with -9 -B4 -BD --content-size.
    private static let parts: [[UInt8]] = [
        [
            0x04, 0x22, 0x4D, 0x18, 0x4C, 0x40, 0xF0, 0x49, 0x02, 0x00, 0x00, 0x00,
            0x00, 0x00, 0x1A, 0x11, 0x01, 0x00, 0x00, 0x7F, 0x00, 0x01, 0x02, 0x03,
            0x04, 0x05, 0x06, 0x07, 0x00,
        ],
        ones(256),
        [
            0xE1, 0x50, 0x04, 0x05, 0x06, 0x00, 0x01, 0x0A, 0x01, 0x00, 0x00, 0x0F,
            0x07, 0x00,
        ],
        ones(256),
        [
            0xE8, 0x50, 0x06, 0x00, 0x01, 0x02, 0x03, 0x54, 0x00, 0x00, 0x00, 0x0F,
            0x07, 0x00,
        ],
        ones(74),
        [
            0x22, 0x50, 0x06, 0x00, 0x01, 0x02, 0x03, 0x00, 0x00, 0x00, 0x00, 0xB5,
            0x79, 0xBA, 0x6A,
        ],
    ]

    private static var frame: [UInt8] { Array(parts.joined()) }

    private static func ones(_ count: Int) -> [UInt8] { [UInt8](repeating: 0xFF, count: count) }

    private func unpacked(_ bytes: [UInt8]) throws -> [UInt8] {
        let folder = try KineFolder()
        try folder.write(bytes, to: "frame")
        let frame = try LZ4Frame(InputFile("\(folder.path)/frame"))
        var content: [UInt8] = []
        while let part = try frame.next() { content += part }
        return content
    }

    @Test("LZ4: blocks that refer to the one before are unpacked")
    func frames() throws {
        #expect(try unpacked(Self.frame) == (0..<150_000).map { UInt8($0 % 7) })
    }

    @Test("LZ4: a changed byte or a truncation is an error")
    func corruption() throws {
        for place in stride(from: 4, to: Self.frame.count, by: 61) {
            var bytes = Self.frame
            bytes[place] ^= 0x10
            #expect(throws: CommandError.self, "byte \(place)") { try unpacked(bytes) }
            #expect(throws: CommandError.self, "cut at \(place)") {
                try unpacked(Array(Self.frame[..<place]))
            }
        }
    }
}
