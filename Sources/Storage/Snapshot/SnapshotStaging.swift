// SnapshotStaging.swift: the receiver's side of a snapshot: pages gather beside the database until
// all are there.
// Belongs here: order, progress, when it is whole. Never here: connections, installing
// (SnapshotInstallation.swift).
// Source: Docs.docc/Pages.md, "Snapshots between members", with the argument why pages that were
// not sent may be taken from the own file.
//   idle --begin()--> receiving --add()--> receiving --finish()--> idle, complete
//                     receiving --begin(), or anything that throws--> idle, to go on from `baseline`
// Invariant: pages are staged without a gap: after a piece that was not taken, none of its attempt
// is.

/// A snapshot under way on disk, in the folder `incoming` of the data directory; confined to one
/// thread at a time.
///
/// The database is not touched and goes on serving. What was received outlives a broken connection
/// and a restart: `baseline` then says where to go on, with the sender's state of that moment.
public final class SnapshotStaging {
    /// The folder's name within the data directory.
    public static let folderName = "incoming"

    private let disk: any Disk
    private let directory: String
    private let folder: String
    private let pages: StagedPages
    /// What of the own file is relied on; `empty` is nothing.
    private var base: StoreState
    /// The newest state that pages are of; no older ones may come.
    private var newest: StoreState
    /// What was there before the present attempt.
    private var previousBaseline: SnapshotBaseline
    /// The sender's state in the present attempt.
    private var attempt: StoreState?
    /// The last page that came in the present attempt.
    private var lastPage: UInt32 = 0
    /// What the manifest does not tell of.
    private var unsavedBytes = 0
    /// The first failure of the disk other than a full one: what it left behind is unknown.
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

    /// Opens the staging of a data directory, with what an earlier attempt left if that is of use.
    ///
    /// Reads all of that back, so not on a thread that others wait for.
    ///
    /// - Parameters:
    ///   - disk: where the files are.
    ///   - directory: the one with `db`, `db.pages` and `db.meta`.
    ///   - base: `PageStore.checkpointState`; `StoreState.empty` if nothing of the database file
    ///     can be relied on, as when it could not be opened, or `finish` found a contradiction.
    ///   - corrupt: pages of the file that were found bad.
    /// - Throws: `disk`.
    public static func open(
        disk: any Disk, directory: String, base: StoreState, corrupt: [UInt32] = []
    ) throws(StorageError) -> SnapshotStaging {
        let folder = folder(directory)
        try onDisk { () throws(DiskError) in
            try disk.createDirectory(folder)
            try disk.syncDirectory(directory)
        }
        let file = try onDisk { () throws(DiskError) in
            let file = try disk.open("\(folder)/pages", create: true)
            // Before a manifest counts records in it.
            try disk.syncDirectory(folder)
            return file
        }
        if let found = try SnapshotManifest.load(disk, folder), found.isUseful(for: base),
            let baseline = found.baseline.addingWanted(corrupt),
            let pages = try StagedPages.load(
                file, count: found.records, pageCount: found.state.pageCount)
        {
            return SnapshotStaging(
                disk: disk, directory: directory, pages: pages, base: found.base,
                newest: found.state, previousBaseline: baseline)
        }
        try onDisk { () throws(DiskError) in
            try SnapshotManifest.remove(disk, folder)
            try file.truncate(to: 0)
        }
        let local = SnapshotBaseline(base, wanted: corrupt)
        let trustedBase = local == nil ? .empty : base
        return SnapshotStaging(
            disk: disk, directory: directory, pages: StagedPages(file: file), base: trustedBase,
            newest: trustedBase, previousBaseline: local ?? .empty)
    }

    /// Takes away what is staged, as is due when the log has caught up without it.
    ///
    /// No staging of this directory may be open.
    /// - Throws: `disk`.
    public static func discard(disk: any Disk, directory: String) throws(StorageError) {
        let folder = folder(directory)
        try onDisk { () throws(DiskError) in
            guard try disk.exists(folder) else { return }
            try SnapshotManifest.remove(disk, folder)
            try disk.remove("\(folder)/pages")
        }
    }

    /// The same, unless another attempt could go on from there; false then.
    ///
    /// None can if the database file, which stands at `index`, is as new, or if there is no manifest.
    /// - Throws: `disk`.
    public static func discard(
        supersededBy index: UInt64, disk: any Disk, directory: String
    ) throws(StorageError) -> Bool {
        let found = try SnapshotManifest.load(disk, folder(directory))
        if let found, found.state.index > index { return false }
        try discard(disk: disk, directory: directory)
        return true
    }

    /// What to tell a sender, so that it sends the rest.
    public var baseline: SnapshotBaseline {
        var baseline = previousBaseline
        if let attempt, lastPage > 0 {
            baseline.advance(throughPage: lastPage, index: attempt.index)
        }
        baseline.removeWanted { pages.hash(of: $0) != nil }
        return baseline
    }

