// PosixDisk.swift: implements `Disk` on the real file system.
// Belongs here: system calls and what their errors mean. Never here: retries beyond EINTR, formats.
// Source: POSIX.1-2017 pread, pwrite, fdatasync, rename; Linux flock(2), statvfs(3).

import CFileSystem
import Glibc
internal import Synchronization

/// The file system of the operating system.
///
/// Files get mode 0600, directories 0700, and no descriptor is inherited by a child process.
public final class PosixDisk: Disk {
    private let skipsSync: Bool
    /// The owner of new files and directories; nil for the user of this process.
    public let owner: FileOwner?

    /// Creates the disk; relative paths are resolved against the working directory.
    ///
    /// - Parameters:
    ///   - skipsSync: skips file syncs, for `--unsafe-no-fsync`; a host crash may then lose acknowledged writes.
    ///   - owner: the owner of new files, for when root works in another user's directory.
    public init(skipsSync: Bool = false, owner: FileOwner? = nil) {
        self.skipsSync = skipsSync
        self.owner = owner
    }

    /// Opens a file for reading and writing; its mode is 0600 if it is new.
    public func open(_ path: String, create: Bool) throws(DiskError) -> any DiskFile {
        if create { owner?.createFile(path) }
        return try PosixFile(
            path: path, flags: O_RDWR | (create ? O_CREAT : 0), skipsSync: skipsSync)
    }

    func openForReading(_ path: String) throws(DiskError) -> any DiskFile {
        try PosixFile(path: path, flags: O_RDONLY, skipsSync: true)
    }

    /// Takes a shared flock(2) on an existing lock file, without writing to it.
    func lockForReading(_ path: String) throws(DiskError) -> any DiskLock {
        let file = try PosixFile(path: path, flags: O_RDONLY, skipsSync: true)
        // Other errors are ignored: no server can be running on a file system without locks.
        guard flock(file.descriptor, LOCK_SH | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
            throw .locked(path: path)
        }
        return PosixLock(file: file)
    }

    /// Checks whether the path exists with access(2).
    public func exists(_ path: String) throws(DiskError) -> Bool {
        guard access(path, F_OK) != 0 else { return true }
        guard errno == ENOENT || errno == ENOTDIR else {
            throw DiskError(errno, path: path, operation: "access")
        }
        return false
    }

