// SnapshotInstallation.swift: installs a fully received snapshot as the database when a member starts.
// Belongs here: the checks, and the order of writes and syncs. Never here: receiving (SnapshotStaging.swift).
// Source: Docs.docc/Pages.md, "Snapshots between members" with its crash cases. Received pages are "staged" in a
// separate folder, whose manifest file says whether all have arrived. Invariants: no page is overwritten before the
// whole snapshot is verified. The manifest is removed last, so that an interrupted installation is repeated.

/// The outcome of trying to install a snapshot at startup.
public enum SnapshotInstallation: Equatable, Sendable {
    /// There was no complete snapshot; a partial transfer may be resumed.
    case nothing
    /// The database is now at this state, and the log continues from it, possibly with later entries.
    case installed(StoreState)
    /// The snapshot was unusable and was deleted; the store's state and the log are unchanged.
    case discarded(reason: String)
}

extension SnapshotStaging {
    /// Installs the snapshot that `finish` completed, if there is one.
    ///
    /// Call at every startup, directly after `LogStore.open` and before passing `log.contents.checkpointIntent` to
    /// `PageStore.open`. After a crash or failure, calling it again completes the installation.
    /// - Parameters:
    ///   - disk: the file system.
    ///   - directory: the existing directory that holds `db`, `db.pages` and `db.meta`.
    ///   - log: a newly opened log without a writer. Entries that conflict with the snapshot are removed; the term and
    ///     vote are kept.
    /// - Returns: the outcome; `discarded` also if an old database exists and has no disk space to grow.
    /// - Throws: `disk`; `corrupt` if a committed log entry conflicts with the snapshot; `incompatible` if the database
    ///   format is unsupported.
    public static func installIfComplete(
        disk: any Disk, directory: String, log: LogStore
    ) throws(StorageError) -> SnapshotInstallation {
        let found = try SnapshotManifest.load(disk, folder(directory))
        guard let manifest = found, manifest.isComplete else {
            if try isLeftover(found, disk, directory) {
                try discard(disk: disk, directory: directory)
            }
            return .nothing
        }
        var work = try SnapshotInstall(disk: disk, directory: directory, manifest: manifest)
        if let reason = try work.rejectionReason(log.contents) {
            try discard(disk: disk, directory: directory)
            return .discarded(reason: reason)
        }
        try log.checkAlignment(index: manifest.state.index, term: manifest.state.term)
        // The previous process may have died before syncing the manifest's rename. If a power failure undid the rename
        // during installation, the database would stay half overwritten, and no later startup would finish the job.
        try onDisk { () throws(DiskError) in try disk.syncDirectory(folder(directory)) }
        guard try work.takeOrVerifyPrefix() else {
            try discard(disk: disk, directory: directory)
            return .discarded(reason: SnapshotInstall.corruptReason)
        }
        let firstNewPage: UInt32
        do throws(StorageError) {
            firstNewPage = try work.growDatabase()
        } catch .disk(.full) where work.hasOldDatabase {
            // Keeping the snapshot would keep the disk full, and every later startup would fail in the same way.
            try discard(disk: disk, directory: directory)
            return .discarded(reason: "there is no space for it")
        }
        try work.writeDatabase(before: firstNewPage)
        try log.alignAfterSnapshot(index: manifest.state.index, term: manifest.state.term)
        try discard(disk: disk, directory: directory)
        return .installed(manifest.state)
    }

    /// Whether the staged pages are obsolete: they have no manifest, or the database has since reached their index.
    private static func isLeftover(
        _ manifest: SnapshotManifest?, _ disk: any Disk, _ directory: String
    ) throws(StorageError) -> Bool {
        guard let manifest else {
            return try onDisk { () throws(DiskError) in
                for name in StagedPages.names where try disk.exists("\(folder(directory))/\(name)")
                {
                    return true
                }
                return false
            }
        }
        let file = try onDisk { () throws(DiskError) in
            try disk.open("\(directory)/db.meta", create: true)
        }
        guard let local = try MetaFile(file: file).load() else { return false }
        return local.index >= manifest.state.index
    }
}

