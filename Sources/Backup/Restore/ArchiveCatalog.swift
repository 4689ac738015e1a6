// ArchiveCatalog.swift: the contents of a backup directory or bucket.
// Belongs here: the listing. Never here: choosing a timeline or a point (the extensions), replay
// (ArchiveRebuild.swift).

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
    /// Nil for backups from older releases, whose file names lack the timeline.
    package let timeline: UInt64?
    package let revision: Int64
    package let second: Int64

    package init(path: String, timeline: UInt64?, revision: Int64, second: Int64) {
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

package struct ArchiveCatalog {
    package let store: any ArchiveStore
    /// The chains that have a base, newest first.
    package internal(set) var chains: [ArchiveChain]
    /// The chains whose first base is missing or incomplete.
    let chainsWithoutBase: [ArchiveChain]
    /// The scheduled backups, oldest first.
    package let scheduled: [ScheduledBackup]

    /// - Parameter scheduled: must be listed before this call, so that the archive's listing is at least as recent.
    package init(_ store: any ArchiveStore, scheduled: [ScheduledBackup] = []) throws(CommandError)
    {
        self.store = store
        self.scheduled = scheduled.sorted { ($0.second, $0.revision) < ($1.second, $1.revision) }
        let all = try withArchiveErrors { () throws(ArchiveError) in
            try ArchiveChain.list(in: store)
        }
        chains = all.filter { !$0.bases.isEmpty }.newestFirst
        chainsWithoutBase = all.filter { $0.bases.isEmpty }
    }

    /// Lists the archive again, keeping the list of scheduled backups.
    package func refreshed() throws(CommandError) -> ArchiveCatalog {
        try ArchiveCatalog(store, scheduled: scheduled)
    }

    /// Whether a flag's value names an archive rather than a file.
    package static func isArchive(_ text: String) -> Bool {
        text.contains("://") || InputFile.isDirectory(text)
    }
}

extension ArchiveChain.Window {
    /// The window's first and last revision and time, in human-readable form.
    package var text: String {
        "revision \(base.end.revision) (\(CivilTime.text(base.since))) to revision \(end.revision) "
            + "(\(CivilTime.text(max(end.second, base.since))))"
    }
}
