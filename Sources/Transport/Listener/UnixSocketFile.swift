// UnixSocketFile.swift: the file that a Unix socket leaves in the file system.
// Belongs here: one left behind by a crash makes room, one in use does not. Never here: listening
// (Listener.swift). Who may connect is a matter of the file's permissions: the umask's, until somebody changes them.

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif
import Synchronization

struct UnixSocketFile: Sendable {
    /// Who may connect.
    private struct Access {
        let mode: mode_t
        let owner: uid_t
        let group: gid_t
    }

    /// What the files of sockets that this process has closed had, by path.
    private static let closed = Mutex<[String: Access]>([:])
    /// The longest path the kernel takes.
    static let pathBytesMax = 107

    let path: String

    /// Makes sure that a socket can be bound at `path`.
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

    /// Notes who may connect; to be called before the socket is closed, for its file goes then.
    func saveAccess() {
        var info = stat()
        guard lstat(path, &info) == 0, info.st_mode & S_IFMT == S_IFSOCK else { return }
        let access = Access(mode: info.st_mode & 0o777, owner: info.st_uid, group: info.st_gid)
        Self.closed.withLock { $0[path] = access }
    }

    /// Removes the file of a socket that was closed; one that is gone already is no error.
    func remove() {
        unlink(path)
    }

    /// Gives the file the permissions and owners of the last one here, if this process closed that, as far as it may.
    ///
    /// Whoever sets them, as a unit's ExecStartPost, does so once for a process, in which a node may start anew.
    /// - Parameter mode: of the first file; nil leaves it to the umask.
    func restoreAccess(else mode: UInt32? = nil) {
        guard let access = Self.closed.withLock({ $0.removeValue(forKey: path) }) else {
            if let mode { _ = chmod(path, mode) }
            return
        }
        // One by one: a process that may not give the file away may still choose among its own groups.
        _ = chown(path, .max, access.group)
        _ = chown(path, access.owner, .max)
        _ = chmod(path, access.mode)
    }

    /// Whether somebody accepts connections there.
    private static func isServed(_ path: String) -> Bool {
        #if canImport(Glibc)
            let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        #else
            let descriptor = socket(AF_UNIX, SOCK_STREAM, 0)
        #endif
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