extension PageStore {
    /// Whether a complete snapshot at or after `index` is staged for the next startup; false if unknown.
    ///
    /// A checkpoint up to `index` can then be abandoned, because the snapshot overwrites every page that it writes.
    public func hasSnapshotReady(through index: UInt64) -> Bool {
        do throws(StorageError) {
            let found = try SnapshotManifest.load(
                files.disk, SnapshotStaging.folder(files.directory))
            return found.map { $0.isComplete && $0.state.index >= index } ?? false
        } catch {
            return false
        }
    }
}

private struct SnapshotInstall {
    private let disk: any Disk
    private let directory: String
    private let manifest: SnapshotManifest
    private var database: any DiskFile
    private let side: SideFile
    private let meta: MetaFile
    /// The state of the existing database file, or nil if `db.meta`, which records it, holds no valid state.
    private let found: StoreState?
    /// Whether the staged prefix has been renamed to `db`, in this attempt or an earlier one.
    private var hasTakenPrefix: Bool
    /// Nil if the staged pages fail verification.
    private let staged: StagedPages?

    static let corruptReason = "staged pages do not match their checksums"

    init(disk: any Disk, directory: String, manifest: SnapshotManifest) throws(StorageError) {
        self.disk = disk
        self.directory = directory
        self.manifest = manifest
        let folder = SnapshotStaging.folder(directory)
        let files = try onDisk { () throws(DiskError) in
            (
                try disk.open("\(directory)/db", create: true),
                try disk.open("\(directory)/\(FileName.sideFile)", create: true),
                try disk.open("\(directory)/db.meta", create: true),
                try !disk.exists(StagedPrefix.path(in: folder)) && manifest.extent.prefixPages > 0
            )
        }
        database = files.0
        side = SideFile(file: files.1)
        meta = MetaFile(file: files.2)
        hasTakenPrefix = files.3
        found = try meta.load()
        try meta.rewriteAndSync()
        let pages = try onDisk { () throws(DiskError) in
            try StagedPages(disk: disk, folder: folder, database: files.3 ? files.0 : nil)
        }
        staged = try pages.load(manifest.extent, pageCount: manifest.state.pageCount) ? pages : nil
    }

    /// The reason why the snapshot must not be installed, or nil if it can be.
    ///
    /// A checkpoint may have written to the database file since the transfer began. If the checkpoint's index is at
    /// most the snapshot's, the snapshot overwrites all of those writes. Otherwise some of them would remain in the
    /// installed database, so the snapshot is rejected, even if the checkpoint never finished.
    func rejectionReason(_ log: RecoveredLog) throws(StorageError) -> String? {
        #if SIMULATION
            if StorageBug.snapshotNotProved.isPlanted { return nil }
        #endif
        let local = found ?? .empty
        let target = manifest.state
        let intent = log.checkpointIntent.flatMap { CheckpointIntent($0) }
        if let intent, intent.state.index > max(local.index, target.index) {
            return "it is at index \(target.index), a checkpoint of \(intent.state.index) was begun"
        }
        guard log.firstIndex <= target.index + 1 else {
            return "it is at index \(target.index), the log begins at \(log.firstIndex)"
        }
        if manifest.base != .empty {
            guard local.index >= manifest.base.index,
                local.index > manifest.base.index || local == manifest.base
            else {
                return "it builds on a database of \(manifest.base.index), "
                    + "which is not the one here, of \(local.index)"
            }
        }
        guard let staged else { return Self.corruptReason }
        let verifier = SnapshotVerifier(
            disk: disk, directory: directory, base: manifest.base, state: target)
        switch try verifier.verify(staged) {
        case .complete: return nil
        case .superseded: return "it is at index \(target.index), the database is at \(local.index)"
        case .inconsistent(let reason): return reason
        }
    }

    /// Whether an old database exists to fall back on if the snapshot cannot be installed.
    var hasOldDatabase: Bool { found != nil }

    /// Makes the staged prefix the database if that file is empty, and otherwise verifies it; false if it is corrupt.
    ///
    /// A renamed prefix is not read, because it replaces nothing. Its pages are verified on first use, like any others.
    mutating func takeOrVerifyPrefix() throws(StorageError) -> Bool {
        let folder = SnapshotStaging.folder(directory)
        let disk = disk
        let path = "\(directory)/db"
        let old = database
        let mayRename = !hasTakenPrefix && manifest.extent.prefixPages > 0 && found == .empty
        let renamed = try onDisk { () throws(DiskError) -> (any DiskFile)? in
            guard mayRename, try old.size() == 0,
                try disk.renameIfLocal(StagedPrefix.path(in: folder), to: path)
            else { return nil }
            try disk.syncDirectory(folder)
            return try disk.open(path, create: false)
        }
        guard let renamed else {
            return try staged?.verifyPrefix(pageCount: manifest.state.pageCount) ?? false
        }
        database = renamed
        hasTakenPrefix = true
        return true
    }

