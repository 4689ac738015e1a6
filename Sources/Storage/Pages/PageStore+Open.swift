// PageStore+Open.swift: opens and validates the store in a directory, or creates an empty store.
// Belongs here: the order of startup checks. Never here: redo (PageStore+Apply.swift), reading the log (WAL/).
// Before it writes, a checkpoint logs an intent: its target state and its pages. If the newest intent is ahead of
// `db.meta`, that checkpoint was interrupted, and redo (replaying the log) must restore the pages it may have torn.

extension PageStore {
    /// Opens the store in a directory that exists, or creates an empty one there.
    ///
    /// The store starts at `checkpointState`. The caller applies and publishes the later log entries, then calls
    /// `finishRecovery`. If a checkpoint was interrupted, readers are refused until then (`isRecovering`). Pass the
    /// log's newest checkpoint intent, if any, as `intent`.
    /// - Throws: `corrupt` if the files contradict each other, `incompatible` if their format is unsupported.
    public static func open(
        disk: any Disk, directory: String, options: PageStoreOptions = PageStoreOptions(),
        intent: [UInt8]? = nil
    ) throws(StorageError) -> PageStore {
        let files = try onDisk { () throws(DiskError) in
            try PageFiles(disk: disk, directory: directory)
        }
        let databaseBytes = try onDisk { () throws(DiskError) in try files.size() }
        let state = try loadState(files, databaseBytes: databaseBytes)
        // Sync even if the files existed: the process that created them may have crashed before this point.
        try onDisk { () throws(DiskError) in try files.syncDirectory() }
        do throws(StorageError) {
            let store = PageStore(
                files: files, options: options, state: state,
                recovery: try interruptedCheckpoint(intent, at: state, files))
            try store.prepare(databaseBytes: databaseBytes)
            try store.register()
            return store
        } catch {
            // If a slot of `db.meta` is unreadable, the loaded state may be stale, so report that as the likely cause.
            guard case .corrupt = error, let failure = files.meta.failure else { throw error }
            throw .disk(failure)
        }
    }

    /// Returns the checkpointed state, initializing `db.meta` if the store is new.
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
        // Allocate both slots now, so that no later write needs space on a full disk.
        try files.meta.store(.empty)
        try files.meta.store(.empty)
        return .empty
    }

    /// The log index of the last checkpoint in a directory, read without opening the store; 0 if there is none.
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

    /// The read error if one of the two slots of `db.meta` was unreadable at startup; nil once that slot is rewritten.
    ///
    /// The store was then opened from the other slot, which may be the older one. That would explain a gap between
    /// `checkpointState` and the start of the log.
    public var unreadableSlot: StorageError? {
        guard let failure = files.meta.failure else { return nil }
        return .disk(failure)
    }

    /// Rewrites an unreadable slot of `db.meta`; call after recovery and before the first checkpoint.
    ///
    /// This is separate from `open` so that read-only tools can still rescue data from a disk that rejects writes.
    /// - Throws: `disk` if the slot cannot be written either.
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
            // The readable slot says that the store is empty, but `db` has data, so the unreadable slot may be newer.
            throw .disk(failure)
        }
        table.reserve(through: max(pageCount, 1))
        var sum: UInt64 = 0
        try files.side.load(pageCount: pageCount) { page, index, hash in
            sum ^= hash
            table[page].pointee.base.replace(index: index, hash: hash)
        }
        guard let recovery else {
            guard sum == base.databaseHash else {
                throw .corrupt(
                    file: "\(files.directory)/\(FileName.sideFile)", offset: 0,
                    reason: "checksums do not add up to that of index \(base.index)")
            }
            try truncateExcess(databaseBytes: databaseBytes, size: size)
            admitReaders()
            return
        }
        // Do not truncate yet: if redo fails, the file may be the only remaining copy of the data.
        table.reserve(through: max(recovery.state.pageCount, 1))
        markSuspect(recovery)
    }

    /// Marks the pages that the interrupted checkpoint may have left torn.
    ///
    /// These are the pages that it would have written or truncated. Pages to be truncated are included because an
    /// earlier interrupted checkpoint may have torn them, and redo reads them until the entry that truncates them.
    private func markSuspect(_ intent: CheckpointIntent) {
        for (page, _) in intent.pages { table[page].pointee.base.setSuspect(true) }
        guard intent.state.pageCount < batches.committed.pageCount else { return }
        for page in (intent.state.pageCount + 1)...batches.committed.pageCount {
            table[page].pointee.base.setSuspect(true)
        }
    }

    /// Truncates `db` to the checkpointed size, in case a crash came between a checkpoint and its truncation.
    ///
    /// A file that is too short is left alone; its missing pages are repaired like corrupt pages. The file is also left
    /// alone if the checkpointed state is empty: no checksums confirm that state, so truncating could lose data.
    private func truncateExcess(databaseBytes: UInt64, size: UInt64) throws(StorageError) {
        guard size > 0, databaseBytes > size else { return }
        try onDisk { () throws(DiskError) in try files.truncate(to: batches.committed.pageCount) }
    }

    /// Decodes the newest intent and returns it if its checkpoint did not complete.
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