    /// Begins an attempt: the pieces that follow are of the sender's state, in the order of pages.
    ///
    /// - Throws: `busy` if pages of a newer state are here: another sender has to be asked. `disk`
    ///   after a failure that was final, or if there is no space for the snapshot and for the
    ///   database that it becomes: what is staged is dropped then.
    public func begin(_ state: StoreState) throws(StorageError) {
        endAttempt()
        if let failure { throw failure }
        guard state.index >= newest.index else {
            throw .busy(
                what: "the sender is at \(state.index), "
                    + "pages as of \(newest.index) are here already")
        }
        // At least these come: the own file does not have them at all.
        let incomingPages = Int(state.pageCount) - Int(base.pageCount) - Int(pages.count)
        try checkSpace(
            for: state,
            reserving: UInt64(max(0, incomingPages) * StagedPages.recordBytes + LogLimits.segmentBytes))
        attempt = state
        pages.reserve(pageCount: state.pageCount)
    }

    /// Drops everything if the database could not grow to a state beside so many bytes more.
    private func checkSpace(
        for state: StoreState, reserving bytes: UInt64
    ) throws(StorageError) {
        let files = try onDisk { () throws(DiskError) in
            (
                try disk.open("\(directory)/db", create: true),
                try disk.open("\(directory)/db.pages", create: true),
                try disk.freeBytes(directory)
            )
        }
        let growth = try state.growth(of: files.0, SideFile(file: files.1))
        guard files.2 < growth + bytes else { return }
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
        // Not a mistake of the caller: pieces may be on their way when an attempt ends.
        guard let attempt else { throw .busy(what: "no snapshot is being received") }
        return attempt
    }

    /// Takes a piece; every 16 MiB progress is made durable.
    ///
    /// Whatever it throws ends the attempt; another one goes on from `baseline`.
    /// - Throws: `corrupt` if the piece is not what a sender may send next. `busy` if no attempt is
    ///   under way, or if more was sent again than is allowed: everything is dropped then, and the
    ///   next attempt brings all pages. `disk`, which is final unless it is full.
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
        var records: [UInt8] = []
        var headers: [SnapshotPageHeader] = []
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
            StagedPages.encode(header, bytes, to: &records)
            headers.append(header)
        }
        try checkBound(headers.count, state)
        do throws(DiskError) {
            try pages.append(records, headers)
        } catch {
            throw latch(error)
        }
        newest = state
        lastPage = last
        unsavedBytes += records.count
    }

    /// What came again in later attempts must not fill the disk.
    private func checkBound(_ more: Int, _ state: StoreState) throws(StorageError) {
        let bound =
            PageLimits.stagedRecordsPerPage * max(Int(state.pageCount), PageLimits.chunkPagesMax)
        guard Int(pages.count) + more > bound else { return }
        try startOver()
        throw .busy(what: "a snapshot transfer was interrupted too often and restarts")
    }

    /// Makes what came so far durable, as is due when a connection ends.
    ///
    /// - Throws: `disk`, which is final unless it is full.
    public func save() throws(StorageError) {
        if let failure { throw failure }
        guard unsavedBytes > 0 else { return }
        try save(isComplete: false)
    }

    private func save(isComplete: Bool) throws(StorageError) {
        do throws(DiskError) {
            try pages.sync()
        } catch {
            failure = .disk(error)
            throw .disk(error)
        }
        let manifest = SnapshotManifest(
            isComplete: isComplete, base: base, state: newest, records: pages.count, baseline: baseline)
        do throws(DiskError) {
            try manifest.store(disk, folder)
        } catch {
            // The old manifest is still there, or the new one is.
            throw latch(error)
        }
        unsavedBytes = 0
    }

    private func latch(_ error: DiskError) -> StorageError {
        if case .full = error { return .disk(error) }
        failure = .disk(error)
        return .disk(error)
    }

    /// Ends the attempt, the sender having said that there is no more; the next start of the
    /// process installs it.
    ///
    /// - Returns: the state that it will stand at.
    /// - Throws: `corrupt` if these pages and those of the own file do not make the sender's
    ///   database. All of it is dropped then, the own file is not relied on any more, and the next
    ///   attempt brings everything. `busy` if no attempt is under way, or if the own file has gone
    ///   past the snapshot, which is dropped. `disk`, which is final unless it is full; the snapshot
    ///   is dropped too if the database has no space to become what it is.
    public func finish() throws(StorageError) -> StoreState {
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
        try checkSpace(for: state, reserving: 0)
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

    /// Drops everything, and relies on nothing of the own file from now on.
    private func startOver() throws(StorageError) {
        do throws(DiskError) {
            try SnapshotManifest.remove(disk, folder)
            try pages.clear()
        } catch {
            failure = .disk(error)
            throw .disk(error)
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
    /// Whether to go on from here, for a caller whose database file stands at `local`.
    ///
    /// Not if that file may not be relied on any more, and not if it is as new as what was
    /// received.
    fileprivate func isUseful(for local: StoreState) -> Bool {
        guard base.index <= local.index, base.index < local.index || base == local || base == .empty
        else { return false }
        return local.index < state.index
    }
}

extension SnapshotBaseline {
    /// The same with more pages wanted; nil if they are too many.
    fileprivate func addingWanted(_ more: [UInt32]) -> SnapshotBaseline? {
        var baseline = self
        return baseline.addWanted(more) ? baseline : nil
    }
}