    /// Writes the pages past the end of the old files, which allocates the disk space that the new database needs.
    ///
    /// Nothing in the old database is overwritten until this returns, so running out of space leaves it intact.
    /// - Returns: the number of the first page past the old end.
    func growDatabase() throws(StorageError) -> UInt32 {
        let growth = try manifest.state.growth(of: database, side)
        try onDisk { () throws(DiskError) in
            guard try disk.freeBytes(directory) >= growth else { throw .full(path: directory) }
        }
        if found == nil {
            // Mark the store as empty until installation completes. Writing twice allocates both slots of `db.meta`.
            try meta.store(.empty)
            try meta.store(.empty)
        }
        try onDisk { () throws(DiskError) in try disk.syncDirectory(directory) }
        let end = manifest.state.pageCount + 1
        let databaseBytes = try onDisk { () throws(DiskError) in try database.size() }
        let held = min(
            databaseBytes >> PageLimits.pageShift,
            try side.size() / UInt64(SideFile.entryBytes))
        let first = UInt32(min(held + 1, UInt64(end)))
        if first < end { try writePages(first..<end) }
        return first
    }

    /// Writes the remaining pages, records the snapshot's state in `db.meta`, and truncates the files.
    func writeDatabase(before firstNewPage: UInt32) throws(StorageError) {
        try writePages(1..<firstNewPage)
        try meta.store(manifest.state)
        try onDisk { () throws(DiskError) in
            try database.truncate(to: UInt64(manifest.state.pageCount) << PageLimits.pageShift)
        }
        try side.truncate(pageCount: manifest.state.pageCount)
    }

    /// Durably writes the staged pages in a range to `db`, and their checksums to `db.pages`, in contiguous runs.
    private func writePages(_ pages: Range<UInt32>) throws(StorageError) {
        guard let staged else { preconditionFailure("installing what was not read back") }
        let records = StagedRecords(capacity: 1)
        let run = UnsafeMutableRawPointer.allocate(
            byteCount: PageLimits.runPagesMax * PageLimits.pageBytes, alignment: 64)
        defer { run.deallocate() }
        let isMissing = { (page: UInt32) in
            staged.hash(of: page) != nil && !(hasTakenPrefix && staged.isInPrefix(page))
        }
        for part in Self.runs(in: pages, countMax: PageLimits.runPagesMax, where: isMissing) {
            for (position, page) in part.enumerated() {
                guard try staged.read(page, records, to: run + position * PageLimits.pageBytes)
                else {
                    throw .corrupt(
                        file: SnapshotStaging.folder(directory), offset: 0,
                        reason: "page \(page) changed after it was verified")
                }
            }
            let bytes = UnsafeRawBufferPointer(start: run, count: part.count * PageLimits.pageBytes)
            try onDisk { () throws(DiskError) in
                try database.write(bytes, at: UInt64(part.lowerBound - 1) << PageLimits.pageShift)
            }
        }
        for part in Self.runs(in: pages, countMax: 1 << 14, where: { staged.hash(of: $0) != nil }) {
            let entries = part.compactMap(staged.header).map { ($0.index, $0.hash) }
            try side.write(entries, from: part.lowerBound)
        }
        try onDisk { () throws(DiskError) in try database.sync() }
        try side.sync()
    }

    /// The ranges of at most `countMax` consecutive pages that satisfy `isIncluded`.
    private static func runs(
        in pages: Range<UInt32>, countMax: Int, where isIncluded: (UInt32) -> Bool
    ) -> [Range<UInt32>] {
        var runs: [Range<UInt32>] = []
        for page in pages where isIncluded(page) {
            if let last = runs.last, last.upperBound == page, last.count < countMax {
                runs[runs.count - 1] = last.lowerBound..<page + 1
            } else {
                runs.append(page..<page + 1)
            }
        }
        return runs
    }
}
