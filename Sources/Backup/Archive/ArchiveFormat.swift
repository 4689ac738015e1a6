// ArchiveFormat.swift: the contents of the files in a backup archive.
// Belongs here: the envelope and the messages. Never here: names (ArchiveNames.swift), replay.
// Source: Formats.md. This is a persistent format: any change but a new field needs a new version.
// An archive consists of chains. A chain is an unbroken Raft log, stored in segment files, plus bases: full copies of
// the database from which replay starts. A timeline is a cluster's history since its bootstrap or restore.

package import Etcd
internal import Storage

/// The file envelope: magic, version, a protobuf message, and a CRC-32C that also covers the file's path.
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

    static func read<Message: WireDecodable>(
        _ path: String, from store: any ArchiveStore
    ) throws(ArchiveError) -> Message {
        let bytes = try store.read(path)
        let file = store.location + path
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
    /// An upper bound for the commit time, in seconds since 1970.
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

/// Consecutive revisions that were created in the same second.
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

/// A range of log entries, omitting those that change no pages, and the times of their revisions.
struct ArchiveSegment: FieldMessage {
    /// Low enough that a segment's entries, plus as many spans, stay below `WireLimits.repeatedMessagesMax`.
    static let entriesMax = 30_000

    var entries: [ArchivedEntry] = []
    var spans: [ArchivedSpan] = []
    /// The archive's age when this segment was added: its writers' total running time, in monotonic milliseconds.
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

/// The metadata of a base, written after all of its parts.
package struct BaseManifest: FieldMessage {
    var pageCount: UInt64 = 0
    var partCount: UInt64 = 0
    /// The timeline that this one was restored from; 0 for none.
    package var parent: UInt64 = 0
    package var parentRevision: Int64 = 0
    /// The ID of the member that writes this chain for itself; 0 if successive leaders share the chain.
    var writer: UInt64 = 0
    /// Whether `predecessors` and `age` are recorded; false in manifests of the older release b88ff637.
    package var isOrdered = false
    var predecessors: [ChainEnd] = []
    /// The archive's age (see `ArchiveSegment.age`) when this base was completed, in milliseconds.
    var age: Int64 = 0
    /// Whether this chain was started because the previous chain has changes that the writer's database lacks.
    var followsRollback = false
    /// True if the base's revision has no recorded time, and the clock that dated its file name was not trusted.
    var isClockInDoubt = false
    /// The number of bases that operators had requested when this base began.
    var baseRequests: UInt64 = 0
    /// Whether an operator has chosen this timeline after two clusters wrote to the same archive.
    var isConfirmed = false
    /// The revision at which copying began; 0 in manifests of release b88ff637.
    package var startRevision: Int64 = 0
    /// The writer's recovery point objective.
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
        // Mask the value from the file, so that arithmetic on it cannot overflow.
        age &= 1 << 48 - 1
    }
}

/// Another chain that a base lists, and the index up to which that chain's log is older than the base.
struct ChainEnd: FieldMessage {
    var chain = ""
    var index: UInt64 = 0
    /// Whether a clone of the cluster, or a test restore, wrote to that chain while the cluster was running.
    var isForeign = false
    /// If `isForeign`, the last revision in that chain known to come from this cluster; 0 for none.
    var ownRevision: Int64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &chain)
        try fields.field(2, &index)
        try fields.field(3, &isForeign)
        try fields.field(4, &ownRevision)
    }
}

/// The file that identifies a chain's latest writer process; it is the only file that is ever overwritten.
struct WriterMark: FieldMessage {
    static let name = "writer"

    var token: UInt64 = 0
    /// The database's hash when the writer stopped; the database still had this hash at `completeSecond`.
    var hash: UInt64 = 0
    var completeSecond: Int64 = 0
    /// The value of `BaseManifest.writer`, for a chain that has no manifest yet.
    var writer: UInt64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &token)
        try fields.field(2, &hash)
        try fields.field(3, &completeSecond)
        try fields.field(4, &writer)
    }

    /// Returns nil if the chain has no mark, and an empty mark if the file is corrupt.
    static func read(of chain: ChainName, in store: any ArchiveStore) throws(ArchiveError)
        -> WriterMark?
    {
        do throws(ArchiveError) {
            return try ArchiveFile.read(chain.path + name, from: store) as WriterMark
        } catch .missing {
            return nil
        } catch {
            guard error.isFileError else { throw error }
            return .empty
        }
    }

    func write(to chain: ChainName, in store: any ArchiveStore) throws(ArchiveError) {
        try store.write(
            chain.path + Self.name, ArchiveFile.seal(encoded(), as: chain.path + Self.name))
    }
}
