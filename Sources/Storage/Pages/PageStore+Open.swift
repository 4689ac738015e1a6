// PageStore+Open.swift: finding out what a directory holds, and making an empty store where there
// is none.
// Belongs here: the order of checks at the start. Never here: redo itself (+Apply), reading the log
// (WAL/).
// Decision: an interrupted checkpoint is known by its intent, which the caller takes from the log.

internal import Synchronization

extension PageStore {
    /// Opens the store in a directory that exists, or creates an empty one there.
    ///
    /// Afterwards the store stands at `checkpointState`: the caller applies and publishes the
    /// entries of the log after it, then calls `finishRecovery`. If a checkpoint was interrupted
    /// nothing is served before (`isRecovering`).
    /// - Parameters: - disk: where the files are. - directory: holds `db`, `db.pages` and
    ///   `db.meta`. - options: what the operator set. - intent: the newest checkpoint intent in the
    ///   log, if there is one.
    /// - Throws: `corrupt` if the files contradict each other, `incompatible` if they are of
    ///   another format.
    public static func open(
        disk: any Disk, directory: String, options: PageStoreOptions = PageStoreOptions(),
        intent: [UInt8]? = nil
    ) throws(StorageError) -> PageStore {
        let files = try onDisk { () throws(DiskError) in
            try PageFiles(disk: disk, directory: directory)
        }
        let databaseBytes = try onDisk { () throws(DiskError) in try files.size() }
        let state = try loadState(files, databaseBytes: databaseBytes)
        // Also for files that were there: who made them may not have come this far.
        try onDisk { () throws(DiskError) in try files.syncDirectory() }
        do throws(StorageError) {
            let store = PageStore(
                files: files, options: options, state: state,
                recovery: try interruptedCheckpoint(intent, at: state, files))
            try store.prepare(databaseBytes: databaseBytes)
            try store.register()
            return store
        } catch {
            guard case .corrupt = error, let failure = files.meta.failure else { throw error }
            throw .disk(failure)
        }
    }

    /// The state that the files stand at; those of an empty store are made if there are none.
    private static func loadState(
        _ files: PageFiles, databaseBytes: UInt64
    ) throws(StorageError) -> StoreState {
        let state = try files.meta.load()
        try files.meta.rewriteAndSync()
        if let state { return state }
        let sideBytes = try files.side.size()
        guard databaseBytes == 0 && sideBytes == 0 else {
            throw .corrupt(file: files.meta.path, offset: 0, reason: "neither slot is valid")
        }
        // Both slots, so that no later one needs space on a disk that may be full.
        try files.meta.store(.empty)
        try files.meta.store(.empty)
        return .empty
    }

    /// The index that the database file of a directory stands at, found without opening the store; 0 if there is
    /// none.
    public static func storedIndex(
        disk: any Disk, directory: String
    ) throws(StorageError) -> UInt64 {
        try storedState(disk: disk, directory: directory)?.index ?? 0
    }

    /// The state of the last checkpoint in a directory, without opening the store; nil if there is none.
    public static func storedState(
        disk: any Disk, directory: String
    ) throws(StorageError) -> StoreState? {
        let path = "\(directory)/db.meta"
        let file = try onDisk { () throws(DiskError) in
            try disk.exists(path) ? disk.open(path, create: false) : nil
        }
        guard let file else { return nil }
        return try MetaFile(file: file).load()
    }

    /// Why a slot of `db.meta` can't be read, if the store was opened by the other one; nil once it is written anew.
    ///
    /// It may have been the newer one. So if the log does not lead on from `checkpointState`, this is the reason.
    public var unreadableSlot: StorageError? {
        guard let failure = files.meta.failure else { return nil }
        return .disk(failure)
    }

    /// Writes anew a slot of `db.meta` that could not be read; to be called after recovery and before a checkpoint.
    ///
    /// Not a part of opening: whoever only reads may still get everything off a disk that takes no more.
    /// - Throws: `disk` if the slot can't be written either.
    public func rewriteUnreadableSlot() throws(StorageError) {
        try files.meta.rewriteUnreadableSlot(checkpointState)
    }

    private func prepare(databaseBytes: UInt64) throws(StorageError) {
        let base = batches.committed
        let pageCount = base.pageCount
        let size = UInt64(pageCount) << PageLimits.pageShift
        guard databaseBytes > 0 || size == 0 else {
            throw .corrupt(
                file: files.path, offset: 0,
                reason: "it is empty, but should have \(size) bytes as of index \(base.index)")
        }
        if let failure = files.meta.failure, recovery == nil, size == 0, databaseBytes > 0 {
            // That slot may have been the newer one: no checksums tell whether the file is that of the empty store.
            throw .disk(failure)
        }
        table.reserve(through: max(pageCount, 1))
        var sum: UInt64 = 0
        try files.side.load(pageCount: pageCount) { page, index, hash in
            sum ^= hash
            table[page].pointee.baseIndex.store(index, ordering: .relaxed)
            table[page].pointee.baseHash.store(hash, ordering: .relaxed)
        }
        guard let recovery else {
            guard sum == base.databaseHash else {
                throw .corrupt(
                    file: "\(files.directory)/db.pages", offset: 0,
                    reason: "checksums do not add up to that of index \(base.index)")
            }
            try truncateExcess(databaseBytes: databaseBytes, size: size)
            admitReaders()
            return
        }
        // Nothing is cut off: if redo comes to nothing, the file is all that there is.
        table.reserve(through: max(recovery.state.pageCount, 1))
        markSuspect(recovery)
    }

    /// Marks what the file may hold in pieces.
    ///
    /// That is what the checkpoint was to write, and what it was to cut off: one that was
    /// interrupted before it may have written there, and redo reads those pages up to the cut.
    private func markSuspect(_ intent: CheckpointIntent) {
        for (page, _) in intent.pages { table[page].pointee.isSuspect = true }
        guard intent.state.pageCount < batches.committed.pageCount else { return }
        for page in (intent.state.pageCount + 1)...batches.committed.pageCount {
            table[page].pointee.isSuspect = true
        }
    }

    /// What lies past the end was not yet cut by a checkpoint that had ended.
    ///
    /// A file that is too short stays so: the pages it lacks have gone astray on the disk, and are mended as bad ones.
    /// So does one that has pages although it should be empty: no checksums prove that.
    private func truncateExcess(databaseBytes: UInt64, size: UInt64) throws(StorageError) {
        guard size > 0, databaseBytes > size else { return }
        try onDisk { () throws(DiskError) in try files.cut(to: batches.committed.pageCount) }
    }

    /// The checkpoint that was interrupted, if that of the newest intent was.
    private static func interruptedCheckpoint(
        _ payload: [UInt8]?, at base: StoreState, _ files: PageFiles
    ) throws(StorageError) -> CheckpointIntent? {
        guard let payload else { return nil }
        if let version = payload.first, !CheckpointIntent.isKnown(version) {
            throw .incompatible(file: "log", found: "a checkpoint intent of version \(version)")
        }
        guard let intent = CheckpointIntent(payload) else {
            throw .corrupt(file: "log", offset: 0, reason: "the checkpoint intent is malformed")
        }
        guard intent.state.index > base.index else { return nil }
        guard intent.fromIndex == base.index else {
            throw .corrupt(
                file: "\(files.directory)/db.meta", offset: 0,
                reason:
                    "it is at index \(base.index), but a checkpoint began at \(intent.fromIndex)")
        }
        return intent
    }
}
