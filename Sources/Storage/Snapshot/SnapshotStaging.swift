// SnapshotStaging.swift: receives a snapshot, staging its pages next to the database until all have arrived.
// Belongs here: ordering, progress, completeness. Never here: connections, installing (SnapshotInstallation.swift).
// Source: Docs.docc/Pages.md, "Snapshots between members", which shows why unsent pages can come from the local file.
//   idle --begin()--> receiving --add()--> receiving --finish()--> idle, complete
//                     receiving --a rejected chunk--> idle; begin(), in either state, resumes from `baseline`
// Invariant: pages are staged without gaps; once a chunk is rejected, so are all later chunks of that attempt.

/// A partly received snapshot in the data directory's `incoming` folder; confined to one thread at a time.
///
/// The database is not modified and keeps serving. Only pages that differ are sent; the others are reused from the
/// local database file. A transfer can take several attempts, because received ("staged") pages survive a broken
/// connection or a restart. Each attempt resumes from `baseline`, with the state that the sender has at that time.
public final class SnapshotStaging {
    /// The folder's name within the data directory.
    public static let folderName = "incoming"

    private let disk: any Disk
    private let directory: String
    private let folder: String
    private let pages: StagedPages
    /// The state of the local database file whose pages are reused; `empty` if none are.
    private var base: StoreState
    /// The newest state that any staged or reused page belongs to; attempts with an older state are refused.
    private var newest: StoreState
    /// The pages that this member had before the current attempt.
    private var previousBaseline: SnapshotBaseline
    /// The sender's state in the current attempt; nil between attempts.
    private var attempt: StoreState?
    /// The last page received in the current attempt.
    private var lastPage: UInt32 = 0
    /// Bytes staged since the manifest was last saved.
    private var unsavedBytes = 0
    /// The first permanent disk error, after which the contents of the staging files are unknown.
    private var failure: StorageError?

    private init(
        disk: any Disk, directory: String, pages: StagedPages, base: StoreState,
        newest: StoreState, previousBaseline: SnapshotBaseline
    ) {
        self.disk = disk
        self.directory = directory
        folder = Self.folder(directory)
        self.pages = pages
        self.base = base
        self.newest = newest
        self.previousBaseline = previousBaseline
    }

    static func folder(_ directory: String) -> String { "\(directory)/\(folderName)" }

    /// Opens the staging area of a data directory, keeping the pages of an earlier attempt if they are still usable.
    ///
    /// This reads and verifies all staged records, so do not call it on a latency-sensitive thread.
    ///
    /// - Parameters:
    ///   - disk: the file system.
    ///   - directory: the directory that holds `db`, `db.pages` and `db.meta`.
    ///   - base: the state of the local database file (`PageStore.checkpointState`). Pass `StoreState.empty` if the
    ///     file cannot be trusted, for example because it could not be opened or `finish` found an inconsistency.
    ///   - corrupt: pages of the database file that were found corrupt.
    /// - Throws: `disk`.
    public static func open(
        disk: any Disk, directory: String, base: StoreState, corrupt: [UInt32] = []
    ) throws(StorageError) -> SnapshotStaging {
        let folder = folder(directory)
        try onDisk { () throws(DiskError) in
            try disk.createDirectory(folder)
            try disk.syncDirectory(directory)
        }
        let pages = try onDisk { () throws(DiskError) in
            let pages = try StagedPages(disk: disk, folder: folder)
            // The files' directory entries must be durable before a manifest refers to their pages.
            try disk.syncDirectory(folder)
            return pages
        }
        if let found = try SnapshotManifest.load(disk, folder), found.isResumable(for: base),
            let baseline = found.baseline.addingWanted(corrupt),
            try pages.load(found.extent, pageCount: found.state.pageCount)
        {
            try pages.trim()
            return SnapshotStaging(
                disk: disk, directory: directory, pages: pages, base: found.base,
                newest: found.state, previousBaseline: baseline)
        }
        try onDisk { () throws(DiskError) in try SnapshotManifest.remove(disk, folder) }
        try pages.clear()
        let local = SnapshotBaseline(base, wanted: corrupt)
        let trustedBase = local == nil ? .empty : base
        return SnapshotStaging(
            disk: disk, directory: directory, pages: pages, base: trustedBase,
            newest: trustedBase, previousBaseline: local ?? .empty)
    }

    /// Deletes the staged snapshot, for example after the member has caught up from the log instead.
    ///
    /// No `SnapshotStaging` may be open on this directory.
    /// - Throws: `disk`.
    public static func discard(disk: any Disk, directory: String) throws(StorageError) {
        let folder = folder(directory)
        try onDisk { () throws(DiskError) in
            guard try disk.exists(folder) else { return }
            try SnapshotManifest.remove(disk, folder)
            for name in StagedPages.names { try disk.remove("\(folder)/\(name)") }
        }
    }

