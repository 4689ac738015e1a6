// DataDirectory.swift: the layout of a member's data directory, and which member owns it.
// Belongs here: file names, the identity file. Never here: the formats of the log and the database (Storage).

internal import Etcd
package import Storage

/// The locked folder that holds a member's store: DIR below is `member/martlet` inside `--data-dir` (`DataLayout`).
///
///     DIR/LOCK       held while a process uses the directory
///     DIR/identity   member ID, cluster ID and the initial or seed members, as text
///     DIR/db         the SQLite database; db.pages has its checksums, db.meta its checkpoint state
///     DIR/log/       the Raft log, or a file with the log's location (`LogDirectory`)
///     DIR/UNFINISHED exists while a restore or an import builds the directory, which must not be used yet
///     DIR/NEW        exists until the log has its first segment
///     DIR/REFUSED    exists once a peer has reported that this member lost its data; prevents a bootstrap
package struct DataDirectory {
    package let path: String
    /// The directory that `--data-dir` names.
    package var root: String
    package let disk: any Disk
    package let log: LogDirectory
    private let lock: any DiskLock

    /// Creates the directory if needed and locks it, along with the log if that is stored separately.
    ///
    /// - Parameter logFolder: the location for a new log; nil to keep it in this directory.
    /// - Throws: `unfinished` after an incomplete restore; `logDirectoryMismatch` if the log is missing or foreign.
    package init(path given: String, logFolder: String? = nil, disk: any Disk) throws(StorageError)
    {
        let path = Self.trimmed(given)
        self.path = path
        root = path
        self.disk = disk
        let isMarked: Bool
        let hasIdentity: Bool
        let hasData: Bool
        do throws(DiskError) {
            try Self.make(path, disk)
            lock = try disk.lock("\(path)/\(FileName.lock)")
            isMarked = try disk.exists(Self.marker(path))
            hasIdentity = try disk.exists(Self.identity(path))
            hasData = try hasIdentity ? true : disk.exists("\(path)/db")
        } catch {
            throw .disk(error)
        }
        // A restore writes the identity file after all else is durable. If that file exists beside UNFINISHED, the
        // restore is complete and only the marker is left to remove.
        guard hasIdentity || !isMarked else { throw .unfinished(directory: path) }
        log = try LogDirectory(of: path, walDirectory: logFolder, hasData: hasData, disk: disk)
        try onDisk { () throws(DiskError) in try disk.syncDirectory(path) }
        if isMarked { try markFinished() }
    }

    /// Prepares a directory for building a store; it must be absent, empty, or left over from an unfinished attempt.
    ///
    /// - Parameter logFolder: the location for the log; nil to keep it in this directory.
    /// - Throws: `occupied` if the directory holds anything else; `logDirectoryMismatch` if there is a foreign log.
    package init(unfinished given: String, logFolder: String? = nil, disk: any Disk)
        throws(StorageError)
    {
        let path = Self.trimmed(given)
        self.path = path
        root = path
        self.disk = disk
        try onDisk { () throws(DiskError) in try Self.make(path, disk) }
        guard try Self.isFree(path, disk) else { throw .occupied(directory: path) }
        lock = try onDisk { () throws(DiskError) in try disk.lock("\(path)/\(FileName.lock)") }
        log = try LogDirectory(of: path, walDirectory: logFolder, hasData: false, disk: disk)
        do throws(DiskError) {
            let marker = try disk.open(Self.marker(path), create: true)
            try marker.sync()
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
        try removeStore()
    }

    /// Deletes the identity file, the database and the log.
    package func removeStore() throws(StorageError) {
        do throws(DiskError) {
            for name in [FileName.identity, "identity.new", "db", FileName.sideFile, "db.meta"] {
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
    /// The directory at the root of a newly created file system.
    package static let lostAndFound = "lost+found"

    package static func marker(_ path: String) -> String { "\(path)/\(markerName)" }

    /// Whether a directory holds no data that must be preserved.
    package static func isFree(_ path: String, _ disk: any Disk) throws(StorageError) -> Bool {
        let names = try onDisk { () throws(DiskError) in try disk.list(path) }
        // The files of an unfinished attempt may be discarded. But a store with an identity file is complete: it may be
        // an older store that was copied in beside the marker.
        guard !names.contains(markerName) else { return !names.contains(FileName.identity) }
        // A server whose start was refused leaves a lock, an empty log, self-signed certificates and marker files.
        let harmless = [
            FileName.lock, "log", "log.new", "fixtures", newName, refusalName, forcedName,
            lostAndFound, FileName.leaderChanges, FileName.events,
        ]
        guard names.allSatisfy({ harmless.contains($0) }) else { return false }
        return try LogDirectory.isEmpty(of: path, disk)
    }

    /// Creates a directory and any missing parents, as etcd does.
    package static func make(_ path: String, _ disk: any Disk) throws(DiskError) {
        let parent = parent(of: path)
        if parent != ".", parent != "/", try !disk.exists(parent) { try make(parent, disk) }
        try disk.createDirectory(path)
        #if SIMULATION
            if ServerBug.parentNotSynced.isPlanted { return }
        #endif
        do throws(DiskError) {
            // The new directory entry is durable only once the parent is synced.
            try disk.syncDirectory(parent)
        } catch {
            switch error {
            case .denied, .readOnly: break
            default: guard error.isUnsupported else { throw error }
            }
            // The parent is inaccessible, or its file system (such as a container image) cannot sync directories. That
            // is harmless if the directory already existed. A new directory is itself synced before use, and on ext4,
            // XFS and btrfs that also persists its entry in the parent.
        }
    }

    /// Removes trailing slashes, which would break `parent(of:)`.
    package static func trimmed(_ path: String) -> String {
        guard let end = path.lastIndex(where: { $0 != "/" }) else { return path }
        return String(path[...end])
    }

    /// Marks the store as complete, so that its member may use the directory.
    package func markFinished() throws(StorageError) {
        do throws(DiskError) {
            try disk.remove(Self.marker(path))
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
    }

    package static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    package var logPath: String { log.path }

    private static func identity(_ path: String) -> String { "\(path)/\(FileName.identity)" }

    private var identityPath: String { Self.identity(path) }

    /// The identity of the member that owns the directory; nil if it has no owner yet.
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

    /// Whether the directory has a nonempty database, or a log with entries or a term.
    ///
    /// An initial member whose bootstrap was refused leaves files that contain no data.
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

    /// Durably removes the identity file, so that the directory has no owner.
    package func removeIdentity() throws(StorageError) {
        do throws(DiskError) {
            try disk.remove(identityPath)
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
    }

    /// The marker that records why a peer refused this member's bootstrap; removed when a new identity is set.
    package var refusalPath: String { "\(path)/\(Self.refusalName)" }

    /// The marker that `--force-new-cluster` creates; the first start without that flag removes it.
    package var forcedMarkerPath: String { "\(path)/\(Self.forcedName)" }

    /// Whether a peer refused this member's bootstrap at an earlier start.
    package func wasBootstrapRefused() throws(StorageError) -> Bool {
        do throws(DiskError) {
            return try disk.exists(refusalPath)
        } catch {
            throw .disk(error)
        }
    }

    /// Durably records a refused bootstrap and removes the identity.
    ///
    /// - Parameter reason: an explanation for operators; the code checks only that the file exists.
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
            // Sync before removing the identity: with neither file, the next start could bootstrap a cluster.
            try disk.syncDirectory(path)
        } catch {
            throw .disk(error)
        }
        try removeIdentity()
    }

    /// Durably sets one of the marks that keep older releases from starting.
    package func set(_ mark: WritableKeyPath<StoredIdentity, Bool>, to isOn: Bool)
        throws(StorageError)
    {
        guard var identity = try identity(), identity[keyPath: mark] != isOn else { return }
        identity[keyPath: mark] = isOn
        do throws(DiskError) {
            try disk.replace(identityPath, with: identity.text)
        } catch {
            throw .disk(error)
        }
    }

    /// Durably assigns the directory to a member.
    package func setIdentity(_ identity: StoredIdentity) throws(StorageError) {
        do throws(DiskError) {
            try disk.replace(identityPath, with: identity.text)
            // No sync is needed: if a crash brings REFUSED back, it is ignored, because the member has joined.
            try disk.remove(refusalPath)
        } catch {
            throw .disk(error)
        }
        try log.renew()
    }
}
