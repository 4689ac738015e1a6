// OutputFile.swift: an output file that appears atomically.
// Belongs here: writing under a temporary name, the checksum, the rename. Never here: contents.
// Source: Rules.md M8 (the SHA-256 at the end of a snapshot).

internal import Etcd
internal import Glibc
internal import Member
package import Storage

/// A file being written; it is deleted with this object unless `finish` succeeded.
package final class OutputFile {
    package let path: String
    private let disk: any Disk
    private let file: any DiskFile
    private let scratch: String
    private var isFinished = false

    package static let unfinishedSuffix = ".part"

    /// Creates the temporary file; fails if `path` already exists.
    package init(
        _ path: String, disk: any Disk, unfinishedSuffix: String = OutputFile.unfinishedSuffix
    ) throws(CommandError) {
        self.path = path
        self.disk = disk
        scratch = path + unfinishedSuffix
        do throws(DiskError) {
            guard try !disk.exists(path) else {
                throw DiskError.failed(path: path, operation: "create", code: EEXIST)
            }
            try disk.remove(scratch)
            file = try disk.open(scratch, create: true)
        } catch {
            if case .failed(_, _, EEXIST) = error {
                throw .refused(
                    "\(path) exists: nothing was changed. Choose another name, or move the file away"
                )
            }
            throw .refused("\(error)")
        }
    }

    deinit {
        guard !isFinished else { return }
        // Errors are ignored: the suffix marks a leftover file as incomplete.
        _ = unlink(scratch)
    }

    package func write(_ bytes: [UInt8], at offset: UInt64) throws(CommandError) {
        do throws(DiskError) {
            try file.write(bytes, at: offset)
        } catch {
            throw .refused("\(error)")
        }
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
        do throws(DiskError) {
            try file.sync()
        } catch {
            throw .refused("\(error)")
        }
        try check(scratch)
        do throws(DiskError) {
            try disk.rename(scratch, to: path)
            isFinished = true
            try disk.syncDirectory(DataDirectory.parent(of: path))
        } catch {
            throw .refused("\(error)")
        }
    }
}
