// SnapshotFile.swift: identifies the format of a snapshot file and verifies its checksum.
// Belongs here: distinguishing Martlet's format from etcd's, the trailing checksum. Never here: contents.
// Source: Rules.md M8: the length mod 512 is 32, and the last 32 bytes are the SHA-256 of the rest.

internal import Bolt
internal import Etcd

/// A snapshot file, opened and identified.
package struct SnapshotFile {
    package enum Kind: Equatable {
        /// An SQLite database.
        case martlet
        /// A bbolt database.
        case etcd
    }

    package let file: InputFile
    package let kind: Kind
    /// The checksum at the end; nil on a database file that was copied out of a data directory.
    package let checksum: [UInt8]?

    /// The first bytes of every SQLite database.
    package static let sqliteMagic = Array("SQLite format 3\0".utf8)
    private static let checksumBytes = 32
    private static let sectorBytes: UInt64 = 512

    package init(path: String) throws(CommandError) {
        try self.init(try InputFile.decompressed(path))
    }

    package init(_ file: InputFile) throws(CommandError) {
        let path = file.path
        guard try !file.isEncrypted() else {
            throw .refused(
                "\(path) is encrypted: restore it with \"martlet snapshot restore\", or decrypt it with age"
            )
        }
        self.file = file
        var trailer: [UInt8]?
        if file.byteCount % Self.sectorBytes == UInt64(Self.checksumBytes) {
            let end = file.byteCount - UInt64(Self.checksumBytes)
            trailer = try file.bytes(at: end, Self.checksumBytes)
            file.truncateView(at: end)
        }
        checksum = trailer
        guard file.byteCount >= Self.sectorBytes else {
            throw .corrupt(file: path, reason: "it is too short for a snapshot")
        }
        if try file.bytes(at: 0, Self.sqliteMagic.count) == Self.sqliteMagic {
            kind = .martlet
        } else {
            // Assume bbolt; the bbolt reader validates each page later.
            kind = .etcd
            file.unlinkTemporaryName()
        }
    }

    package var path: String { file.path }

    /// Verifies the trailing checksum; call this before using the file.
    ///
    /// - Parameter proceed: called before each chunk; throws to cancel.
    package func checkIntegrity(
        isQuiet: Bool, proceed: () throws(CommandError) -> Void = {}
    ) throws(CommandError) {
        guard let checksum else {
            throw .refused(
                "\(path) has no checksum at its end: it was not made by \"snapshot save\", or it is "
                    + "truncated. To restore a database file copied from a data directory, use "
                    + "--skip-hash-check")
        }
        let digest = SHA256()
        let progress = Progress("comparing checksums", total: file.byteCount, isQuiet: isQuiet)
        try file.forEachChunk(upTo: file.byteCount) { (chunk, offset) throws(CommandError) in
            try proceed()
            digest.update(chunk)
            progress.update(offset)
        }
        guard digest.finish() == checksum else {
            throw .corrupt(
                file: path,
                reason:
                    "expected sha256 \(SHA256.text(checksum)), but the file has a different checksum: it is "
                    + "corrupt. Use another backup")
        }
        progress.finish()
        if kind == .martlet { try checkHasNoJournal() }
    }

    /// SQLite would apply a journal that an earlier file of this name left behind, and then read that file's data.
    private func checkHasNoJournal() throws(CommandError) {
        let database = Paths.resolved(file.reopeningPath) ?? path
        for journal in [database + "-wal", database + "-journal"] {
            guard InputFile.isFile(journal), try InputFile(journal).byteCount > 0 else { continue }
            throw .refused(
                "\(journal) is not part of the snapshot, but SQLite would apply it: move it away or rename the snapshot"
            )
        }
    }
}
