// LogDirectory.swift: locates a data directory's log, and verifies that the two belong together.
// Belongs here: the file DIR/log, and the owner file of a separate log. Never here: the log itself (Storage), the rest
// of the data directory (DataDirectory.swift).
//
// DIR/log, in the data directory, is either the log directory or a file that points to a separate one (`LogMark`). The
// pointer file and the file `owner` in the separate log hold the same random number, the mark. Each start renews it, so
// that an older copy of either directory no longer matches the other.

package import Storage

/// The directory of a member's log, locked if it is not in the data directory.
package struct LogDirectory {
    let path: String
    /// A message for the operator if `--wal-dir` differs from the log's actual location; otherwise nil.
    package let advice: String?
    private let directory: String
    private let disk: any Disk
    /// The lock on a separate log, needed because a copy of the data directory would have its own LOCK file.
    private let lock: (any DiskLock)?

    /// The subdirectory of `--wal-dir` that holds the log; it keeps the log separate from etcd's files.
    package static let folderName = "martlet-log"
    package static let ownerName = "owner"
    private static let nonLogFileNames = [FileName.lock, ownerName, "\(ownerName).new"]

    private enum Finding {
        case inDataDirectory
        /// The log is in a separate directory, at the mark's location.
        case separate(LogMark)
        /// A separate directory that needs a new mark: the log is new, or was moved there from the data directory.
        case unmarked(String)
    }

    /// Finds the log of a data directory that the caller has locked, or chooses the location for a new log.
    ///
    /// - Parameters:
    ///   - walDirectory: the value of `--wal-dir`; nil to use the log's current location.
    ///   - hasData: whether the data directory has an identity or a database.
    /// - Throws: `logDirectoryMismatch` if the log or the data is missing, or they do not match; no log is created.
    init(
        of directory: String, walDirectory: String?, hasData: Bool, disk: any Disk
    ) throws(StorageError) {
        let wanted = walDirectory.map { "\($0)/\(Self.folderName)" }
        self.directory = directory
        self.disk = disk
        switch try Self.find(directory, wanted, hasData, disk) {
        case .inDataDirectory:
            let defaultPath = Self.defaultPath(directory)
            try onDisk { () throws(DiskError) in try disk.createDirectory(defaultPath) }
            path = defaultPath
            lock = nil
        case .separate(let mark):
            path = mark.location
            lock = try Self.lockAndVerify(mark, directory, disk)
        case .unmarked(let location):
            path = location
            lock = try Self.begin(location, directory, disk)
        }
        advice = wanted == nil || wanted == path ? nil : Self.advice(path, wanted: wanted ?? "")
    }

    private static func defaultPath(_ directory: String) -> String { "\(directory)/log" }

    private static func find(
        _ directory: String, _ wanted: String?, _ hasData: Bool, _ disk: any Disk
    ) throws(StorageError) -> Finding {
        let defaultPath = defaultPath(directory)
        let pointer = try LogMark.read(defaultPath, disk)
        let current = pointer?.location ?? defaultPath
        guard let target = wanted ?? pointer?.location else { return .inDataDirectory }
        let isInUse = try hasData ? true : holdsLog(current, disk)
        if isInUse, let pointer, pointer.location == target { return .separate(pointer) }
        let hasDefaultPath = try onDisk { () throws(DiskError) in try disk.exists(defaultPath) }
        guard try holdsLog(target, disk) else {
            guard isInUse else { return .unmarked(target) }
            guard hasDefaultPath else { throw LogMismatch.noLog(target, directory).error }
            return pointer.map { .separate($0) } ?? .inDataDirectory
        }
        let owner = try LogMark.read("\(target)/\(ownerName)", disk)
        // An operator may have moved a separate log to `target`; then its mark still matches. A log that was moved out
        // of the data directory has no mark, and is accepted below.
        if let pointer, let owner, owner.matches(with: pointer) {
            // So does the mark of a copy that was made while the member ran.
            if let original = try LogMark.read("\(current)/\(ownerName)", disk),
                original.matches(with: pointer),
                try !isOtherUser(original.location, of: current, than: directory, disk),
                try !hasFiles(of: current, in: target, disk)
            {
                throw LogMismatch.staleCopy(target, of: current).error
            }
            return .separate(LogMark(marks: pointer.marks, location: target))
        }
        guard isInUse else { throw LogMismatch.noData(target, directory).error }
        guard !hasDefaultPath else { throw LogMismatch.twoLogs(current, target, directory).error }
        guard owner == nil else {
            throw LogMismatch.wrongPair(target, directory, used: owner?.location ?? "").error
        }
        return .unmarked(target)
    }

    /// Whether a directory contains anything besides the lock and owner files.
    private static func holdsLog(_ path: String, _ disk: any Disk) throws(StorageError) -> Bool {
        try onDisk { () throws(DiskError) in
            guard try disk.exists(path) else { return false }
            return try disk.list(path).contains { !nonLogFileNames.contains($0) }
        }
    }

    /// Whether `candidate` is another data directory that points to the log in `path`.
    private static func isOtherUser(
        _ candidate: String, of path: String, than directory: String, _ disk: any Disk
    )
        throws(StorageError) -> Bool
    {
        let isAlias =
            FileIdentity(path: candidate).map { $0 == FileIdentity(path: directory) } ?? false
        guard candidate != directory, !isAlias else { return false }
        return try LogMark.read(defaultPath(candidate), disk)?.location == path
    }

    /// Whether `copy` has every file of the log in `original`, with the same content.
    private static func hasFiles(of original: String, in copy: String, _ disk: any Disk)
        throws(StorageError) -> Bool
    {
        try onDisk { () throws(DiskError) in
            for name in try disk.list(original) where LogStore.creates(name) {
                guard try disk.exists("\(copy)/\(name)"),
                    try disk.haveSameContent("\(original)/\(name)", "\(copy)/\(name)")
                else { return false }
            }
            return true
        }
    }

    /// Locks a separate log and verifies that its mark matches the data directory's.
    private static func lockAndVerify(
        _ mark: LogMark, _ directory: String, _ disk: any Disk
    ) throws(StorageError) -> any DiskLock {
        let ownerPath = "\(mark.location)/\(ownerName)"
        // Check before locking, so that no lock file is created if the disk is not mounted.
        guard try LogMark.read(ownerPath, disk) != nil else {
            throw LogMismatch.noLog(mark.location, directory).error
        }
        let lock = try lock(mark.location, disk)
        // Read again: the previous lock holder may have renewed the mark.
        guard let owner = try LogMark.read(ownerPath, disk), owner.matches(with: mark) else {
            let used = try LogMark.read(ownerPath, disk)?.location ?? ""
            throw LogMismatch.wrongPair(mark.location, directory, used: used).error
        }
        return lock
    }

    private static func lock(_ path: String, _ disk: any Disk) throws(StorageError) -> any DiskLock
    {
        try onDisk { () throws(DiskError) in try disk.lock("\(path)/\(FileName.lock)") }
    }

    /// Writes a mark to the log and then to the data directory, so that the latter never points to an unmarked log.
    private static func begin(
        _ path: String, _ directory: String, _ disk: any Disk
    ) throws(StorageError) -> any DiskLock {
        try onDisk { () throws(DiskError) in try DataDirectory.make(path, disk) }
        let lock = try lock(path, disk)
        let marks = [newMark()]
        let defaultPath = defaultPath(directory)
        let isMarked = try LogMark.read(defaultPath, disk) != nil
        try onDisk { () throws(DiskError) in
            let owner = LogMark(marks: marks, location: directory)
            try disk.replace("\(path)/\(ownerName)", with: owner.text)
            // The pointer file is put in place by a rename, which cannot replace the empty log directory.
            if !isMarked { try disk.remove(defaultPath) }
            try disk.replace(defaultPath, with: LogMark(marks: marks, location: path).text)
        }
        return lock
    }

    private static func newMark() -> UInt64 {
        var generator = SystemRandomNumberGenerator()
        return generator.next()
    }

    /// Gives a separate log and its data directory a new mark, so that older copies of either no longer match.
    ///
    /// Call this before writing to the store. A crash at any point leaves matching marks.
    package func renew() throws(StorageError) {
        guard lock != nil else { return }
        let ownerPath = "\(path)/\(Self.ownerName)"
        guard let old = try LogMark.read(ownerPath, disk) else { return }
        let defaultPath = Self.defaultPath(directory)
        let new = Self.newMark()
        do throws(DiskError) {
            try disk.replace(
                defaultPath, with: LogMark(marks: old.marks + [new], location: path).text)
            try disk.replace(ownerPath, with: LogMark(marks: [new], location: directory).text)
            try disk.replace(defaultPath, with: LogMark(marks: [new], location: path).text)
        } catch .full {
            // The marks still match, so go on: a member must be able to start on a full disk to reclaim space.
        } catch {
            throw .disk(error)
        }
    }

    /// Another data directory that last used this log and still points to it; nil if there is none.
    package func otherUser() throws(StorageError) -> String? {
        guard lock != nil, let owner = try LogMark.read("\(path)/\(Self.ownerName)", disk),
            try Self.isOtherUser(owner.location, of: path, than: directory, disk)
        else { return nil }
        return owner.location
    }

    /// Removes the files that the log created, and no others.
    func clear() throws(DiskError) {
        for name in try disk.list(path) where LogStore.creates(name) {
            try disk.remove("\(path)/\(name)")
        }
        try disk.syncDirectory(path)
    }

    /// Whether a data directory has no log, either in DIR/log or in the directory that DIR/log points to.
    static func isEmpty(of directory: String, _ disk: any Disk) throws(StorageError) -> Bool {
        let defaultPath = defaultPath(directory)
        if let mark = try LogMark.read(defaultPath, disk) {
            return try !holdsLog(mark.location, disk)
        }
        return try onDisk { () throws(DiskError) in
            guard try disk.exists(defaultPath) else { return true }
            // The log directory may be a mount point.
            return try disk.list(defaultPath).allSatisfy { $0 == DataDirectory.lostAndFound }
        }
    }

    private static func advice(_ path: String, wanted: String) -> String {
        "--wal-dir: the log stays in \(path), its current location. To move it to the other disk, stop the member, "
            + "run mkdir -p \(DataDirectory.parent(of: wanted).shellWord) && mv \(path.shellWord) \(wanted.shellWord), "
            + "and start it with the same flags"
    }
}

