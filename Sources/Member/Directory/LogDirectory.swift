// LogDirectory.swift: where the log of a data directory lies, and whether what lies there is its own.
// Belongs here: the file DIR/log, the mark beside a log elsewhere. Never here: the log (Storage), the rest of the
// data directory (DataDirectory.swift).
//
// DIR/log is the directory of the log, or a file that names it (`LogMark`). Then the log has such a file too, `owner`,
// with the same number. Each start renews the number: what was copied before no longer fits.

package import Storage

/// The directory of a member's log, locked if it is not in the data directory.
package struct LogDirectory {
    let path: String
    /// What to know for whoever asked for another place; nil if nobody did.
    package let advice: String?
    private let directory: String
    private let disk: any Disk
    /// On the log itself: a copy of the data directory has a lock of its own.
    private let lock: (any DiskLock)?

    /// The folder that is made in that of `--wal-dir`: etcd's files lie right in it.
    static let folderName = "martlet-log"
    private static let ownerName = "owner"
    /// What may lie beside the log.
    private static let ownNames = ["LOCK", ownerName, "\(ownerName).new"]

    private enum Finding {
        /// The log is in the data directory.
        case inDataDirectory
        /// The log is where this says.
        case separate(LogMark)
        /// A log is to begin here, or was moved here out of the data directory.
        case unmarked(String)
    }

    /// Finds the log of a data directory that the caller has locked, or decides where it begins.
    ///
    /// - Parameters:
    ///   - folder: where `--wal-dir` wants it; nil for wherever it is.
    ///   - hasBegun: whether the directory has anything of a member.
    /// - Throws: `apart` if one of the two is not there, or they are not of one member; nothing is made then.
    init(
        of directory: String, in folder: String?, hasBegun: Bool, disk: any Disk
    ) throws(StorageError) {
        let wanted = folder.map { "\($0)/\(Self.folderName)" }
        self.directory = directory
        self.disk = disk
        switch try Self.find(directory, wanted, hasBegun, disk) {
        case .inDataDirectory:
            let defaultPath = Self.defaultPath(directory)
            try onDisk { () throws(DiskError) in try disk.createDirectory(defaultPath) }
            (path, lock) = (defaultPath, nil)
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
        let known = try LogMark.read(defaultPath, disk)
        let old = known?.location ?? defaultPath
        guard let target = wanted ?? known?.location else { return .inDataDirectory }
        let hasBegun = try hasData ? true : holdsLog(old, disk)
        if hasBegun, let known, known.location == target { return .separate(known) }
        let hasDefaultPath = try onDisk { () throws(DiskError) in try disk.exists(defaultPath) }
        guard try holdsLog(target, disk) else {
            guard hasBegun else { return .unmarked(target) }
            guard hasDefaultPath else { throw LogMismatch.noLog(target, directory).error }
            return known.map { .separate($0) } ?? .inDataDirectory
        }
        let owner = try LogMark.read("\(target)/\(ownerName)", disk)
        // People move logs: with their mark, or out of the data directory, where they have none.
        if let known, let owner, owner.matches(with: known) {
            return .separate(LogMark(marks: known.marks, location: target))
        }
        guard hasBegun else { throw LogMismatch.noData(target, directory).error }
        guard !hasDefaultPath else { throw LogMismatch.twoLogs(old, target, directory).error }
        guard owner == nil else {
            throw LogMismatch.wrongPair(target, directory, used: owner?.location ?? "").error
        }
        return .unmarked(target)
    }

    /// Whether anything but marks lies in a directory.
    private static func holdsLog(_ path: String, _ disk: any Disk) throws(StorageError) -> Bool {
        try onDisk { () throws(DiskError) in
            guard try disk.exists(path) else { return false }
            return try disk.list(path).contains { !ownNames.contains($0) }
        }
    }

    /// Locks a log that has its mark, and compares that.
    private static func lockAndVerify(
        _ mark: LogMark, _ directory: String, _ disk: any Disk
    ) throws(StorageError) -> any DiskLock {
        let ownerPath = "\(mark.location)/\(ownerName)"
        // Looked for first: nothing is made where the disk is not mounted.
        guard try LogMark.read(ownerPath, disk) != nil else {
            throw LogMismatch.noLog(mark.location, directory).error
        }
        let lock = try lock(mark.location, disk)
        // Whoever had the lock until now may have renewed it.
        guard let owner = try LogMark.read(ownerPath, disk), owner.matches(with: mark) else {
            let used = try LogMark.read(ownerPath, disk)?.location ?? ""
            throw LogMismatch.wrongPair(mark.location, directory, used: used).error
        }
        return lock
    }

    private static func lock(_ path: String, _ disk: any Disk) throws(StorageError) -> any DiskLock
    {
        try onDisk { () throws(DiskError) in try disk.lock("\(path)/LOCK") }
    }

    /// Marks both sides; the data directory is the last to know, so that it never names a log without a mark.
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
            // An empty directory; no file can take its place.
            if !isMarked { try disk.remove(defaultPath) }
            try disk.replace(defaultPath, with: LogMark(marks: marks, location: path).text)
        }
        return lock
    }

    private static func newMark() -> UInt64 {
        var generator = SystemRandomNumberGenerator()
        return generator.next()
    }

    /// Gives both sides a new mark, if the log lies apart: a copy of one of them is no longer taken for it.
    ///
    /// For whoever goes on to write. A crash at any moment leaves two that fit.
    package func renew() throws(StorageError) {
        guard lock != nil else { return }
        let ownerPath = "\(path)/\(Self.ownerName)"
        guard let old = try LogMark.read(ownerPath, disk) else { return }
        let defaultPath = Self.defaultPath(directory)
        let new = Self.newMark()
        do throws(DiskError) {
            try disk.replace(defaultPath, with: LogMark(marks: old.marks + [new], location: path).text)
            try disk.replace(ownerPath, with: LogMark(marks: [new], location: directory).text)
            try disk.replace(defaultPath, with: LogMark(marks: [new], location: path).text)
        } catch .full {
            // A member on a full disk has to start, to give space back; the marks fit as they are.
        } catch {
            throw .disk(error)
        }
    }

    /// The other store folder that last used this log and still names it; nil if there is none.
    package func otherUser() throws(StorageError) -> String? {
        guard lock != nil, let owner = try LogMark.read("\(path)/\(Self.ownerName)", disk),
            try LogMark.read(Self.defaultPath(owner.location), disk)?.location == path
        else { return nil }
        return owner.location == directory ? nil : owner.location
    }

    /// Removes the files that the log created, and no others.
    func clear() throws(DiskError) {
        for name in try disk.list(path) where LogStore.creates(name) {
            try disk.remove("\(path)/\(name)")
        }
        try disk.syncDirectory(path)
    }

    /// Whether a data directory has no log, here or elsewhere.
    static func isEmpty(of directory: String, _ disk: any Disk) throws(StorageError) -> Bool {
        let defaultPath = defaultPath(directory)
        if let mark = try LogMark.read(defaultPath, disk) { return try !holdsLog(mark.location, disk) }
        return try onDisk { () throws(DiskError) in
            guard try disk.exists(defaultPath) else { return true }
            // It may have a disk of its own.
            return try disk.list(defaultPath).allSatisfy { $0 == DataDirectory.lostAndFound }
        }
    }

    private static func advice(_ path: String, wanted: String) -> String {
        "--wal-dir: the log stays in \(path), its current location. To move it to the other disk, stop the member, "
            + "run mkdir -p \(DataDirectory.parent(of: wanted).shellWord) && mv \(path.shellWord) \(wanted.shellWord), "
            + "and start it with the same flags"
    }
}

/// Why a data directory and a log are not taken for one member's.
private enum LogMismatch {
    /// There is no log where that of the directory should be.
    case noLog(String, String)
    /// There is a log, and a directory without anything.
    case noData(String, String)
    /// Two logs, and the directory has the first.
    case twoLogs(String, String, String)
    /// The log was used with another directory since, or with another state of this one.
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
        case .wrongPair(let log, let directory, let used):
            "the log in \(log) does not belong to \(directory) in its current state: it was last used with "
                + (used == directory ? "a newer state of it" : used)
                + ". One of them is another member's, or an older copy, and continuing would lose acknowledged "
                + "writes. Start with the two that were last used together; if they are lost, \(Self.rejoin)"
        }
    }
}
