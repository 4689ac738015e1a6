// PathKind.swift: what a path names, links, mount points and parent directories.
// Belongs here: the system calls that the Disk seam has no need of. Never here: names in a data directory.

internal import Glibc
internal import Member
package import Storage

/// What a path names, without following a link at its end.
package enum PathKind: Equatable {
    case missing
    case file(byteCount: UInt64)
    case directory
    case link(to: String)

    /// Throws unless it can be told: a directory that is closed to this user must not pass for an empty one.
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

/// Operations on paths.
enum Paths {
    static func exists(_ path: String) throws(DiskError) -> Bool { try PathKind(path) != .missing }

    static func isLink(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFLNK
    }

    /// The names in a directory; none if the path names no directory.
    static func names(in path: String) throws(DiskError) -> [String] {
        guard try exists(path), InputFile.isDirectory(path) else { return [] }
        return try PosixDisk().list(path)
    }

    /// The path without links; nil if it leads nowhere.
    static func resolved(_ path: String) -> String? {
        guard let real = realpath(path, nil) else { return nil }
        defer { free(real) }
        return String(cString: real)
    }

    /// The size of the file that a path leads to, and when it was written; nil if there is none.
    static func status(ofFile path: String) -> (byteCount: UInt64, modified: Int)? {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
        let time = status.st_mtim
        return (UInt64(status.st_size), time.tv_sec &* 1_000_000_000 &+ time.tv_nsec)
    }

    /// The inode that a path leads to; 0 if there is none.
    static func inode(of path: String) -> UInt64 {
        var status = stat()
        return stat(path, &status) == 0 ? UInt64(status.st_ino) : 0
    }

    /// Whether two directories are on different mounts, so that no file can be renamed from one to the other.
    ///
    /// Device numbers would miss a bind mount. Linux compares the mounts before it looks at the last component, and
    /// never renames ".".
    static func areOnDifferentMounts(_ one: String, _ other: String) -> Bool {
        rename("\(one)/.", "\(other)/.") != 0 && errno == EXDEV
    }

    /// Creates the missing directories above a path, so that any user can pass through them.
    static func createParents(of path: String, on disk: PosixDisk) throws(DiskError) {
        let parent = DataDirectory.parent(of: path)
        guard parent != ".", parent != "/", try !exists(parent) else { return }
        try createParents(of: parent, on: disk)
        try DataDirectory.make(parent, disk)
        guard chmod(parent, 0o755) == 0 else {
            throw DiskError(errno, path: parent, operation: "chmod")
        }
    }

    /// Creates a symbolic link.
    static func link(_ path: String, to target: String, on disk: PosixDisk) throws(DiskError) {
        guard symlink(target, path) == 0 else {
            throw DiskError(errno, path: path, operation: "symlink")
        }
        disk.owner?.changeOwner(path)
    }

    /// Removes a directory if it is empty.
    static func removeIfEmpty(_ path: String) {
        _ = rmdir(path)
    }
}
