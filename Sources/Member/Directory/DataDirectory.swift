// DataDirectory.swift: what lies where, and which member owns it.
// Belongs here: names, the identity file. Never here: the formats of the log and the database (Storage).

internal import Etcd
package import Storage

/// The folder that holds a member's store, locked for this process: DIR is DATA/member/martlet (`DataLayout`).
///
///     DIR/LOCK       held while a process uses the directory
///     DIR/identity   member id, cluster id and the members at the start, as text
///     DIR/db         the database, an SQLite file; db.pages its checksums, db.meta where it stands
///     DIR/log/       the Raft log, or a file that says where it lies (`LogDirectory`)
///     DIR/UNFINISHED there while a restore or an import makes the directory: nobody may use it
///     DIR/NEW        there until the log has its first segment
///     DIR/REFUSED    there once another member has said that the data is gone: nobody founds a cluster here
package struct DataDirectory {
    package let path: String
    /// The directory that `--data-dir` names.
    package var root: String
    package let disk: any Disk
    package let log: LogDirectory
    private let lock: any DiskLock

    /// Creates the directory if need be and locks it, and the log if that lies elsewhere.
    ///
    /// - Parameter logFolder: where a new log is to lie; nil for the directory itself.
    /// - Throws: `unfinished` if a restore that makes it did not come to its end; `apart` if the log is not there, or
    ///   another's.
    package init(path given: String, logFolder: String? = nil, disk: any Disk) throws(StorageError)
    {
        let path = Self.trimmed(given)
        self.path = path
        root = path
        self.disk = disk
        let isMarked: Bool
        let isOwned: Bool
        let hasBegun: Bool
        do throws(DiskError) {
            try Self.make(path, disk)
            lock = try disk.lock("\(path)/LOCK")
            isMarked = try disk.exists(Self.marker(path))
            isOwned = try disk.exists(Self.identity(path))
            hasBegun = try isOwned ? true : disk.exists("\(path)/db")
        } catch {
            throw .disk(error)
        }
        // Its owner is written down once all else is durable: only the marker was left to be removed.
        guard isOwned || !isMarked else { throw .unfinished(directory: path) }
        log = try LogDirectory(of: path, in: logFolder, hasBegun: hasBegun, disk: disk)
        try onDisk { () throws(DiskError) in try disk.syncDirectory(path) }
        if isMarked { try markFinished() }
    }

    /// Takes a directory for a store that is about to be made: one that is not there, empty, or what an
    /// unfinished attempt left.
    ///
    /// - Parameter logFolder: where its log is to lie; nil for the directory itself.
    /// - Throws: `occupied` if it holds anything else; `apart` if there is a log that is not its own.
    package init(unfinished given: String, logFolder: String? = nil, disk: any Disk)
        throws(StorageError)
    {
        let path = Self.trimmed(given)
        self.path = path
        root = path
        self.disk = disk
        try onDisk { () throws(DiskError) in try Self.make(path, disk) }
        guard try Self.isFree(path, disk) else { throw .occupied(directory: path) }
        lock = try onDisk { () throws(DiskError) in try disk.lock("\(path)/LOCK") }
        log = try LogDirectory(of: path, in: logFolder, hasBegun: false, disk: disk)
        do throws(DiskError) {
            let marker = try disk.open(Self.marker(path), create: true)
            try marker.sync()
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
        try removeStore()
    }

    /// Removes what an attempt to make a store left here, or a store that nobody owns.
    package func removeStore() throws(StorageError) {
        do throws(DiskError) {
            for name in ["identity", "identity.new", "db", "db.pages", "db.meta"] {
                try disk.remove("\(path)/\(name)")
            }
            try log.clear()
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
    }

    private static let markerName = "UNFINISHED"
    static let newName = "NEW"
    private static let refusalName = "REFUSED"
    private static let forcedName = "FORCED"
    /// What every new file system has at its top.
    package static let lostAndFound = "lost+found"

    /// The file that says so.
    package static func marker(_ path: String) -> String { "\(path)/\(markerName)" }

    /// Whether nothing in a directory belongs to anybody.
    package static func isFree(_ path: String, _ disk: any Disk) throws(StorageError) -> Bool {
        let names = try onDisk { () throws(DiskError) in try disk.list(path) }
        // With an owner it is a whole store, perhaps an older one that was put back beside the marker.
        guard !names.contains(markerName) else { return !names.contains("identity") }
        // A server that was refused leaves a lock, an empty log, certificates that it made for itself, and why.
        let harmless = [
            "LOCK", "log", "log.new", "fixtures", newName, refusalName, forcedName, lostAndFound,
        ]
        guard names.allSatisfy({ harmless.contains($0) }) else { return false }
        return try LogDirectory.isEmpty(of: path, disk)
    }

    /// Creates a directory, and those above it that are missing, as etcd does.
    package static func make(_ path: String, _ disk: any Disk) throws(DiskError) {
        let parent = parent(of: path)
        if parent != ".", parent != "/", try !disk.exists(parent) { try make(parent, disk) }
        try disk.createDirectory(path)
        #if SIMULATION
            if ServerBug.parentNotSynced.isPlanted { return }
        #endif
        do throws(DiskError) {
            // The directory's own name lasts only once its parent does.
            try disk.syncDirectory(parent)
        } catch {
            switch error {
            case .denied, .readOnly: break
            default: guard error.isUnsupported else { throw error }
            }
            // The parent is closed to us, or its file system knows no such sync, as that of a container's image. A
            // directory that was there is none the worse. A new one is synced itself before anything relies on it,
            // and the journals of ext4, XFS and btrfs take its name along.
        }
    }

    /// A path without slashes at its end, behind which its parent would not be found.
    package static func trimmed(_ path: String) -> String {
        guard let end = path.lastIndex(where: { $0 != "/" }) else { return path }
        return String(path[...end])
    }

    /// The store in it is whole: from now on the directory is its member's.
    package func markFinished() throws(StorageError) {
        do throws(DiskError) {
            try disk.remove(Self.marker(path))
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
    }

    /// The directory that a name lies in.
    package static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    /// Where the log's segments are.
    package var logPath: String { log.path }

    private static func identity(_ path: String) -> String { "\(path)/identity" }

    private var identityPath: String { Self.identity(path) }

    /// Who owns the directory; nil if nobody does yet.
    package func identity() throws(StorageError) -> StoredIdentity? {
        let text: String
        do throws(DiskError) {
            guard try disk.exists(identityPath) else { return nil }
            text = try disk.text(of: identityPath, bytesMax: StoredIdentity.bytesMax)
        } catch {
            throw .disk(error)
        }
        guard let identity = StoredIdentity(text: text) else {
            throw .corrupt(
                file: identityPath, offset: 0, reason: "it does not name a member and a cluster")
        }
        return identity
    }

    /// Whether a member's data is in it: pages, or a log that took part in something.
    ///
    /// A founder that was refused leaves files without any.
    package func hasData() throws(StorageError) -> Bool {
        do throws(DiskError) {
            let database = "\(path)/db"
            if try disk.exists(database), try disk.open(database, create: false).size() > 0 {
                return true
            }
        } catch {
            throw .disk(error)
        }
        let (_, log) = try LogStore.open(
            disk: disk, directory: logPath, options: LogOptions(salt: 0))
        return log.lastIndex > 0 || log.hardState.term > 0
    }

    /// Makes the directory nobody's again: its member has not begun anything.
    package func removeIdentity() throws(StorageError) {
        do throws(DiskError) {
            try disk.remove(identityPath)
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
    }

    /// What another member said that refused this one as a founder; there until the directory is a member's again.
    package var refusalPath: String { "\(path)/\(Self.refusalName)" }

    /// Says that `--force-new-cluster` was carried out, and given at each start since.
    package var forcedMark: String { "\(path)/\(Self.forcedName)" }

    /// Whether an earlier start ended by such a refusal.
    package func wasRefused() throws(StorageError) -> Bool {
        do throws(DiskError) {
            return try disk.exists(refusalPath)
        } catch {
            throw .disk(error)
        }
    }

    /// Writes a refusal down, and makes the directory nobody's again; both are durable when it returns.
    ///
    /// - Parameter reason: for people who find the file; that it is there is all that counts.
    package func removeIdentity(because reason: String) throws(StorageError) {
        let text = """
            \(reason).

            While this file exists, no cluster is bootstrapped in this directory, even if no other member is running:
            it would be empty, and clients would mistake it for the old cluster. The file is removed when the member
            has rejoined. To bootstrap a new cluster, empty the directory.

            """
        do throws(DiskError) {
            let file = try disk.open(refusalPath, create: true)
            try file.write(Array(text.utf8), at: 0)
            try file.sync()
            // Before the identity goes: with neither of them the next start could found.
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
        try removeIdentity()
    }

    /// Makes the directory this member's; durable when it returns.
    package func setIdentity(_ identity: StoredIdentity) throws(StorageError) {
        do throws(DiskError) {
            try disk.replace(identityPath, with: identity.text)
            // A crash may bring it back; beside the identity of one that joined it means nothing.
            try disk.remove(refusalPath)
        } catch {
            throw .disk(error)
        }
        try log.renew()
    }
}
