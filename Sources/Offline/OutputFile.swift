// OutputFile.swift: an output file that appears atomically.
// Belongs here: writing under a temporary name, the checksum, the rename. Never here: contents.
// Source: Rules.md M8 (the SHA-256 at the end of a snapshot).

internal import Etcd
internal import Glibc
internal import Member
package import Storage

/// A file being written; it is deleted with this object unless `finish` succeeded.
package final class OutputFile {
    /// The final name, which may change within its directory until `finish`.
    package var path: String
    private let disk: any Disk
    private let file: any DiskFile
    private let scratch: String
    private let isOfMember: Bool
    private var isFinished = false

    package static let unfinishedSuffix = ".part"

    package static func unfinishedSuffix(of writer: UInt64) -> String {
        ".\(writer.idText)\(unfinishedSuffix)"
    }

    /// Creates the temporary file PATH.WRITER.part; for a command, fails if `path` already exists.
    ///
    /// - Parameter writer: the ID of a member, which removes its own leftovers. A command passes nil: it gets a random
    ///   ID, which no other file has, and its temporary file is deleted if it is interrupted.
    package init(_ path: String, disk: any Disk, writer: UInt64? = nil) throws(CommandError) {
        guard !path.isEmpty else { throw .refused("the name of the output file is empty") }
        if writer == nil { try Self.checkIsAbsent(path, disk) }
        let suffix = Self.unfinishedSuffix(of: writer ?? .random(in: 0 ... .max))
        let nameBytes = (path + suffix).utf8.reversed().prefix { $0 != UInt8(ascii: "/") }.count
        let stem = nameBytes <= NAME_MAX ? path : DataDirectory.parent(of: path) + "/martlet"
        let scratch = stem + suffix
        isOfMember = writer != nil
        if !isOfMember { SignalCleanup.register(scratch) }
        file = try refusingOnError {
            try disk.remove(scratch)
            return try disk.open(scratch, create: true)
        }
        self.path = path
        self.disk = disk
        self.scratch = scratch
    }

    deinit {
        guard !isFinished else { return }
        // Errors are ignored: the suffix marks a leftover file as incomplete.
        _ = unlink(scratch)
    }

    package func write(_ bytes: [UInt8], at offset: UInt64) throws(CommandError) {
        try refusingOnError { try file.write(bytes, at: offset) }
    }

    /// Appends the SHA-256 checksum and renames the file to its final name; durable on return.
    ///
    /// - Parameters:
    ///   - hasChecksum: false to omit the checksum.
    ///   - proceed: called for each chunk that is hashed; throws to cancel.
    ///   - check: validates the complete file before the rename.
    package func finish(
        byteCount: UInt64, hasChecksum: Bool = true, proceed: () throws(CommandError) -> Void = {},
        check: (_ path: String) throws(CommandError) -> Void = { _ in }
    ) throws(CommandError) {
        if hasChecksum {
            let written = try InputFile(scratch)
            let digest = SHA256()
            try written.forEachChunk(upTo: byteCount) { (chunk, _) throws(CommandError) in
                try proceed()
                digest.update(chunk)
            }
            try write(digest.finish(), at: byteCount)
        }
        try refusingOnError(file.sync)
        try check(scratch)
        try moveIntoPlace()
        isFinished = true
        try refusingOnError { try disk.syncDirectory(DataDirectory.parent(of: path)) }
    }

    /// Gives the file its final name.
    ///
    /// A command never replaces a file that appeared meanwhile. A member does, because members that share a directory
    /// give the same name to backups of the same second and revision.
    private func moveIntoPlace() throws(CommandError) {
        if !isOfMember {
            // On NFS, link(2) can succeed and still report an error.
            if link(scratch, path) == 0 || isLinked {
                unlink(scratch)
                return
            }
            // Either the file exists, or the file system has no hard links.
            try Self.checkIsAbsent(path, disk)
        }
        try refusingOnError { try disk.rename(scratch, to: path) }
    }

    private var isLinked: Bool {
        FileIdentity(path: path).map { $0 == FileIdentity(path: scratch) } ?? false
    }

    private static func checkIsAbsent(_ path: String, _ disk: any Disk) throws(CommandError) {
        guard try InputFile.exists(path, disk) || Paths.isLink(path) else { return }
        throw .refused(
            "\(path) exists: nothing was changed. Choose another name, or move the file away")
    }
}
