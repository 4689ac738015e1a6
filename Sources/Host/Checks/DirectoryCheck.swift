// DirectoryCheck.swift: whether the next start would find, and could use, the store that this member has open.
// Belongs here: paths, permissions and free space. Never here: the contents of pages and log entries.

package import Diagnostics
internal import Formatting
internal import Glibc
package import Member
internal import Offline
package import Settings
package import Storage

package final class DirectoryCheck: Sendable {
    package let identity: Identity
    private let folder: String
    private let logFolder: String
    package let status: PublishedStatus
    /// Weak, so that a blocked check does not keep the files of a stopped member open.
    private weak let log: LogStore?
    /// The identities of the files that stay open, by name; another file at the same path lacks the later writes.
    private let openFiles: [(name: String, id: FileIdentity?)]

    private static let openNames = ["db", FileName.sideFile, "db.meta"]

    package init(
        _ directory: DataDirectory, of identity: Identity, log: LogStore, status: PublishedStatus
    ) {
        self.status = status
        self.identity = identity
        self.log = log
        folder = directory.path
        logFolder = directory.logPath
        openFiles = Self.openNames.map {
            ($0, FileIdentity(path: "\(directory.path)/\($0)"))
        }
    }

    package func problems(_ next: Configuration) -> [RestartProblem] {
        if let error = Self.accessError(logFolder, R_OK | W_OK | X_OK) {
            return [RestartProblem(.wal, text: error)]
        }
        if let path = log?.displacedSegment {
            return [RestartProblem(.wal, text: Self.lostText(path), isFileLost: true)]
        }
        let folders = [folder, logFolder]
        if let error = Self.permissionError(in: folders) {
            return [RestartProblem(.storage, text: error)]
        }
        if let error = lostFileError {
            return [RestartProblem(.storage, text: error, isFileLost: true)]
        }
        if let error = Self.spaceError(in: folders) {
            return [RestartProblem(.storage, text: error)]
        }
        do throws(CommandError) {
            try checkStart(next)
            return []
        } catch {
            return [RestartProblem(.configuration, text: "\(error)")]
        }
    }

    /// Makes the decision of a start, without its changes.
    private func checkStart(_ next: Configuration) throws(CommandError) {
        let layout = try DataLayout(next.dataDirectory)
        guard FileIdentity(path: layout.folder) == FileIdentity(path: folder) else {
            throw .refused(
                "--data-dir is now \(next.dataDirectory), but this member's data is in \(folder)")
        }
        let wanted = layout.logFolder(for: next)
        // A start creates the parents of --wal-dir even if the log stays where it is.
        if let parent = wanted.map(DataDirectory.parent), FileIdentity(path: parent) == nil,
            let error = Self.creationError(in: parent)
        {
            throw .refused("--wal-dir cannot be created: \(error)")
        }
        let found = try layout.survey(
            etcd: EtcdFiles(layout, walDirectory: next.walDirectory),
            logFolder: wanted,
            isLocked: true)
        let decision = StartDecision(
            StartFacts(store: found.store, etcd: found.etcd, joins: false, source: .flags))
        if case .refuse(let refusal) = decision {
            throw .refused(layout.text(of: refusal, walDirectory: next.walDirectory))
        }
        let (stored, nextLog) = try withStorageErrors(in: folder) { () throws(StorageError) in
            let directory = try DataDirectory(
                path: folder, logFolder: wanted, disk: OverlayDisk(takesLocks: false))
            return (try directory.identity(), directory.logPath)
        }
        guard FileIdentity(path: nextLog) == FileIdentity(path: logFolder) else {
            throw .refused(
                "--wal-dir selects \(nextLog), a copy that lacks the latest writes to \(logFolder)")
        }
        guard decision == .restart, stored?.identity == identity else {
            throw .refused("\(folder)/\(FileName.identity) is not this member's")
        }
    }

    /// Why the folders of a store and of its WAL, or their files, cannot be written.
    static func permissionError(in folders: [String]) -> String? {
        for directory in folders {
            let staging = "\(directory)/incoming"
            if let error = accessError(staging, R_OK | W_OK | X_OK), InputFile.isDirectory(staging)
            {
                return error
            }
            if let error = accessError(directory, R_OK | W_OK | X_OK) { return error }
            guard case .success(let names) = Result(catching: { try PosixDisk().list(directory) })
            else {
                return "\(directory) cannot be listed"
            }
            let known =
                openNames + [
                    FileName.identity, FileName.lock, LogDirectory.ownerName, "log",
                ]
            for name in names where known.contains(name) || LogStore.isSegment(name) {
                if let error = Self.openError("\(directory)/\(name)") { return error }
            }
        }
        return nil
    }

    private var lostFileError: String? {
        var lost = openFiles.filter { FileIdentity(path: "\(folder)/\($0.name)") != $0.id }.map {
            "\(folder)/\($0.name)"
        }
        lost += ["\(folder)/\(FileName.identity)"].filter { FileIdentity(path: $0) == nil }
        return lost.first.map(Self.lostText)
    }

    private static func lostText(_ path: String) -> String {
        "\(path) was deleted or replaced while the member was running"
    }

    /// Unlike access(2), opening also detects an append-only file.
    private static func openError(_ path: String) -> String? {
        let descriptor = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC)
        guard descriptor < 0 else {
            close(descriptor)
            return nil
        }
        // A segment may have been recycled since it was listed, and a shortage of descriptors ends with the process.
        return [ENOENT, EISDIR, EMFILE].contains(errno) ? nil : errorText(path)
    }

    static func spaceError(in folders: [String]) -> String? {
        for directory in folders {
            var space = statvfs()
            guard statvfs(directory, &space) == 0 else { continue }
            // Some file systems report no sizes, or have no fixed number of inodes.
            let free = UInt64(space.f_bavail) * UInt64(space.f_frsize)
            if space.f_blocks > 0, free < DiskSpaceMonitor.reserveBytes {
                return "the disk of \(directory) has only \(Units.size(Int64(free))) free"
            }
            if space.f_files > 0, space.f_favail == 0 {
                return "the disk of \(directory) has no free inodes"
            }
        }
        return nil
    }

    /// Why this process lacks the access `mode` to a path; nil if it has it.
    package static func accessError(_ path: String, _ mode: Int32) -> String? {
        access(path, mode) == 0 ? nil : errorText(path)
    }

    /// Why no file could be created in a folder, which is itself created if necessary; nil if one could.
    static func creationError(in folder: String) -> String? {
        // A dangling link counts as existing, because it cannot be created.
        var entry = stat()
        let existing = sequence(first: folder, next: DataDirectory.parent).first {
            $0 == "/" || $0 == "." || lstat($0, &entry) == 0
        }
        return accessError("\(existing ?? folder)/", W_OK | X_OK)
    }

    private static func errorText(_ path: String) -> String {
        let code = errno
        let absolute = Configuration.absolutePath(path)
        let text = "\(absolute): \(String(cString: strerror(code))), for user \(geteuid())"
        // A folder may be shared, like /var/log, so only files get a command.
        guard code == EACCES, InputFile.isFile(path) else { return text }
        return
            "\(text); unless it is shared, run: chown \(geteuid()) \(absolute.shellWord) && "
            + "chmod u+rw \(absolute.shellWord)"
    }
}
