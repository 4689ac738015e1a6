// SnapshotInstallation.swift: a snapshot that is complete becomes the database, when a process
// starts.
// Belongs here: what is looked at before, the order of writes and syncs. Never here: receiving
// (SnapshotStaging).
// Source: Docs.docc/Pages.md, "Snapshots between members" with its crash cases. Invariants: nothing
// is written before all of it was proved; the manifest goes last, so that any crash before leads
// here again.

/// What became of a snapshot when a process started.
public enum SnapshotInstallation: Equatable, Sendable {
    /// There was none, or not all of it; what there is may be resumed.
    case nothing
    /// Database and log stand at this state now; the log may have entries after it.
    case installed(StoreState)
    /// It was of no use and was dropped; database and log are as they were.
    case discarded(reason: String)
}

extension SnapshotStaging {
    /// Installs a snapshot that `finish` completed; without one it only looks.
    ///
    /// Called at every start, after `LogStore.open` and before anything else is done with the log,
    /// and before `PageStore.open`, which gets `log.contents.checkpointIntent`. After a crash or a
    /// failure it is called again and does the rest.
    /// - Parameters:
    ///   - disk: where the files are.
    ///   - directory: the one with `db`, `db.pages` and `db.meta`; it exists.
    ///   - log: just opened, without a writer yet. It goes on after the snapshot: entries that the
    ///     snapshot contradicts go, term and vote stay.
    /// - Returns: `discarded` also if there is no space for it: the old database is whole then.
    /// - Throws: `disk`; `corrupt` if a committed entry of the log contradicts the snapshot;
    ///   `incompatible` if the database is of another format.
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
        let work = try SnapshotInstall(disk: disk, directory: directory, manifest: manifest)
        if let reason = try work.rejectionReason(log.contents) {
            try discard(disk: disk, directory: directory)
            return .discarded(reason: reason)
        }
        try log.checkAlignment(index: manifest.state.index, term: manifest.state.term)
        // The process that gave the manifest its name may have died before it was durable. Were it lost with the
        // power from here on, the old database would be half written over, and no start would do the rest.
        try onDisk { () throws(DiskError) in try disk.syncDirectory(folder(directory)) }
        let firstNewPage: UInt32
        do throws(StorageError) {
            firstNewPage = try work.growDatabase()
        } catch .disk(.full) where work.hasDatabase {
            // Kept, it would itself fill the disk, and no start would ever come to its end.
            try discard(disk: disk, directory: directory)
            return .discarded(reason: "there is no space for it")
        }
        try work.writeDatabase(before: firstNewPage)
        try log.alignAfterSnapshot(index: manifest.state.index, term: manifest.state.term)
        try discard(disk: disk, directory: directory)
        return .installed(manifest.state)
    }

    /// Whether an incomplete snapshot is of no more use: it has no manifest, or the log has brought
    /// the database past it.
    private static func isLeftover(
        _ manifest: SnapshotManifest?, _ disk: any Disk, _ directory: String
    ) throws(StorageError) -> Bool {
        guard let manifest else {
            return try onDisk { () throws(DiskError) in
                try disk.exists("\(folder(directory))/pages")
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
    /// Whether a snapshot lies ready that the next start installs, and that has all up to `index`.
    ///
    /// It writes over whatever a checkpoint to there has changed: one that is under way may be given
    /// up. False also if that can't be found out.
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

/// The steps of one installation.
private struct SnapshotInstall {
    private let disk: any Disk
    private let directory: String
    private let manifest: SnapshotManifest
    private let database: any DiskFile
    private let side: SideFile
    private let meta: MetaFile
    /// What the database file stands at, or nil if that cannot be known.
    private let found: StoreState?
    private let stagedFile: any DiskFile
    /// Nil if the staged pages are not what was staged.
    private let staged: StagedPages?

    init(disk: any Disk, directory: String, manifest: SnapshotManifest) throws(StorageError) {
        self.disk = disk
        self.directory = directory
        self.manifest = manifest
        let files = try onDisk { () throws(DiskError) in
            (
                try disk.open("\(directory)/db", create: true),
                try disk.open("\(directory)/db.pages", create: true),
                try disk.open("\(directory)/db.meta", create: true),
                try disk.open("\(SnapshotStaging.folder(directory))/pages", create: true)
            )
        }
        database = files.0
        side = SideFile(file: files.1)
        meta = MetaFile(file: files.2)
        stagedFile = files.3
        found = try meta.load()
        try meta.rewriteAndSync()
        staged = try StagedPages.load(
            stagedFile, count: manifest.records, pageCount: manifest.state.pageCount)
    }

    /// Why the snapshot must not be installed, or nil.
    ///
    /// A checkpoint may have moved the database file on since the snapshot began, or be half done.
    /// Up to the snapshot's index that is harmless; beyond, the file has what the snapshot lacks.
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
        guard let staged else { return "staged pages do not match their checksums" }
        let verifier = SnapshotVerifier(
            disk: disk, directory: directory, base: manifest.base, state: target)
        switch try verifier.verify(staged) {
        case .complete: return nil
        case .superseded: return "it is at index \(target.index), the database is at \(local.index)"
        case .inconsistent(let reason): return reason
        }
    }

    /// Whether there is a database to go on with if this one cannot be installed.
    var hasDatabase: Bool { found != nil }

    /// Writes the pages that lie past the end of the old files, and so takes all the space there is need of.
    ///
    /// Until it has returned nothing of the old database is written over. After a crash behind that nothing
    /// has to grow any more.
    /// - Returns: the first page that it wrote.
    func growDatabase() throws(StorageError) -> UInt32 {
        let growth = try manifest.state.growth(of: database, side)
        try onDisk { () throws(DiskError) in
            guard try disk.freeBytes(directory) >= growth else { throw .full(path: directory) }
        }
        if found == nil {
            // Until the end it is an empty store, whatever lies in the files; and no later write of
            // a slot needs space.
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

    /// Brings the rest of the database file and what belongs to it to the snapshot's state.
    func writeDatabase(before firstNewPage: UInt32) throws(StorageError) {
        try writePages(1..<firstNewPage)
        try meta.store(manifest.state)
        try onDisk { () throws(DiskError) in
            try database.truncate(to: UInt64(manifest.state.pageCount) << PageLimits.pageShift)
        }
        try side.truncate(pageCount: manifest.state.pageCount)
    }

    /// Writes the staged ones of some pages in order, neighbours together, with their entries; durably.
    private func writePages(_ pages: Range<UInt32>) throws(StorageError) {
        guard let staged else { preconditionFailure("installing what was not read back") }
        let records = StagedRecords(capacity: 1)
        let run = UnsafeMutableRawPointer.allocate(
            byteCount: PageLimits.runPagesMax * PageLimits.pageBytes, alignment: 64)
        defer { run.deallocate() }
        var page = pages.lowerBound
        while page < pages.upperBound {
            let first = page
            var entries: [(index: UInt64, hash: UInt64)] = []
            while page < pages.upperBound, entries.count < PageLimits.runPagesMax,
                staged.hash(of: page) != nil
            {
                let destination = run + entries.count * PageLimits.pageBytes
                guard let header = try staged.read(page, records, to: destination) else {
                    throw .corrupt(
                        file: stagedFile.path, offset: 0,
                        reason: "page \(page) changed since it was looked at")
                }
                entries.append((header.index, header.hash))
                page += 1
            }
            guard !entries.isEmpty else {
                page += 1
                continue
            }
            let bytes = UnsafeRawBufferPointer(
                start: run, count: entries.count * PageLimits.pageBytes)
            try onDisk { () throws(DiskError) in
                try database.write(bytes, at: UInt64(first - 1) << PageLimits.pageShift)
            }
            try side.write(entries, from: first)
        }
        try onDisk { () throws(DiskError) in try database.sync() }
        try side.sync()
    }
}