/// The ways in which a data directory and a log can fail to match.
private enum LogMismatch {
    /// The log is missing from its expected location (log path, data directory).
    case noLog(String, String)
    /// The log exists, but the data directory is empty (log path, data directory).
    case noData(String, String)
    /// There are two logs (the data directory's own log, the other log, data directory).
    case twoLogs(String, String, String)
    /// The log is a copy that differs from the one that the member last used.
    case staleCopy(String, of: String)
    /// The log was last used with another data directory, or with another state of this one.
    case wrongPair(String, String, used: String)

    var error: StorageError { .logDirectoryMismatch(reason: text) }

    private static let rejoin =
        "in a multi-member cluster, empty both and start with --initial-cluster-state=existing: the member "
        + "rejoins; in a single-node cluster, restore a backup"

    private var text: String {
        switch self {
        case .noLog(let log, let directory):
            "the log of \(directory) should be in \(log), but is missing: is its disk mounted? No new log was "
                + "created. If the log was moved, set --wal-dir. If it is lost, \(Self.rejoin)"
        case .noData(let log, let directory):
            "\(log) has the log of a member, but \(directory) has no member data: is its disk mounted? Nothing was "
                + "initialized. If that member's data is lost, remove its log too, and let it rejoin, or restore a "
                + "backup. If it is another member, give this one a --wal-dir of its own"
        case .twoLogs(let own, let other, let directory):
            "\(directory) has its log in \(own), but there is one in \(other) too: nothing was changed. Set another "
                + "--wal-dir, or move away the log that is not this member's"
        case .staleCopy(let copy, let original):
            "the log in \(copy) differs from the one in \(original), which this member last used, and may lack "
                + "acknowledged writes. Nothing was changed. Replace it with a new copy while the member is stopped"
        case .wrongPair(let log, let directory, let used):
            "the log in \(log) does not belong to \(directory) in its current state: it was last used with "
                + (used == directory ? "a newer state of it" : used)
                + ". One of them is another member's, or an older copy, and continuing would lose acknowledged "
                + "writes. Start with the two that were last used together; if they are lost, \(Self.rejoin)"
        }
    }
}
