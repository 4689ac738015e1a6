// ArchiveFormat.swift: the contents of an archive's files.
// Belongs here: the envelope and the three messages. Never here: names (ArchiveNames.swift), replay.
// Source: Documentation/Archive.md. This is a stored format: fields are only added, or the version rises.

package import Etcd
internal import Storage

/// Magic, version, a protobuf message, and a CRC-32C that also covers the file's path.
enum ArchiveFile {
    static let version: UInt8 = 1
    private static let magic = Array("MARTLET".utf8)
    static let overheadBytes = 12

    static func seal(_ message: [UInt8], as path: String) -> [UInt8] {
        var bytes = magic + [version]
        bytes.reserveCapacity(message.count + overheadBytes)
        bytes += message
        bytes += checksum(of: bytes[...], as: path)
        return bytes
    }

    private static func checksum(of bytes: ArraySlice<UInt8>, as path: String) -> [UInt8] {
        var checksum = RunningChecksum()
        Array(path.utf8).withUnsafeBytes { checksum.add($0) }
        bytes.withUnsafeBytes { checksum.add($0) }
        return (0..<4).map { UInt8(truncatingIfNeeded: checksum.value >> (8 * UInt32($0))) }
    }

    /// Reads a file, verifies it and decodes its message.
    static func read<Message: WireDecodable>(
        _ path: String, from store: any ArchiveStore
    ) throws(ArchiveError) -> Message {
        let (bytes, file) = (try store.read(path), store.location + path)
        guard bytes.count >= overheadBytes, bytes.starts(with: magic) else {
            throw .corrupt(file: file, reason: "it is truncated, or not a file of an archive")
        }
        guard checksum(of: bytes.dropLast(4), as: path)[...] == bytes.suffix(4) else {
            throw .corrupt(
                file: file, reason: "its checksum is wrong, so it was truncated, changed or renamed"
            )
        }
        guard bytes[magic.count] == version else {
            throw .unavailable(
                "\(file) has archive format \(bytes[magic.count]), and this release reads \(version): use a newer one"
            )
        }
        do throws(WireError) {
            return try Message(decoding: Array(bytes[(magic.count + 1)...].dropLast(4)))
        } catch {
            throw .corrupt(file: file, reason: "\(error)")
        }
    }
}

/// A log entry that changes pages.
struct ArchivedEntry: FieldMessage {
    var index: UInt64 = 0
    var term: UInt64 = 0
    /// It was committed no later than in this second.
    var second: Int64 = 0
    var changes = Bytes()

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &index)
        try fields.field(2, &term)
        try fields.field(3, &second)
        try fields.field(4, &changes)
    }
}

/// Consecutive revisions that were made in one second.
struct ArchivedSpan: FieldMessage {
    var first: Int64 = 0
    var last: Int64 = 0
    var second: Int64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &first)
        try fields.field(2, &last)
        try fields.field(3, &second)
    }
}

/// The entries of a range of indexes, without those that change nothing, and the times of their revisions.
struct ArchiveSegment: FieldMessage {
    /// With as many spans, this stays below `WireLimits.repeatedMessagesMax`.
    static let entriesMax = 30_000

    var entries: [ArchivedEntry] = []
    var spans: [ArchivedSpan] = []

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &entries)
        try fields.field(2, &spans)
    }
}

/// Consecutive pages of a base.
struct ArchivePart: FieldMessage {
    static let pagesMax = 1024

    var pages = Bytes()
    /// Whether `pages` is a `CompressedBlock`.
    var isCompressed = false

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &pages)
        try fields.field(2, &isCompressed)
    }
}

/// What a base consists of; it is written after all of its parts.
package struct BaseManifest: FieldMessage {
    var pageCount: UInt64 = 0
    var partCount: UInt64 = 0
    /// The timeline that this one was restored from; 0 for none.
    package var parent: UInt64 = 0
    package var parentRevision: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &pageCount)
        try fields.field(2, &partCount)
        try fields.field(3, &parent)
        try fields.field(4, &parentRevision)
    }
}
