// OutputFile.swift: a file that is there whole or not at all.
// Belongs here: writing beside the name, the checksum, the rename. Never here: contents.
// Source: Rules.md M8 (the SHA-256 at the end of a snapshot).

package import Bolt
internal import Etcd
internal import Glibc
internal import Member
package import Storage

/// A file under construction; what is not `finish`ed goes with the object.
package final class OutputFile {
    package let path: String
    private let disk: any Disk
    private let file: any DiskFile
    private let scratch: String
    private var isFinished = false

    /// What a name ends with until the file is whole.
    package static let unfinishedSuffix = ".part"

    /// Begins a file; one of that name must not exist.
    ///
    /// - Parameter unfinishedSuffix: what the name ends with meanwhile.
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
        // Nobody is told: the name says that it is a part.
        _ = unlink(scratch)
    }

    /// Writes all of `bytes` at an offset.
    package func write(_ bytes: [UInt8], at offset: UInt64) throws(BoltError) {
        do throws(DiskError) {
            try file.write(bytes, at: offset)
        } catch {
            throw .unreadable(reason: "\(error)")
        }
    }

    /// Adds the checksum of everything, and gives the file its name; durable when it returns.
    ///
    /// - Parameters:
    ///   - hasChecksum: whether the file is one that ends with it.
    ///   - proceed: called before each part is read back; what it throws ends the work.
    ///   - check: looks at the whole file before it gets its name.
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
            try withFileErrors(path) { () throws(BoltError) in try write(digest.finish(), at: byteCount) }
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
