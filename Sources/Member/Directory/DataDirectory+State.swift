// DataDirectory+State.swift: classifies a member's files for the decision on how to start.
// Belongs here: the marker NEW, and the classification. Never here: the decision (Start/).
// The marker file NEW exists during the first start, the only time at which a directory may have an identity but no
// log. Without NEW, a missing log counts as lost, even if the database or other files are missing too.

package import Storage

extension DataDirectory {
    private var newMark: String { "\(path)/\(Self.newName)" }

    /// Classifies the files; like a normal start, this may repair the log.
    package func state() throws(StorageError) -> StoreFinding {
        if try hasDiverged() { return .diverged }
        if try has(supersededPath) { return try hasBegunMigration() ? .diverged : .superseded }
        let isNew = try has(newMark)
        if try identity() != nil {
            if try wasRemoved() { return .member }
            return try hasSegment() || isNew ? .member : .logMissing
        }
        // There is no identity. A removed member's data may be discarded. If the marker NEW exists, any data is from an
        // unfinished migration, and may be discarded too.
        if try wasRemoved() { return .none }
        if !isNew, try hasData() { return .identityMissing }
        if try wasBootstrapRefused() { return .refused }
        // The database is empty until the first checkpoint, so db.meta without a log means that data may be lost.
        if !isNew, try has("\(path)/db.meta"), try !hasSegment() { return .identityMissing }
        return try hasBegunMigration() ? .migrating : .none
    }

    package var migrationPath: String { "\(path)/\(FileName.migration)" }

    package func hasBegunMigration() throws(StorageError) -> Bool { try has(migrationPath) }

    /// Creates the marker NEW; call this before the directory gets an identity.
    package func markNew() throws(StorageError) {
        guard try !has(newMark) else { return }
        try onDisk { () throws(DiskError) in
            _ = try disk.open(newMark, create: true)
            try disk.syncDirectory(path)
        }
    }

    /// The free space that a new member needs to accept writes: a log segment, the reserve, and as much again for data.
    package static let firstStartBytes =
        UInt64(Storage.LogLimits.segmentBytes) + 2 * DiskSpaceMonitor.reserveBytes

    /// The free space for a new member's log; nil if the member already has a log or data.
    package func freeBytesForFirstStart() throws(StorageError) -> UInt64? {
        guard try has(newMark), try !hasSegment(), try !hasData() else { return nil }
        return try onDisk { () throws(DiskError) in try disk.freeBytes(logPath) }
    }

    /// Creates the first log segment of a new member; from then on, a missing log prevents startup.
    package func createLog(segmentBytes: Int = Storage.LogLimits.segmentBytes) throws(StorageError)
    {
        guard try has(newMark) else { return }
        if try !hasSegment() {
            let (log, _) = try LogStore.open(
                disk: disk, directory: logPath,
                options: LogOptions(salt: 0, segmentBytes: segmentBytes))
            do throws(StorageError) {
                try log.housekeep()
            } catch .disk(.full) {
                // The member starts and reports the full disk; the next start tries again.
                return
            }
        }
        try onDisk { () throws(DiskError) in
            try disk.remove(newMark)
            try disk.syncDirectory(path)
        }
    }

    private func hasSegment() throws(StorageError) -> Bool {
        try onDisk { () throws(DiskError) in
            guard try disk.exists(logPath) else { return false }
            return try disk.list(logPath).contains(where: LogStore.isSegment)
        }
    }

    private func has(_ file: String) throws(StorageError) -> Bool {
        try onDisk { () throws(DiskError) in try disk.exists(file) }
    }
}
