// PathKind.swift: file types, links, mount points and parent directories.
// Belongs here: system calls that the `Disk` protocol does not need. Never here: names in a data directory.

internal import Glibc
internal import Member
package import Storage

/// The type of file at a path, without following a final symbolic link.
package enum PathKind: Equatable {
    case missing
    case file(byteCount: UInt64)
    case directory
    case link(to: String)

    /// Throws if the type cannot be determined, so that an inaccessible directory is not mistaken for an empty one.
    package init(_ path: String) throws(DiskError) {
        var status = stat()
        guard lstat(path, &status) == 0 else {
            guard errno == ENOENT || errno == ENOTDIR else {
                throw DiskError(errno, path: path, operation: "stat")
            }
            self = .missing
            return
        }
        switch status.st_mode & S_IFMT {
        case S_IFDIR: self = .directory
        case S_IFLNK:
            var bytes = [CChar](repeating: 0, count: Int(PATH_MAX))
            let count = readlink(path, &bytes, bytes.count)
            guard count >= 0 else { throw DiskError(errno, path: path, operation: "readlink") }
            self = .link(
                to: String(decoding: bytes[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self))
        default: self = .file(byteCount: UInt64(status.st_size))
        }
    }

    var isLink: Bool { if case .link = self { true } else { false } }
    var isFile: Bool { if case .file = self { true } else { false } }
}

package enum Paths {
    static func exists(_ path: String) throws(DiskError) -> Bool { try PathKind(path) != .missing }

    static func isLink(_ path: String) -> Bool {
        do { return try PathKind(path).isLink } catch { return false }
    }

    /// The names in a directory; none if the path names no directory.
    static func names(in path: String) throws(DiskError) -> [String] {
        guard try exists(path), InputFile.isDirectory(path) else { return [] }
        return try PosixDisk().list(path)
    }

    /// Resolves symbolic links; nil if the path does not exist.
    package static func resolved(_ path: String) -> String? {
        guard let real = realpath(path, nil) else { return nil }
        defer { free(real) }
        return String(cString: real)
    }

    /// The size and modification time (ns) of a regular file, following links; nil if there is no such file.
    static func status(ofFile path: String) -> (byteCount: UInt64, modified: Int)? {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
        let time = status.st_mtim
        return (UInt64(status.st_size), time.tv_sec &* 1_000_000_000 &+ time.tv_nsec)
    }

    /// The inode at a path, following links; 0 if the path does not exist.
    static func inode(of path: String) -> UInt64 {
        var status = stat()
        return stat(path, &status) == 0 ? UInt64(status.st_ino) : 0
    }

    /// Whether two directories are on different mounts, so that no file can be renamed from one to the other.
    ///
    /// Comparing device numbers would miss a bind mount, so this probes with rename(2). The probe is harmless: Linux
    /// compares the mounts before it checks the last component, and never renames ".".
    static func areOnDifferentMounts(_ one: String, _ other: String) -> Bool {
        rename("\(one)/.", "\(other)/.") != 0 && errno == EXDEV
    }

    /// Creates the missing parent directories of a path, traversable by all users.
    static func createParents(of path: String, on disk: PosixDisk) throws(DiskError) {
        let parent = DataDirectory.parent(of: path)
        guard parent != ".", parent != "/", try !exists(parent) else { return }
        try createParents(of: parent, on: disk)
        try DataDirectory.make(parent, disk)
        guard chmod(parent, 0o755) == 0 else {
            throw DiskError(errno, path: parent, operation: "chmod")
        }
    }

    /// Creates a symbolic link that belongs to the disk's owner.
    static func link(_ path: String, to target: String, on disk: PosixDisk) throws(DiskError) {
        guard symlink(target, path) == 0 else {
            throw DiskError(errno, path: path, operation: "symlink")
        }
        disk.owner?.changeOwner(path)
    }

    static func removeIfEmpty(_ path: String) {
        _ = rmdir(path)
    }
}
