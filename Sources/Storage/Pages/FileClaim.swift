// FileClaim.swift: the state of the database file, and exclusive write access to it.
// Belongs here: one writer at a time, none after a failure. Never here: I/O (Checkpoint.swift, PageStore+Scrub.swift).

/// The right to write the database file, for a checkpoint or a repair.
struct FileClaim {
    /// The state of the last completed checkpoint; a running checkpoint may have written newer pages.
    private(set) var base: StoreState
    private(set) var isClaimed = false
    /// Whether checkpoints are paused, to keep the file from advancing past a snapshot that is fetched for a repair.
    private var areCheckpointsPaused = false
    /// The first failed write or sync; every later claim fails with this error.
    private var failure: StorageError?

    init(of base: StoreState) {
        self.base = base
    }

    /// Claims the file for a checkpoint; returns false while checkpoints are paused.
    ///
    /// - Parameter isUrgent: whether to claim the file even if checkpoints are paused.
    /// - Throws: `busy` if the file is already claimed; the stored error if an earlier write failed.
    mutating func takeForCheckpoint(isUrgent: Bool) throws(StorageError) -> Bool {
        try check()
        guard !areCheckpointsPaused || isUrgent else { return false }
        isClaimed = true
        return true
    }

    /// Claims the file for a repair; throws like `takeForCheckpoint`.
    mutating func takeForRepair() throws(StorageError) {
        try check()
        isClaimed = true
    }

    private func check() throws(StorageError) {
        if let failure { throw failure }
        guard !isClaimed else { throw .busy(what: "a checkpoint is running") }
    }

    /// Records that a checkpoint has durably advanced the file to `state`.
    mutating func advance(_ state: StoreState) {
        precondition(
            isClaimed && state.index > base.index,
            "a checkpoint of \(state.index) ends, the file stands at \(base.index)")
        base = state
    }

    mutating func release() { isClaimed = false }

    mutating func setCheckpointsPaused(_ isHeld: Bool) { areCheckpointsPaused = isHeld }

    /// Refuses all future claims, and returns the error that they will throw.
    mutating func fail(_ error: StorageError) -> StorageError {
        let latched = failure ?? error.asPermanent
        failure = latched
        return latched
    }
}
