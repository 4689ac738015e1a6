// EncryptionTests.swift: the age format, its authentication, and former keys.
// Belongs here: files in memory. Never here: Debian's age, and processes (test_encryption.py).

import Testing

@testable import Backup
@testable import Etcd
@testable import Offline

@Suite struct EncryptionTests {
    private static let chunk = 64 << 10

    private func bytes(_ count: Int) -> [UInt8] { (0..<count).map { UInt8($0 % 251) } }

    @Test("age: the specification's identity has its recipient")
    func identity() throws {
        let text = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX"
        let keys = try RecoveryKey.all(
            in: "\u{feff}# a comment\r\n \(text.lowercased()) \r\n\r\n", from: "file")
        #expect(
            keys.map(\.recipient) == [
                "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj"
            ])
        #expect(keys.map(\.text) == [text])
        for wrong in [
            String(text.dropLast()), text.replacing("Q4", with: "Q5"), keys[0].recipient, "", "é",
        ] {
            let error = #expect(throws: CommandError.self) {
                try RecoveryKey.all(in: wrong, from: "file")
            }
            #expect(error?.description.contains("GFPYY") == false)
        }
    }

    @Test(
        "age: every size returns, and no cut at a chunk's end is accepted",
        arguments: [0, 1, chunk - 1, chunk, chunk + 1, 2 * chunk])
    func sizes(count: Int) throws {
        let key = try RecoveryKey()
        let file = AgeStream.encrypt(bytes(count), as: "name", with: key)
        #expect(
            try AgeStream.decrypt(file, as: "name", with: [try RecoveryKey(), key]) == bytes(count))
        let start = try AgeHeader(reading: file, keys: [key], name: "name").bytes.count
        for end in stride(from: start, to: file.count, by: Self.chunk + 16) {
            #expect(throws: AgeError.altered) {
                try AgeStream.decrypt(Array(file[..<end]), as: "name", with: [key])
            }
        }
        #expect(throws: AgeError.altered) {
            try AgeStream.decrypt(file + [0], as: "name", with: [key])
        }
    }

    @Test("age: any changed bit, and any truncation, is refused")
    func alterations() throws {
        let key = try RecoveryKey()
        let file = AgeStream.encrypt(bytes(20), as: "name", with: key)
        for position in file.indices {
            for name in ["name", nil] {
                var changed = file
                changed[position] ^= 1 << (position % 8)
                #expect(throws: AgeError.self) {
                    try AgeStream.decrypt(changed, as: name, with: [key])
                }
                #expect(throws: AgeError.self) {
                    try AgeStream.decrypt(Array(file[..<position]), as: name, with: [key])
                }
            }
        }
    }

    @Test("age: another name or key is named as the cause")
    func causes() throws {
        let key = try RecoveryKey()
        let other = try RecoveryKey()
        let file = AgeStream.encrypt([1], as: "one", with: key)
        #expect(throws: AgeError.misnamed(writtenAs: "one")) {
            try AgeStream.decrypt(file, as: "two", with: [key])
        }
        #expect(throws: AgeError.unknownKey(recipient: key.recipient)) {
            try AgeStream.decrypt(file, as: "one", with: [other])
        }
        #expect(throws: AgeError.notEncrypted) {
            try AgeStream.decrypt([1], as: "one", with: [key])
        }
    }

    @Test("archive: a replaced cluster finds its successor, even after that has changed the key")
    func successor() throws {
        let volume = ModelPlace.Volume(ModelTime())
        let old = EncryptedArchive(volume, keys: [try RecoveryKey()])
        func successors(of timeline: UInt64, for reader: EncryptedArchive) throws -> [UInt64] {
            try Ancestry(folder: try RecoveryFolder(reader)).successors(of: timeline)
        }
        try RecoveryFolder(old).write(.with { $0.timeline = 1 })
        let new = EncryptedArchive(volume, keys: [try RecoveryKey()] + old.keys)
        var record = RecoveryRecord.with { $0.timeline = 2 }
        try RecoveryFolder(new).write(record)
        #expect(try successors(of: 1, for: old).isEmpty)
        record.config.replaces = [UInt64(1).idText]
        try RecoveryFolder(new).write(record)
        #expect(try successors(of: 1, for: old) == [2])
        // Without the key, nobody can forge a notice.
        let forged = Replacement(successor: 3, replaced: 2).noticeName
        try EncryptedArchive(volume, keys: [try RecoveryKey()]).write("recovery/\(forged)", [])
        #expect(try successors(of: 2, for: new).isEmpty)
        // The newest key alone opens both records, although the older one's name comes first.
        #expect(
            try RecoveryFolder(EncryptedArchive(volume, keys: [new.keys[0]])).records.count == 2)
    }

    @Test("archive: the newest key finds the former ones, and a former key opens nothing new")
    func formerKeys() throws {
        let volume = ModelPlace.Volume(ModelTime())
        let old = try RecoveryKey()
        let new = try RecoveryKey()
        let record = RecoveryRecord.with { $0.timeline = 1 << 63 }
        volume.createFolder("chain/")
        let before = EncryptedArchive(volume, keys: [old])
        try before.write("chain/old", [1])
        try RecoveryFolder(before).write(record)
        let after = EncryptedArchive(volume, keys: [new, old])
        try after.write("chain/new", [2])
        try RecoveryFolder(after).write(record)
        #expect(try EncryptedArchive(volume, keys: [new]).read("chain/old") == [1])
        #expect(throws: ArchiveError.self) {
            try EncryptedArchive(volume, keys: [old]).read("chain/new")
        }
    }

    @Test("archive: a clock jump that no member has written is not listed")
    func forgedJump() throws {
        let volume = ModelPlace.Volume(ModelTime())
        let folder = "chain/clock/"
        let archive = EncryptedArchive(volume, keys: [try RecoveryKey()])
        let names = [1, 2].map { NumberedName.text([$0, 5, 9], ".jump") }
        volume.createFolder(folder)
        try archive.write(folder + names[0], [])
        try volume.write(folder + names[1], try volume.read(folder + names[0]))
        #expect(try archive.list(folder, after: "", before: nil) == [names[0]])
    }
}
