// ArchiveCatalog.swift: the contents of a backup directory or bucket.
// Belongs here: the listing. Never here: choosing a timeline or a point (the extensions), replay
// (ArchiveRebuild.swift).

internal import Bolt
internal import Etcd
internal import Member
package import Offline
internal import Storage

/// Runs an archive operation and converts its error to a `CommandError`.
package func withArchiveErrors<Result>(
    _ body: () throws(ArchiveError) -> Result
) throws(CommandError) -> Result {
    do throws(ArchiveError) { return try body() } catch { throw .refused("\(error)") }
}

/// A scheduled backup in the same location as an archive, described by its file name.
package struct ScheduledBackup: Equatable {
    package let path: String
    /// 0 for backups from older releases, whose file names lack the timeline.
    package let timeline: UInt64
    package let revision: Int64
    package let second: Int64

    package init(path: String, timeline: UInt64, revision: Int64, second: Int64) {
        self.path = path
        self.timeline = timeline
        self.revision = revision
        self.second = second
    }

    /// The file's name, without its directory or prefix.
    package var name: String { String(path.split(separator: "/").last ?? "") }

    package var isEncrypted: Bool { BackupName(name)?.isEncrypted == true }

    /// The timeline from which the backup's cluster was restored, 0 for none; nil if the file is not locally readable.
    func parent() -> UInt64? {
        guard InputFile.isFile(path) else { return nil }
        do throws(CommandError) {
            let image = try MartletImage(try SnapshotFile(path: path).file)
            return try withFileErrors(path) { () throws(StorageError) in
                try StoreTimeline(storedOn: image.connection)?.parent
            }
        } catch {
            return nil
        }
    }
}

/// The plain or the encrypted backups of a place.
package struct ArchiveCatalog {
    /// Opens a scheduled backup; a download goes beside the given path.
    package typealias Opener = (ScheduledBackup, String) throws(CommandError) -> InputFile

    package let store: any ArchiveStore
    /// The chains that have a base, newest first.
    package internal(set) var chains: [ArchiveChain]
    /// The chains whose first base is missing or incomplete.
    let chainsWithoutBase: [ArchiveChain]
    /// The scheduled backups, oldest first, including those that are not of this catalog's kind.
    package let scheduled: [ScheduledBackup]
    package let recovery: RecoveryFolder
    package let ancestry: Ancestry
    private let open: Opener

    /// - Parameter scheduled: must be listed before this call, so that the archive's listing is at least as recent.
    package init(
        _ store: any ArchiveStore, scheduled: [ScheduledBackup] = [],
        open: @escaping Opener = { (backup, _) throws(CommandError) in try InputFile(backup.path) }
    ) throws(CommandError) {
        self.store = store
        self.scheduled = scheduled.sorted { ($0.second, $0.revision) < ($1.second, $1.revision) }
        self.open = open
        let (all, recovery) = try withArchiveErrors { () throws(ArchiveError) in
            (try ArchiveChain.list(in: store), try RecoveryFolder(store))
        }
        chains = all.filter { !$0.bases.isEmpty }.newestFirst
        chainsWithoutBase = all.filter { $0.bases.isEmpty }
        self.recovery = recovery
        ancestry = try withArchiveErrors { () throws(ArchiveError) in
            try Ancestry(chains: all, folder: recovery)
        }
    }

    /// Lists the archive again, keeping the list of scheduled backups.
    package func refreshed() throws(CommandError) -> ArchiveCatalog {
        try ArchiveCatalog(store, scheduled: scheduled, open: open)
    }

    package var isEncrypted: Bool { store is EncryptedArchive }

    /// The scheduled backups of this catalog's kind, oldest first.
    package var ownBackups: [ScheduledBackup] { scheduled.filter { $0.isEncrypted == isEncrypted } }

    package var isEmpty: Bool { chains.isEmpty && ownBackups.isEmpty }

    /// Fetches and decrypts a scheduled backup, and verifies its checksum; temporary files go beside `sibling`.
    ///
    /// - Parameter asNewest: refuses a backup whose cluster had an archive, because that has later changes.
    package func snapshot(
        of backup: ScheduledBackup, asNewest: Bool = false, beside sibling: String
    )
        throws(CommandError) -> SnapshotFile
    {
        let file = try open(backup, sibling)
        let snapshot =
            if let keys = (store as? EncryptedArchive)?.keys {
                try SnapshotFile(decrypting: file, as: backup.name, with: keys, beside: sibling)
            } else {
                try SnapshotFile(file)
            }
        try snapshot.checkIntegrity(isQuiet: false)
        guard asNewest, try snapshot.hadArchive() else { return snapshot }
        throw .refused(
            "the cluster of \(backup.path) had a continuous backup, and this place has no base of it: use the place "
                + "that has. \(backup.remedy)")
    }

    /// Whether a flag's value names an archive rather than a file.
    package static func isArchive(_ text: String) -> Bool {
        text.contains("://") || InputFile.isDirectory(text)
    }
}

extension SnapshotFile {
    fileprivate func hadArchive() throws(CommandError) -> Bool {
        guard kind == .martlet else {
            let store = try EtcdStore(file)
            return try withFileErrors(path) { () throws(BoltError) in
                try CarriedSettings(store.bolt).hadArchive
            }
        }
        // An image takes a temporary file's name away, so it gets a handle of its own.
        let image = try MartletImage(try SnapshotFile(path: file.reopeningPath).file)
        return try withFileErrors(path) { () throws(StorageError) in
            try ArchiveRecord(storedOn: image.connection).expectsArchive
        }
    }
}

extension ArchiveChain.Window {
    /// The window's first and last revision and time, in human-readable form.
    package var text: String {
        "revision \(base.end.revision) (\(CivilTime.text(base.since))) to revision \(end.revision) "
            + "(\(CivilTime.text(max(end.second, base.since))))"
    }
}
