// RotatingFile.swift: an append-only log file with rotation.
// Belongs here: opening, rotating by size, reopening after external rotation. Never here: the content of lines.

import Glibc
internal import Machine
internal import Offline
internal import Settings

/// Why a file could not be opened.
struct FileFailure: Error, Equatable, CustomStringConvertible {
    let description: String
}

/// An open log file; not thread-safe, so its owner must serialize access.
final class RotatingFile {
    let path: String
    private let rotation: Rotation
    private var descriptor: Int32
    private var size = 0
    /// The size that triggers the next rotation; exceeds `rotation.bytesMax` after a failed rotation.
    private var nextRotation = 0

    /// Opens the file, or creates it with mode 0600.
    init(_ path: String, rotation: Rotation = .never) throws(FileFailure) {
        self.path = path
        self.rotation = rotation
        (descriptor, size, nextRotation) = try Self.open(path, rotation)
        removeOldFiles()
    }

    deinit {
        close(descriptor)
    }

    /// Returns the descriptor, the file's size, and the size that triggers rotation.
    ///
    /// Only regular files are rotated, because other programs rely on the name of a device, pipe or symbolic link. For
    /// example, root in a container would otherwise rename /dev/stdout.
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

    /// The size of an open file; nil if it is not a regular file.
    private static func regularSize(_ descriptor: Int32) -> Int? {
        var info = stat()
        guard fstat(descriptor, &info) == 0, info.st_mode & S_IFMT == S_IFREG else { return nil }
        return Int(info.st_size)
    }

    /// Appends lines; returns false, with the reason in errno, if the write was incomplete.
    ///
    /// A partial write to a regular file is undone, so that on a full disk the next line does not follow a torn one.
    func write(_ lines: [UInt8]) -> Bool {
        if size > 0, size + lines.count > nextRotation { rotate() }
        let count = Console.writeAll(lines, to: descriptor)
        guard count == lines.count else {
            truncateLast(count)
            return false
        }
        size += count
        return true
    }

    /// Removes the last `count` bytes of a regular file; preserves errno.
    private func truncateLast(_ count: Int) {
        let reason = errno
        if count > 0, let size = Self.regularSize(descriptor) {
            ftruncate(descriptor, size - count)
        }
        errno = reason
    }

    /// Reopens the path after the file was renamed; on failure, the old file stays open.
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
            // Keep writing to the open file, and retry after another `bytesMax` bytes.
            nextRotation = size + bytesMax
        }
    }

    /// Removes rotated files that were last modified more than `rotation.daysMax` days ago.
    private func removeOldFiles() {
        guard let days = rotation.daysMax, rotation.backups > 0 else { return }
        let now = WallTime.now().millisecondsSince1970 / 1000
        for number in 1...rotation.backups {
            let old = "\(path).\(number)"
            var info = stat()
            guard lstat(old, &info) == 0 else { return }
            if now - Int64(info.st_mtim.tv_sec) > Int64(days) * 86_400 { unlink(old) }
        }
    }
}