    /// Deletes the staged snapshot unless a later attempt could resume it; returns whether it was deleted.
    ///
    /// A snapshot can be resumed if it has a manifest and is newer than `index`, the index of the database file.
    /// - Throws: `disk`.
    public static func discard(
        supersededBy index: UInt64, disk: any Disk, directory: String
    ) throws(StorageError) -> Bool {
        let found = try SnapshotManifest.load(disk, folder(directory))
        if let found, found.state.index > index { return false }
        try discard(disk: disk, directory: directory)
        return true
    }

    /// Describes the pages that this member already has, so that a sender sends only the missing ones.
    public var baseline: SnapshotBaseline {
        var baseline = previousBaseline
        if let attempt, lastPage > 0 {
            baseline.advance(throughPage: lastPage, index: attempt.index)
        }
        baseline.removeWanted { pages.hash(of: $0) != nil }
        return baseline
    }

    /// How far the current attempt has got through the database, in percent.
    package var percent: Int { Int(lastPage) * 100 / max(1, Int(attempt?.pageCount ?? 0)) }

    /// Begins an attempt; the chunks that follow must hold pages of the sender's `state`, in ascending order.
    ///
    /// - Throws: `busy` if this member already has pages newer than `state`; use another sender then. `disk` after an
    ///   earlier permanent disk error. Also `disk` if there is no space for the snapshot and the database's growth, in
    ///   which case all staged pages are dropped.
    public func begin(_ state: StoreState) throws(StorageError) {
        endAttempt()
        if let failure { throw failure }
        guard state.index >= newest.index else {
            throw .busy(
                what: "the sender is at \(state.index), "
                    + "pages as of \(newest.index) are here already")
        }
        // A lower bound on the pages still to arrive: those past the end of the local file.
        let incomingPages = Int(state.pageCount) - Int(base.pageCount) - pages.extent.total
        try checkSpace(
            for: state, staging: max(0, incomingPages) * StagedPages.recordBytes,
            logging: LogLimits.segmentBytes)
        attempt = state
        pages.reserve(pageCount: state.pageCount)
    }

    /// Checks that there is disk space for the database to grow to `state`, and for more staged and logged bytes.
    ///
    /// If there is not, drops all staged pages and throws.
    private func checkSpace(
        for state: StoreState, staging stagedBytes: Int = 0, logging logBytes: Int = 0
    ) throws(StorageError) {
        let files = try onDisk { () throws(DiskError) in
            (
                try disk.open("\(directory)/db", create: true),
                try disk.open("\(directory)/\(FileName.sideFile)", create: true),
                try disk.freeBytes(directory)
            )
        }
        // A member without a database renames the staged one, and its log is still empty.
        let isNew = try onDisk { () throws(DiskError) in try files.0.size() == 0 }
        let growth =
            isNew
            ? UInt64(state.pageCount) * UInt64(SideFile.entryBytes)
            : try state.growth(of: files.0, SideFile(file: files.1)) + UInt64(logBytes)
        guard files.2 < growth + UInt64(stagedBytes) else { return }
        try startOver()
        throw .disk(.full(path: folder))
    }

    private func endAttempt() {
        previousBaseline = baseline
        attempt = nil
        lastPage = 0
    }

    private func current() throws(StorageError) -> StoreState {
        if let failure { throw failure }
        // This is not a programming error: chunks may still be in flight when an attempt ends.
        guard let attempt else { throw .busy(what: "no snapshot is being received") }
        return attempt
    }

    /// Stages a chunk, and saves progress every 64 MiB.
    ///
    /// A rejected chunk ends the attempt; the next attempt resumes from `baseline`.
    /// - Throws: `corrupt` if the chunk is malformed or out of order. `busy` if no attempt is active. Also `busy` if
    ///   repeated attempts resent too many pages; all staged pages are then dropped and the next attempt is a full
    ///   transfer. `disk`, which is permanent unless a write found the disk full.
    public func add(_ chunk: [UInt8]) throws(StorageError) {
        let state = try current()
        do throws(StorageError) {
            try take(chunk, of: state)
        } catch {
            endAttempt()
            throw error
        }
        if unsavedBytes >= PageLimits.stagingSaveBytes { try save() }
    }

    private func take(_ chunk: [UInt8], of state: StoreState) throws(StorageError) {
        var batch = StagedPages.Batch(isFullTransfer: base == .empty)
        var last = lastPage
        try SnapshotChunk.read(chunk) { (header, bytes) throws(StorageError) in
            guard header.page > last, header.page <= state.pageCount else {
                throw SnapshotChunk.malformed(
                    "page \(header.page) after \(last) of \(state.pageCount)")
            }
            guard header.index > 0, header.index <= state.index else {
                throw SnapshotChunk.malformed(
                    "page \(header.page) as of \(header.index), the state is of \(state.index)")
            }
            last = header.page
            pages.add(header, bytes, to: &batch)
        }
        try checkResendLimit(batch.count, state)
        do throws(StorageError) {
            try pages.append(batch)
        } catch .disk(let error) {
            throw recordIfPermanent(error)
        }
        newest = state
        lastPage = last
        unsavedBytes += batch.count * PageLimits.pageBytes
    }