    /// Lists a directory with readdir(3), and sorts the names.
    public func list(_ directory: String) throws(DiskError) -> [String] {
        guard let stream = opendir(directory) else {
            throw DiskError(errno, path: directory, operation: "opendir")
        }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(stream) else {
                guard errno == 0 else {
                    throw DiskError(errno, path: directory, operation: "readdir")
                }
                return names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
            }
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != "." && name != ".." { names.append(name) }
        }
    }

    /// Creates a directory with mkdir(2), mode 0700.
    public func createDirectory(_ path: String) throws(DiskError) {
        guard mkdir(path, 0o700) != 0 else {
            owner?.changeOwner(path)
            return
        }
        guard errno != EEXIST else { return }
        throw DiskError(errno, path: path, operation: "mkdir")
    }

    /// Removes a file or an empty directory with remove(3).
    public func remove(_ path: String) throws(DiskError) {
        guard Glibc.remove(path) != 0, errno != ENOENT else { return }
        throw DiskError(errno, path: path, operation: "remove")
    }

    /// Renames with rename(2).
    public func rename(_ from: String, to: String) throws(DiskError) {
        guard Glibc.rename(from, to) != 0 else { return }
        throw DiskError(errno, path: from, operation: "rename")
    }

    /// Renames a regular file over another with rename(2), which refuses to cross mounts or to replace one.
    public func renameIfLocal(_ from: String, to: String) throws(DiskError) -> Bool {
        for path in [from, to] {
            var status = stat()
            guard lstat(path, &status) == 0 else {
                throw DiskError(errno, path: path, operation: "lstat")
            }
            guard status.st_mode & S_IFMT == S_IFREG else { return false }
        }
        guard Glibc.rename(from, to) != 0 else { return true }
        guard errno != EXDEV, errno != EBUSY else { return false }
        throw DiskError(errno, path: from, operation: "rename")
    }

    /// Swaps two paths atomically; returns false on failure, such as on a file system without support.
    public func exchange(_ one: String, _ other: String) -> Bool { file_exchange(one, other) == 0 }

    /// Syncs a directory with fsync(2).
    public func syncDirectory(_ path: String) throws(DiskError) {
        let descriptor = Glibc.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw DiskError(errno, path: path, operation: "open") }
        defer { close(descriptor) }
        guard fsync(descriptor) != 0 else { return }
        throw DiskError(errno, path: path, operation: "fsync")
    }

    /// The available bytes from statvfs(3); `UInt64.max` if the file system reports no blocks, as ramfs does.
    public func freeBytes(_ path: String) throws(DiskError) -> UInt64 {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else {
            throw DiskError(errno, path: path, operation: "statvfs")
        }
        guard status.f_blocks > 0 else { return .max }
        return UInt64(status.f_bavail) * UInt64(status.f_frsize)
    }

    /// Takes an exclusive flock(2), which also conflicts within this process, and writes the PID to the file.
    public func lock(_ path: String) throws(DiskError) -> any DiskLock {
        owner?.createFile(path)
        let file = try PosixFile(path: path, flags: O_RDWR | O_CREAT, skipsSync: skipsSync)
        guard flock(file.descriptor, LOCK_EX | LOCK_NB) == 0 else {
            guard errno != EWOULDBLOCK else { throw .locked(path: path) }
            throw DiskError(errno, path: path, operation: "flock")
        }
        // The PID is only informational, so errors are ignored: a member must be able to start on a full disk in order
        // to reclaim space.
        let number = Array("\(getpid())\n".utf8)
        _ = ftruncate(file.descriptor, 0)
        _ = pwrite(file.descriptor, number, number.count, 0)
        return PosixLock(file: file)
    }

    /// Whether two paths may share free space; also true if that cannot be determined.
    ///
    /// Btrfs subvolumes, datasets of one ZFS pool and overlayfs share space but have different device numbers, so paths
    /// with about equal free space count as sharing it. Total sizes are no guide, because ZFS reports a different one
    /// for each dataset. Two separate disks with the same free space are a false positive.
    public func sharesSpace(_ path: String, with other: String) -> Bool {
        var one = stat()
        var two = stat()
        guard stat(path, &one) == 0, stat(other, &two) == 0, one.st_dev != two.st_dev else {
            return true
        }
        do throws(DiskError) {
            return Self.mayBeSameFileSystem(try freeBytes(path), try freeBytes(other))
        } catch {
            return true
        }
    }

    /// Whether two free-space readings may be of one file system, allowing for a WAL segment allocated in between.
    static func mayBeSameFileSystem(_ a: UInt64, _ b: UInt64) -> Bool {
        max(a, b) - min(a, b) <= UInt64(LogLimits.segmentBytes)
    }
}

private final class PosixFile: DiskFile {
    let path: String
    let descriptor: Int32
    private let skipsSync: Bool
    /// False once the file system or a sandbox has refused a read that does not wait.
    private let detectsMisses = Atomic<Bool>(true)

    /// Linux cuts advice off at the device's read-ahead or request size, which may be as small as this.
    private static let adviceBytesMin = 128 << 10

    init(path: String, flags: Int32, skipsSync: Bool) throws(DiskError) {
        self.path = path
        self.skipsSync = skipsSync
        var opened: Int32
        repeat {
            opened = Glibc.open(path, flags | O_CLOEXEC, 0o600)
        } while opened < 0 && errno == EINTR
        guard opened >= 0 else { throw DiskError(errno, path: path, operation: "open") }
        descriptor = opened
    }

    deinit {
        close(descriptor)
    }

    var identity: FileIdentity? { FileIdentity(descriptor: descriptor) }

    func size() throws(DiskError) -> UInt64 {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else {
            throw DiskError(errno, path: path, operation: "fstat")
        }
        return UInt64(status.st_size)
    }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int {
        var done = 0
        while done < buffer.count {
            let rest = UnsafeMutableRawBufferPointer(rebasing: buffer[done...])
            let count = pread(descriptor, rest.baseAddress, rest.count, off_t(offset) + done)
            if count == 0 { break }
            if count > 0 {
                done += count
            } else if errno != EINTR {
                throw DiskError(errno, path: path, operation: "pread")
            }
        }
        return done
    }

