// ClusterFolder+Files.swift: writes the files of `martlet init` atomically.
// Belongs here: temporary names, modes and owners. Never here: which files exist (ClusterFolder.swift).

internal import Etcd
internal import Glibc
internal import Host
internal import Member
internal import Offline
internal import Storage

extension ClusterFolder {
    /// Creates a folder atomically by renaming a hidden one; an existing empty folder is replaced.
    ///
    /// - Parameter files: file contents by relative path, at most one folder deep.
    func createFolder(_ folder: String, mode: mode_t, _ files: [String: String])
        throws(CommandError)
    {
        let parent = DataDirectory.parent(of: folder)
        let scratch = Self.scratchPath(in: parent)
        guard mkdir(scratch, 0o700) == 0 else {
            throw .refused("cannot create \(folder): \(String(cString: strerror(errno)))")
        }
        if folder != path { Self.inheritOwner(scratch) }
        let folders = Set(files.keys.filter { $0.contains("/") }.map { $0.splitOnce(at: "/").0 })
        do throws(CommandError) {
            for name in folders {
                try refusingOnError { try disk.createDirectory("\(scratch)/\(name)") }
                // Copying a folder may copy its mode to /etc/martlet, which the service must be able to enter.
                if name != Self.caName { chmod("\(scratch)/\(name)", 0o755) }
            }
            for (name, text) in files { try write("\(scratch)/\(name)", text) }
            try refusingOnError { try disk.syncDirectory(scratch) }
            guard chmod(scratch, mode) == 0, rename(scratch, folder) == 0 else {
                let isTaken = [ENOTEMPTY, EEXIST, ENOTDIR, EBUSY, EINVAL].contains(errno)
                throw .refused(
                    isTaken
                        ? "\(folder) exists: nothing was changed. Choose another name"
                        : "cannot create \(folder): \(String(cString: strerror(errno)))")
            }
        } catch {
            for name in Array(files.keys) + folders + [""] {
                remove("\(scratch)/\(name)")
            }
            throw error
        }
        try refusingOnError { try disk.syncDirectory(parent) }
    }

    /// Replaces a file atomically; key files are readable only by their owner.
    func write(_ file: String, _ text: String) throws(CommandError) {
        let parent = DataDirectory.parent(of: file)
        let scratch = Self.scratchPath(in: parent)
        do throws(DiskError) {
            let opened = try disk.open(scratch, create: true)
            try opened.write(Array(text.utf8), at: 0)
            var former = stat()
            Self.inheritOwner(scratch)
            if file.hasSuffix("env"), stat(file, &former) == 0 {
                // Settings may hold secrets, so they keep their permissions. Only root can keep any owner.
                if chown(scratch, geteuid() == 0 ? former.st_uid : geteuid(), former.st_gid) != 0 {
                    Console.warn("martlet: \(file) no longer belongs to group \(former.st_gid)")
                    former.st_mode = former.st_mode & ~0o070 | (former.st_mode & 0o007) << 3
                }
                chmod(scratch, former.st_mode & 0o777)
            } else if !file.hasSuffix(".key"), !file.hasSuffix("/password") {
                chmod(scratch, 0o644)
            }
            try opened.sync()
            try disk.rename(scratch, to: file)
            try disk.syncDirectory(parent)
        } catch {
            unlink(scratch)
            throw .refused("\(error)".replacing(scratch, with: file))
        }
    }

    /// A random temporary name that cannot collide with the operator's files.
    private static func scratchPath(in parent: String) -> String {
        "\(parent)/.martlet-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
    }

    /// When run as root, gives `path` to the owner of its directory, so that a sudo user can still use it.
    private static func inheritOwner(_ path: String) {
        var parent = stat()
        guard geteuid() == 0, stat(DataDirectory.parent(of: path), &parent) == 0 else { return }
        lchown(path, parent.st_uid, parent.st_gid)
    }
}