    /// Restarts the transfer if pages resent by repeated attempts take too much disk space.
    private func checkResendLimit(_ more: Int, _ state: StoreState) throws(StorageError) {
        let bound =
            PageLimits.stagedRecordsPerPage * max(Int(state.pageCount), PageLimits.chunkPagesMax)
        guard pages.extent.total + more > bound else { return }
        try startOver()
        throw .busy(what: "a snapshot transfer was interrupted too often and restarts")
    }

    /// Makes the progress so far durable; call from time to time, and when a connection closes.
    ///
    /// - Throws: `disk`, which is permanent unless writing the manifest found the disk full.
    public func save() throws(StorageError) {
        if let failure { throw failure }
        guard unsavedBytes > 0 else { return }
        try save(isComplete: false)
    }

    private func save(isComplete: Bool) throws(StorageError) {
        do throws(StorageError) {
            try pages.sync()
        } catch {
            failure = error
            throw error
        }
        let manifest = SnapshotManifest(
            isComplete: isComplete, base: base, state: newest, extent: pages.extent,
            baseline: baseline)
        do throws(DiskError) {
            try manifest.store(disk, folder)
        } catch {
            // Unlike in the sync above, a full disk can be retried here: either the old or the new manifest is intact.
            throw recordIfPermanent(error)
        }
        unsavedBytes = 0
    }

    private func recordIfPermanent(_ error: DiskError) -> StorageError {
        if case .full = error { return .disk(error) }
        failure = .disk(error)
        return .disk(error)
    }

    /// Verifies the snapshot after the sender's last chunk, and marks it for installation at the next startup.
    ///
    /// - Parameters:
    ///   - store: a store whose committed entries the snapshot must include; nil to replace any history.
    ///   - contradicts: reads the snapshot, and returns whether its tables contradict those of `store`.
    /// - Returns: the state of the database after installation.
    /// - Throws:
    ///   - `logDivergence` if the snapshot contradicts `store`. The snapshot is dropped.
    ///   - `corrupt` if the staged and local pages do not add up to the sender's database. The snapshot is dropped, and
    ///     the next attempt is a full transfer.
    ///   - `busy` if no attempt is active, or if the local file is now newer than the snapshot, which is then dropped.
    ///   - `disk` as in `save`, or if a file cannot be read. Also `disk` if the database has no space to grow, in which
    ///     case the snapshot is dropped.
    public func finish(
        continuing store: PageStore? = nil,
        contradicts: (Connection) throws(StorageError) -> Bool = { _ in false }
    ) throws(StorageError) -> StoreState {
        let state = try current()
        switch try verify(state) {
        case .complete: break
        case .superseded:
            try startOver()
            throw .busy(what: "the database has gone past the snapshot of \(state.index)")
        case .inconsistent(let reason):
            try startOver()
            throw .corrupt(file: folder, offset: 0, reason: "the snapshot is incomplete: \(reason)")
        }
        if let index = try store?.contradictedIndex(by: state, pages, contradicts) {
            try startOver()
            throw .logDivergence(index: index, member: 0)
        }
        try checkSpace(for: state)
        newest = state
        lastPage = state.pageCount
        endAttempt()
        try save(isComplete: true)
        return state
    }

    private func verify(_ state: StoreState) throws(StorageError) -> SnapshotVerifier.Outcome {
        for page in baseline.wanted where page <= state.pageCount {
            return .inconsistent("page \(page) was requested but not received")
        }
        return try SnapshotVerifier(disk: disk, directory: directory, base: base, state: state)
            .verify(pages)
    }

    /// Drops all staged pages and stops reusing local pages, so that the next attempt is a full transfer.
    private func startOver() throws(StorageError) {
        do throws(StorageError) {
            try onDisk { () throws(DiskError) in try SnapshotManifest.remove(disk, folder) }
            try pages.clear()
        } catch {
            failure = error
            throw error
        }
        base = .empty
        newest = .empty
        previousBaseline = .empty
        attempt = nil
        lastPage = 0
        unsavedBytes = 0
    }
}

extension SnapshotManifest {
    /// Whether the transfer can be resumed when the database file is at state `local`.
    ///
    /// The file must be at or past `base`, because its pages are reused, and must still be older than the snapshot.
    fileprivate func isResumable(for local: StoreState) -> Bool {
        guard base.index <= local.index, base.index < local.index || base == local || base == .empty
        else { return false }
        return local.index < state.index
    }
}

extension SnapshotBaseline {
    fileprivate func addingWanted(_ more: [UInt32]) -> SnapshotBaseline? {
        var baseline = self
        return baseline.addWanted(more) ? baseline : nil
    }
}
