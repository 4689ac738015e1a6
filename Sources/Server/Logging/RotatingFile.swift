// RotatingFile.swift: a file that lines are appended to, and that makes way for a new one.
// Belongs here: opening, rotating by size, opening anew after somebody else moved it. Never here: what
// a line says. Owner: whoever made it guards it.

import Glibc
internal import Settings

/// Why a file could not be opened.
struct FileFailure: Error, Equatable, CustomStringConvertible {
    let description: String
}

/// An open file; not Sendable.
final class RotatingFile {
    let path: String
    private let rotation: Rotation
    private var descriptor: Int32
    private var size = 0
    /// The size above which the file makes way; greater than in `rotation` after an attempt that failed.
    private var nextRotation = 0

    /// Opens or makes the file, with mode 0600.
    init(_ path: String, rotation: Rotation = .never) throws(FileFailure) {
        self.path = path
        self.rotation = rotation
        (descriptor, size, nextRotation) = try Self.open(path, rotation)
        removeOldFiles()
    }

    deinit {
        close(descriptor)
    }

    /// Returns the descriptor, the size, and the size above which the file makes way.
    ///
    /// Only a regular file under its own name ever does: others find a device, a pipe or a link by its name. Root in a
    /// container would give /dev/stdout another one.
    private static func open(
        _ path: String, _ rotation: Rotation
    ) throws(FileFailure) -> (Int32, Int, Int) {
        let descriptor = Glibc.open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw FileFailure(description: "\(path): \(String(cString: strerror(errno)))")
        }
        var name = stat()
        guard lstat(path, &name) == 0, name.st_mode & S_IFMT == S_IFREG else {
            return (descriptor, 0, .max)
        }
        return (descriptor, regularSize(descriptor) ?? 0, rotation.bytesMax ?? .max)
    }

    /// The size of an open file; nil if that is no regular one.
    private static func regularSize(_ descriptor: Int32) -> Int? {
        var info = stat()
        guard fstat(descriptor, &info) == 0, info.st_mode & S_IFMT == S_IFREG else { return nil }
        return Int(info.st_size)
    }

    /// Appends lines; false, with the reason in errno, if not all of them could be written.
    ///
    /// A file then has none of them: on a full disk the next line would else go on in the midst of a torn one.
    func write(_ lines: [UInt8]) -> Bool {
        if size > 0, size + lines.count > nextRotation { rotate() }
        let count = Self.writeAll(lines, to: descriptor)
        guard count == lines.count else {
            truncateLast(count)
            return false
        }
        size += count
        return true
    }

    /// Cuts the last bytes off a regular file; leaves errno as it is.
    private func truncateLast(_ count: Int) {
        let reason = errno
        if count > 0, let size = Self.regularSize(descriptor) {
            ftruncate(descriptor, size - count)
        }
        errno = reason
    }

    /// Opens the path anew: whoever rotates files has given this one another name.
    ///
    /// If that fails the file stays the one that is open.
    func reopen() throws(FileFailure) {
        let fresh = try Self.open(path, rotation)
        close(descriptor)
        (descriptor, size, nextRotation) = fresh
    }

    private func rotate() {
        guard let bytesMax = rotation.bytesMax else { return }
        var isMoved = true
        if rotation.backups == 0 {
            isMoved = unlink(path) == 0
        } else {
            unlink("\(path).\(rotation.backups)")
            for number in stride(from: rotation.backups - 1, to: 0, by: -1) {
                rename("\(path).\(number)", "\(path).\(number + 1)")
            }
            isMoved = rename(path, "\(path).1") == 0
        }
        removeOldFiles()
        do throws(FileFailure) {
            guard isMoved else { throw FileFailure(description: path) }
            try reopen()
        } catch {
            // Lines go on into the file that is open; another try comes after as many bytes again.
            nextRotation = size + bytesMax
        }
    }

    /// Removes the old files whose last line is older than they may be.
    private func removeOldFiles() {
        guard let days = rotation.daysMax, rotation.backups > 0 else { return }
        let now = LogTimestamp.now().millisecondsSince1970 / 1000
        for number in 1...rotation.backups {
            let old = "\(path).\(number)"
            var info = stat()
            guard lstat(old, &info) == 0 else { return }
            if now - Int64(info.st_mtim.tv_sec) > Int64(days) * 86_400 { unlink(old) }
        }
    }

    /// Writes everything, whatever the number of calls it takes.
    ///
    /// - Returns: how many bytes were written: fewer after an error, which errno tells.
    static func writeAll(_ bytes: [UInt8], to descriptor: Int32) -> Int {
        var done = 0
        while done < bytes.count {
            let count = bytes[done...].withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress, $0.count)
            }
            if count >= 0 {
                done += count
            } else if errno != EINTR {
                break
            }
        }
        return done
    }
}
