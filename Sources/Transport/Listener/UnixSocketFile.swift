// UnixSocketFile.swift: the file that a Unix socket leaves in the file system.
// Belongs here: removing a stale file after a crash, and preserving permissions. Never here: listening
// (Listener.swift). The file's permissions control who may connect; by default they follow the umask.

import Glibc
import Synchronization

struct UnixSocketFile: Sendable {
    private struct Access {
        let mode: mode_t
        let owner: uid_t
        let group: gid_t
    }

    /// The permissions and owners of the socket files that this process has closed, by path.
    private static let closed = Mutex<[String: Access]>([:])
    /// The longest socket path that the kernel accepts.
    static let pathBytesMax = 107

    let path: String

    /// Checks that a socket can be bound at `path`, and removes a stale socket file there.
    init(_ path: String) throws(TransportError) {
        self.path = path
        guard path.utf8.count <= Self.pathBytesMax else {
            throw .bind(
                address: path,
                reason: "a Unix socket's path has at most \(Self.pathBytesMax) bytes")
        }
        var info = stat()
        guard lstat(path, &info) == 0 else { return }
        guard info.st_mode & S_IFMT == S_IFSOCK else {
            throw .bind(address: path, reason: "there is a file that is not a socket")
        }
        guard !Self.isServed(path) else {
            throw .bind(address: path, reason: "another process listens there")
        }
        unlink(path)
    }

    /// Saves the file's permissions and owners; call this before closing the socket, which removes the file.
    func saveAccess() {
        var info = stat()
        guard lstat(path, &info) == 0, info.st_mode & S_IFMT == S_IFSOCK else { return }
        let access = Access(mode: info.st_mode & 0o777, owner: info.st_uid, group: info.st_gid)
        Self.closed.withLock { $0[path] = access }
    }

    /// Removes the file of a closed socket, if it still exists.
    func remove() {
        unlink(path)
    }

    /// Restores the permissions and owners that `saveAccess` saved for this path, as far as the process is allowed to.
    ///
    /// A script such as systemd's ExecStartPost sets them once per process, but a node can restart within the process.
    /// - Parameter mode: the permissions to set if none were saved; nil leaves them to the umask.
    func restoreAccess(else mode: UInt32? = nil) {
        guard let access = Self.closed.withLock({ $0.removeValue(forKey: path) }) else {
            if let mode { _ = chmod(path, mode) }
            return
        }
        // Separate calls, because a process that may not change the owner may still be allowed to change the group.
        _ = chown(path, .max, access.group)
        _ = chown(path, access.owner, .max)
        _ = chmod(path, access.mode)
    }

    /// Whether a process may be listening at `path`; false only if a connection is refused.
    private static func isServed(_ path: String) -> Bool {
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        guard descriptor >= 0 else { return true }
        defer { close(descriptor) }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let result = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        return result == 0 || errno != ECONNREFUSED
    }
}
