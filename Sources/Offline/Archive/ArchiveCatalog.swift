// ArchiveCatalog.swift: what a backup directory or bucket holds.
// Belongs here: the listing. Never here: choosing a timeline (+Timelines) or a point (+Points), replay
// (ArchiveRebuild.swift).

internal import Etcd
package import Member
internal import Storage

/// Runs a piece of the archive for a command.
package func withArchiveErrors<Result>(
    _ body: () throws(ArchiveError) -> Result
) throws(CommandError) -> Result {
    do throws(ArchiveError) { return try body() } catch { throw .refused("\(error)") }
}

/// A scheduled backup beside an archive, as its name describes it.
package struct ScheduledBackup: Equatable {
    package let path: String
    /// Nil in the names of older releases.
    package let timeline: UInt64?
    package let revision: Int64
    package let second: Int64

    package init(path: String, timeline: UInt64?, revision: Int64, second: Int64) {
        (self.path, self.timeline, self.revision, self.second) = (path, timeline, revision, second)
    }

    /// The timeline that its cluster was restored from, or 0; nil if the file cannot be read here.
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

/// The listing of an archive.
package struct ArchiveCatalog {
    package let store: any ArchiveStore
    /// Those that have a base, newest first.
    package internal(set) var chains: [ArchiveChain]
    /// Those whose first base is missing, or not complete.
    let chainsWithoutBase: [ArchiveChain]
    /// Oldest first.
    package let scheduled: [ScheduledBackup]

    /// - Parameter scheduled: to be listed before the archive, which then is no older.
    package init(_ store: any ArchiveStore, scheduled: [ScheduledBackup] = []) throws(CommandError)
    {
        self.store = store
        self.scheduled = scheduled.sorted { ($0.second, $0.revision) < ($1.second, $1.revision) }
        let all = try withArchiveErrors { () throws(ArchiveError) in try ArchiveChain.list(in: store) }
        chains = all.filter { !$0.bases.isEmpty }.newestFirst
        chainsWithoutBase = all.filter { $0.bases.isEmpty }
    }

    /// Lists the archive again, beside the same scheduled backups.
    package func refreshed() throws(CommandError) -> ArchiveCatalog {
        try ArchiveCatalog(store, scheduled: scheduled)
    }

    /// Whether a flag's value names an archive rather than a file.
    package static func isArchive(_ text: String) -> Bool {
        text.contains("://") || InputFile.isDirectory(text)
    }
}

extension ArchiveChain.Window {
    /// Its first and last point, for people.
    package var text: String {
        "revision \(base.end.revision) (\(CivilTime.text(base.since))) to revision \(end.revision) "
            + "(\(CivilTime.text(max(end.second, base.since))))"
    }
}
