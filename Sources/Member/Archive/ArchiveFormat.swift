// ArchiveFormat.swift: the contents of an archive's files.
// Belongs here: the envelope and the messages. Never here: names (ArchiveNames.swift), replay.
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
    /// The age of the archive when it was written, in milliseconds.
    var age: Int64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &entries)
        try fields.field(2, &spans)
        try fields.field(3, &age)
        age &= 1 << 48 - 1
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
    /// The member that keeps this chain as its own; 0 if the leaders write it.
    var writer: UInt64 = 0
    /// Whether the release that wrote it records predecessors and the age; b88ff637 does not.
    package var isOrdered = false
    var predecessors: [ChainEnd] = []
    /// The age of the archive when it was completed, in milliseconds.
    var age: Int64 = 0
    /// Whether its chain replaces one with changes that its writer does not have.
    var followsRollback = false
    /// Whether neither its revision nor its name has a time that can be trusted.
    var isClockInDoubt = false
    /// How many of the operators' requests for a base were made before it began.
    var baseRequests: UInt64 = 0
    /// Whether an operator has settled a conflict in favor of its timeline.
    var isConfirmed = false
    /// The revision at which its copy began; 0 in those of b88ff637.
    package var startRevision: Int64 = 0
    /// The recovery point objective of its writer.
    package var rpoMilliseconds: UInt64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &pageCount)
        try fields.field(2, &partCount)
        try fields.field(3, &parent)
        try fields.field(4, &parentRevision)
        try fields.field(5, &writer)
        try fields.field(6, &isOrdered)
        try fields.field(7, &predecessors)
        try fields.field(8, &age)
        try fields.field(9, &followsRollback)
        try fields.field(10, &isClockInDoubt)
        try fields.field(11, &baseRequests)
        try fields.field(12, &rpoMilliseconds)
        try fields.field(13, &isConfirmed)
        try fields.field(14, &startRevision)
        // Whatever a file says must leave room for arithmetic.
        age &= 1 << 48 - 1
    }
}

/// Another chain, and the entry up to which it precedes the base that lists it.
struct ChainEnd: FieldMessage {
    var chain = ""
    var index: UInt64 = 0
    /// Whether a copy of the cluster, or a test restore, wrote to it while the cluster ran.
    var isForeign = false
    /// If so: the last of its revisions that is known to be the cluster's own; 0 for none.
    var ownRevision: Int64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &chain)
        try fields.field(2, &index)
        try fields.field(3, &isForeign)
        try fields.field(4, &ownRevision)
    }
}

/// Which process has last begun to write a chain; the only file that is ever replaced.
struct WriterMark: FieldMessage {
    static let name = "writer"

    var token: UInt64 = 0
    /// If the writer has stopped: the database still had this hash in this second.
    var hash: UInt64 = 0
    var completeSecond: Int64 = 0
    /// As in a manifest, for a chain that has none yet.
    var writer: UInt64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &token)
        try fields.field(2, &hash)
        try fields.field(3, &completeSecond)
        try fields.field(4, &writer)
    }

    /// Nil if the chain has none; a corrupt one names no process.
    static func read(of chain: ChainName, in store: any ArchiveStore) throws(ArchiveError)
        -> WriterMark?
    {
        do throws(ArchiveError) {
            return try ArchiveFile.read(chain.path + name, from: store) as WriterMark
        } catch .missing {
            return nil
        } catch .corrupt {
            return .empty
        }
    }

    func write(to chain: ChainName, in store: any ArchiveStore) throws(ArchiveError) {
        try store.write(
            chain.path + Self.name, ArchiveFile.seal(encoded(), as: chain.path + Self.name))
    }
}