    func readUnlessSlow(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int? {
        guard detectsMisses.load(ordering: .relaxed) else {
            return try read(into: buffer, at: offset)
        }
        let count = file_read_cached(
            descriptor, buffer.baseAddress, UInt(buffer.count), Int64(offset))
        if count == buffer.count { return count }
        let code = count < 0 ? errno : 0
        if code == EAGAIN {
            // Not every kernel has started the read.
            prefetch(offset..<offset + UInt64(buffer.count))
            return nil
        }
        if [EOPNOTSUPP, ENOSYS, EINVAL, EPERM].contains(code) {
            detectsMisses.store(false, ordering: .relaxed)
            posix_fadvise(descriptor, 0, 0, POSIX_FADV_NORMAL)
        }
        // Fall back to a normal read after a short read or an error, or if the file system lacks non-blocking reads.
        return try read(into: buffer, at: offset)
    }

    func prefetch(_ range: Range<UInt64>) {
        for start in stride(from: range.lowerBound, to: range.upperBound, by: Self.adviceBytesMin) {
            posix_fadvise(
                descriptor, off_t(start), off_t(range.upperBound - start), POSIX_FADV_WILLNEED)
        }
    }

    func disableReadAhead() {
        guard detectsMisses.load(ordering: .relaxed) else { return }
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_RANDOM)
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        var done = 0
        while done < bytes.count {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[done...])
            let count = pwrite(descriptor, rest.baseAddress, rest.count, off_t(offset) + done)
            if count >= 0 {
                done += count
            } else if errno != EINTR {
                throw DiskError(errno, path: path, operation: "pwrite")
            }
        }
    }

    func truncate(to size: UInt64) throws(DiskError) {
        while ftruncate(descriptor, off_t(size)) != 0 {
            guard errno == EINTR else {
                throw DiskError(errno, path: path, operation: "ftruncate")
            }
        }
    }

    func allocate(_ size: UInt64) throws(DiskError) -> Bool {
        while file_allocate(descriptor, Int64(size)) != 0 {
            let code = errno
            guard code != EINTR else { continue }
            let error = DiskError(code, path: path, operation: "fallocate")
            // A sandbox may forbid the call.
            guard error.isUnsupported || code == EPERM else { throw error }
            return false
        }
        return true
    }

    func dropCache(from offset: UInt64) {
        // Reading or zeroing a WAL segment in bulk leaves large folios in the page cache, and the kernel writes a folio
        // back whole. Unless they are evicted, appending 512 bytes could cost a write of up to 2 MiB.
        posix_fadvise(descriptor, off_t(offset), 0, POSIX_FADV_DONTNEED)
    }

    func writeBack(waits: Bool) throws(DiskError) {
        guard !skipsSync, file_write_back(descriptor, waits ? 1 : 0) != 0 else { return }
        let error = DiskError(errno, path: path, operation: "sync_file_range")
        // A sandbox that lacks or forbids the call does not examine the descriptor. Its error code proves nothing,
        // because a failed write can have the same one, and the next sync would not report that failure again.
        if file_write_back(-1, 1) != 0, errno == EBADF { throw error }
    }

    func sync() throws(DiskError) {
        guard !skipsSync else { return }
        // Not even EINTR is retried: the file's state after a failed fdatasync is unknown.
        guard fdatasync(descriptor) != 0 else { return }
        throw DiskError(errno, path: path, operation: "fdatasync")
    }
}

/// Holds a flock(2) by keeping its file open.
private final class PosixLock: DiskLock {
    private let file: PosixFile

    init(file: PosixFile) {
        self.file = file
    }
}

extension DiskError {
    /// Maps an errno to the cases that callers handle separately.
    package init(_ code: Int32, path: String, operation: String) {
        switch code {
        case ENOENT: self = .notFound(path: path)
        case ENOSPC, EDQUOT: self = .full(path: path)
        case EACCES, EPERM: self = .denied(path: path, operation: operation)
        case EROFS: self = .readOnly(path: path)
        default: self = .failed(path: path, operation: operation, code: code)
        }
    }
}
