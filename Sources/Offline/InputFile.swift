// InputFile.swift: a file opened read-only.
// Belongs here: open(2), pread(2). Never here: formats.
// Storage's `Disk` is not used, because it opens files for writing, which fails on read-only media.

package import Bolt
internal import Glibc
internal import Storage

/// An open file; closed on deinit.
package final class InputFile: BoltSource {
    package let path: String
    /// The path under which the same content can be opened again.
    package let reopeningPath: String
    /// Whether `reopeningPath` is a temporary name that this object must unlink.
    private var ownsName: Bool
    private let descriptor: Int32
    /// The file's length, or the shorter length set by `truncateView`.
    package private(set) var byteCount: UInt64

    package convenience init(_ path: String) throws(CommandError) {
        let opened = open(path, O_RDONLY | O_CLOEXEC)
        guard opened >= 0 else {
            throw .refused("cannot open \(path): \(String(cString: strerror(errno)))")
        }
        try self.init(opened, of: path, reopeningPath: path)
    }

    /// - Parameters:
    ///   - descriptor: owned and closed by this object.
    ///   - path: the name used in messages.
    ///   - reopeningPath: the file's actual path; if it differs from `path`, it is temporary and is unlinked on deinit.
    package init(_ descriptor: Int32, of path: String, reopeningPath: String) throws(CommandError) {
        self.path = path
        self.reopeningPath = reopeningPath
        ownsName = reopeningPath != path
        self.descriptor = descriptor
        byteCount = 0
        var status = stat()
        guard fstat(descriptor, &status) == 0 else {
            throw .refused("cannot stat \(path): \(String(cString: strerror(errno)))")
        }
        guard status.st_mode & S_IFMT == S_IFREG else {
            throw .refused("\(path) is not a file")
        }
        byteCount = UInt64(status.st_size)
    }

    deinit {
        unlinkTemporaryName()
        close(descriptor)
    }

    /// Unlinks the temporary name; call it once the file no longer has to be reopened.
    func unlinkTemporaryName() {
        guard ownsName else { return }
        ownsName = false
        // Errors are ignored, because the file is only a scratch copy.
        _ = unlink(reopeningPath)
    }

    /// Returns up to `bytesMax` bytes from the start of a file.
    package static func contents(of path: String, bytesMax: Int) throws(CommandError) -> [UInt8] {
        let file = try InputFile(path)
        return try file.bytes(at: 0, Int(min(file.byteCount, UInt64(bytesMax))))
    }

    /// Makes a path absolute, so that it is valid in another process.
    package static func absolute(_ path: String) -> String {
        guard !path.hasPrefix("/"), let directory = getcwd(nil, 0) else { return path }
        defer { free(directory) }
        return "\(String(cString: directory))/\(path)"
    }

    package static func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    /// Whether a path names a regular file.
    package static func isFile(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }

    static func exists(_ path: String, _ disk: any Disk) throws(CommandError) -> Bool {
        try refusingOnError { try disk.exists(path) }
    }

    /// Takes a shared lock until the file is closed, which blocks exclusive locks such as etcd's on its database.
    ///
    /// - Returns: false if another process holds an exclusive lock.
    func lockShared() -> Bool {
        // Other errors count as success: on a file system without locks, no process can hold one.
        flock(descriptor, LOCK_SH | LOCK_NB) == 0 || errno != EWOULDBLOCK
    }

    /// F_SETLEASE, which Swift's Glibc module does not expose.
    private static let setLease: Int32 = 1024

    /// Whether any process has the file open for writing; false if the system cannot determine that.
    ///
    /// The test takes a read lease, which the kernel refuses if there is a writer (fcntl(2)). A granted lease is
    /// released at once, so that it blocks no later writer.
    var isOpenForWriting: Bool {
        guard fcntl(descriptor, Self.setLease, Int32(F_RDLCK)) != 0 else {
            _ = fcntl(descriptor, Self.setLease, Int32(F_UNLCK))
            return false
        }
        return errno == EAGAIN
    }

    /// The file's size and modification time, for detecting concurrent writes.
    var changeStamp: [Int] {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return [] }
        return [Int(status.st_size), status.st_mtim.tv_sec, status.st_mtim.tv_nsec]
    }

    /// Limits `byteCount` to `end` without changing the file.
    func truncateView(at end: UInt64) {
        precondition(end <= byteCount, "\(end) is past \(byteCount)")
        byteCount = end
    }

    /// Fills `buffer`; throws if the file ends first.
    package func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(BoltError) {
        var done = 0
        while done < buffer.count {
            let rest = UnsafeMutableRawBufferPointer(rebasing: buffer[done...])
            let count = pread(descriptor, rest.baseAddress, rest.count, off_t(offset) + done)
            if count > 0 {
                done += count
            } else if count == 0 {
                throw .unreadable(reason: "it ends at \(offset + UInt64(done))")
            } else if errno != EINTR {
                throw .unreadable(reason: String(cString: strerror(errno)))
            }
        }
    }

    /// Reads `count` bytes into `buffer`; the result is valid until the buffer is reused.
    func chunk(
        at offset: UInt64, _ count: Int, in buffer: BoltBuffer
    ) throws(CommandError) -> UnsafeRawBufferPointer {
        buffer.reserve(count)
        let chunk = buffer.prefix(count)
        try withFileErrors(path) { () throws(BoltError) in try read(into: chunk, at: offset) }
        return UnsafeRawBufferPointer(chunk)
    }

    package static let ageArmor = Array("-----BEGIN AGE ENCRYPTED FILE-----".utf8)

    /// Whether the file begins like one in the age format.
    package func isEncrypted() throws(CommandError) -> Bool {
        let start = try bytes(at: 0, Int(min(byteCount, UInt64(Self.ageArmor.count))))
        return start.starts(with: "age-encryption.org/".utf8) || start == Self.ageArmor
    }

    package func bytes(at offset: UInt64, _ count: Int) throws(CommandError) -> [UInt8] {
        let buffer = BoltBuffer(byteCount: count)
        defer { withExtendedLifetime(buffer) {} }
        return Array(try chunk(at: offset, count, in: buffer))
    }

    /// Passes all bytes from `start` to `end` to `body`, in order, with the offset of each part.
    package func forEachChunk(
        from start: UInt64 = 0, upTo end: UInt64,
        _ body: (UnsafeRawBufferPointer, UInt64) throws(CommandError) -> Void
    ) throws(CommandError) {
        let buffer = BoltBuffer(byteCount: 1 << 20)
        var offset = start
        while offset < end {
            let chunk = buffer.prefix(Int(min(UInt64(buffer.bytes.count), end - offset)))
            try withFileErrors(path) { () throws(BoltError) in try read(into: chunk, at: offset) }
            try body(UnsafeRawBufferPointer(chunk), offset)
            offset += UInt64(chunk.count)
        }
    }
}
