// RotatingFileTests.swift: old log files go after some days.
// Belongs here: Logging/RotatingFile.swift, the age of files. Never here: rotation by size (AuditTests.swift).

import Foundation
import Testing

@testable import Server
@testable import Settings

@Suite struct RotatingFileTests {
    @Test(
        "age: a rotated file is deleted once its last line exceeds the maximum age, also at startup"
    )
    func age() throws {
        let folder = NSTemporaryDirectory() + "martlet-rotating-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: folder) } }
        func put(_ name: String, days: Double) throws {
            let path = "\(folder)/\(name)"
            try Data("line\n".utf8).write(to: URL(fileURLWithPath: path))
            try FileManager.default.setAttributes(
                [.modificationDate: Date(timeIntervalSinceNow: -days * 86_400)], ofItemAtPath: path)
        }
        func names() throws -> [String] {
            try FileManager.default.contentsOfDirectory(atPath: folder).sorted()
        }
        try put("f.1", days: 6)
        try put("f.2", days: 8)
        let file = try RotatingFile(
            "\(folder)/f", rotation: Rotation(bytesMax: 10, backups: 5, daysMax: 7))
        #expect(try names() == ["f", "f.1"])

        try put("f.1", days: 8)
        #expect(file.write(Array("first\n".utf8)))
        #expect(file.write(Array("second\n".utf8)))
        #expect(try names() == ["f", "f.1"])
        #expect(try String(contentsOfFile: "\(folder)/f.1", encoding: .utf8) == "first\n")
    }
}
