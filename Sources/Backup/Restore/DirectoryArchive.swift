// DirectoryArchive.swift: an archive in a local or shared directory.
// Belongs here: durable writes, leaving free space for the store. Never here: file formats (Backup/Archive).

internal import Etcd
internal import Formatting
internal import Glibc
internal import Member
internal import Offline
package import Storage

/// Stores archive files below a root directory; each is written under a temporary name and then renamed.
package final class DirectoryArchive: ArchiveStore {
    package static let fileBytesMax = 64 << 20
    /// Concurrent reads hide the latency of a network file system or of a cold disk.
    private static let prefetchThreads = 8

    package let location: String
    private let disk: any Disk
    private let writer: UInt64
    private let spareBytes: () -> UInt64
    /// The last file written to each folder, and the folder's modification time just afterward.
    private var lastWrites: [String: (file: String, modified: [Int])] = [:]
    private var prefetched: ArchivePrefetch?

    /// - Parameters:
    ///   - writer: an ID that keeps the temporary files of different members apart in a shared directory.
    ///   - spareBytes: the free space that a write must leave.
    package init(
        _ root: String, disk: any Disk = PosixDisk(), writer: UInt64 = 0,
        spareBytes: @escaping () -> UInt64 = { 0 }
    ) {
        location = root.hasSuffix("/") ? root : root + "/"
        self.disk = disk
        self.writer = writer
        self.spareBytes = spareBytes
    }

    package func list(_ folder: String, after: String, before: String?) throws(ArchiveError)
        -> [String]
    {
        do throws(ArchiveError) {
            return try onDisk { () throws(DiskError) in try disk.list(location + folder) }
                .filter { name in name > after && before.map { name < $0 } ?? true }
        } catch .missing {
            return []
        }
    }

    package func prefetch(_ files: [UpcomingFile]) {
        prefetched?.cancel()
        prefetched = ArchivePrefetch(files, threads: Self.prefetchThreads) {
            [location, disk] (path, _) throws(ArchiveError) in
            try DirectoryArchive(location, disk: disk).read(path)
        }
    }

    package func read(_ path: String) throws(ArchiveError) -> [UInt8] {
        if let bytes = try prefetched?.take(path) { return bytes }
        let name = location + path
        guard try onDisk({ () throws(DiskError) in try disk.exists(name) }) else {
            throw .missing(file: name)
        }
        // Opening a pipe would wait for a writer.
        guard InputFile.isFile(name) else {
            throw .corrupt(file: name, reason: "it is not a regular file")
        }
        do throws(CommandError) {
            // Not read through `Disk`, which opens files for writing: the directory may be read-only.
            return try InputFile.contents(of: name, bytesMax: Self.fileBytesMax)
        } catch .corrupt(_, let reason) {
            throw .corrupt(file: name, reason: reason)
        } catch {
            throw .unavailable("\(error)")
        }
    }

    /// Avoids listing the folder, which may hold a million files, if it is unchanged since `name` was written.
    package func names(from name: String, in folder: String) throws(ArchiveError) -> [String] {
        let file = location + folder + name
        let parent = DataDirectory.parent(of: file)
        if let last = lastWrites[parent], last.file == file,
            last.modified == Self.modificationTime(of: parent),
            try onDisk({ () throws(DiskError) in try disk.exists(file) })
        {
            return [name]
        }
        return try list(folder, after: "", before: nil).filter { $0 >= name }
    }

    /// Seconds and nanoseconds; nil if the path cannot be read.
    private static func modificationTime(of path: String) -> [Int]? {
        var status = stat()
        return stat(path, &status) == 0 ? [status.st_mtim.tv_sec, status.st_mtim.tv_nsec] : nil
    }

    package func createFolder(_ path: String) throws(ArchiveError) {
        let root = String(location.dropLast())
        try onDisk { () throws(DiskError) in
            for folder in [
                DataDirectory.parent(of: root), root, String((location + path).dropLast()),
            ]
            where try !disk.exists(folder) {
                try disk.createDirectory(folder)
                try disk.syncDirectory(DataDirectory.parent(of: folder))
            }
        }
    }

    package func write(_ path: String, _ bytes: [UInt8]) throws(ArchiveError) {
        let name = location + path
        let folder = DataDirectory.parent(of: name)
        guard try onDisk({ () throws(DiskError) in try disk.exists(folder) }) else {
            throw .missing(file: folder)
        }
        let free = try onDisk { () throws(DiskError) in try disk.freeBytes(folder) }
        guard free >= spareBytes() + UInt64(bytes.count) else {
            throw .full(
                "\(location) has only \(Units.size(free)) free: use a larger, dedicated disk, or lower "
                    + "--martlet-backup-retention, which can free all but the newest base and its log"
            )
        }
        let unfinished = name + OutputFile.unfinishedSuffix(of: writer)
        do throws(ArchiveError) {
            try onDisk { () throws(DiskError) in
                // Do not reuse the file of an earlier attempt, whose fsync may have failed.
                try disk.remove(unfinished)
                let file = try disk.open(unfinished, create: true)
                try file.write(bytes, at: 0)
                try file.sync()
                file.dropCache()
                try disk.rename(unfinished, to: name)
                try disk.syncDirectory(folder)
            }
            lastWrites[folder] = Self.modificationTime(of: folder).map { (name, $0) }
        } catch {
            try onDisk { () throws(DiskError) in try disk.remove(unfinished) }
            throw error
        }
    }

    package func remove(_ path: String) throws(ArchiveError) {
        // Keep a folder that still contains foreign files.
        if path.hasSuffix("/"), try !list(path, after: "", before: nil).isEmpty { return }
        let name = location + (path.hasSuffix("/") ? String(path.dropLast()) : path)
        try onDisk { () throws(DiskError) in try disk.remove(name) }
    }

    private func onDisk<Result>(_ body: () throws(DiskError) -> Result) throws(ArchiveError)
        -> Result
    {
        do throws(DiskError) {
            return try body()
        } catch .notFound(let path) {
            throw .missing(file: path)
        } catch .full(let path) {
            throw .full("\(DiskError.full(path: path))")
        } catch {
            throw .unavailable("\(error)")
        }
    }
}
