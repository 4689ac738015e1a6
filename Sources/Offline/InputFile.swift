// InputFile.swift: a file that is read and never written.
// Belongs here: open(2), pread(2). Never here: formats. The disk of Storage opens for writing, which a
// backup on a read-only medium does not allow.

package import Bolt
internal import Glibc
internal import Storage

/// An open file; closed when the last reference goes.
package final class InputFile: BoltSource {
    let path: String
    /// Under which the same bytes can be opened once more.
    let reopeningPath: String
    /// Whether that name is for this alone, and goes with it.
    private var ownsName: Bool
    private let descriptor: Int32
    /// The length in bytes, or where the part that counts ends.
    package private(set) var byteCount: UInt64

    package convenience init(_ path: String) throws(CommandError) {
        let opened = open(path, O_RDONLY | O_CLOEXEC)
        guard opened >= 0 else {
            throw .refused("cannot open \(path): \(String(cString: strerror(errno)))")
        }
        try self.init(opened, of: path, reopeningPath: path)
    }

    /// - Parameters:
    ///   - descriptor: is closed with this.
    ///   - path: what people call the file.
    ///   - reopeningPath: where it lies; if it is another name, that is removed.
    init(_ descriptor: Int32, of path: String, reopeningPath: String) throws(CommandError) {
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

    /// Removes the name that is for this alone: nobody has to open the file once more.
    func unlinkTemporaryName() {
        guard ownsName else { return }
        ownsName = false
        // Nobody is told: it is a copy.
        _ = unlink(reopeningPath)
    }

    /// The start of a file, or all of it.
    package static func contents(of path: String, bytesMax: Int) throws(CommandError) -> [UInt8] {
        let file = try InputFile(path)
        return try file.bytes(at: 0, Int(min(file.byteCount, UInt64(bytesMax))))
    }

    /// A path that another process can use too.
    package static func absolute(_ path: String) -> String {
        guard !path.hasPrefix("/"), let directory = getcwd(nil, 0) else { return path }
        defer { free(directory) }
        return "\(String(cString: directory))/\(path)"
    }

    /// Whether a path names a directory.
    package static func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    /// Whether a path names a file.
    package static func isFile(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }

    /// Whether something of that name exists.
    static func exists(_ path: String, _ disk: any Disk) throws(CommandError) -> Bool {
        do throws(DiskError) {
            return try disk.exists(path)
        } catch {
            throw .refused("\(error)")
        }
    }

    /// Keeps others from locking the file for themselves, as etcd does with its database, as long as it is open.
    ///
    /// - Returns: false if somebody has locked it so already.
    func lockShared() -> Bool {
        // On a file system without locks there is nobody to keep out, either.
        flock(descriptor, LOCK_SH | LOCK_NB) == 0 || errno != EWOULDBLOCK
    }

    /// F_SETLEASE, which the importer can't see.
    private static let setLease: Int32 = 1024

    /// Whether some process has the file open for writing, as far as the system says so.
    ///
    /// A read lease is refused then (fcntl(2)). It is given back at once, so that nobody ever waits for it.
    var isOpenForWriting: Bool {
        guard fcntl(descriptor, Self.setLease, Int32(F_RDLCK)) != 0 else {
            _ = fcntl(descriptor, Self.setLease, Int32(F_UNLCK))
            return false
        }
        return errno == EAGAIN
    }

    /// Numbers of which one is another once the file was written: its present length, and when that was.
    var changeStamp: [Int] {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return [] }
        return [Int(status.st_size), status.st_mtim.tv_sec, status.st_mtim.tv_nsec]
    }

    /// Leaves out what lies behind `end`.
    func truncateView(at end: UInt64) {
        precondition(end <= byteCount, "\(end) is past \(byteCount)")
        byteCount = end
    }

    /// Fills `buffer`; whether all of it lies within the file is checked here too.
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

    /// The bytes at an offset, in `buffer` until that is used again.
    func chunk(
        at offset: UInt64, _ count: Int, in buffer: BoltBuffer
    ) throws(CommandError) -> UnsafeRawBufferPointer {
        buffer.reserve(count)
        let chunk = buffer.prefix(count)
        try withFileErrors(path) { () throws(BoltError) in try read(into: chunk, at: offset) }
        return UnsafeRawBufferPointer(chunk)
    }

    /// A copy of the bytes at an offset.
    func bytes(at offset: UInt64, _ count: Int) throws(CommandError) -> [UInt8] {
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
