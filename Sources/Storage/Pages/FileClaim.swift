// FileClaim.swift: what the database file holds, and who may write it.
// Belongs here: the rule: one at a time, and nobody after a failure. Never here: writing (Checkpoint.swift,
// PageStore+Scrub.swift).

/// The right to write the database file, for a checkpoint or a repair.
struct FileClaim {
    /// The state that the file stands at, if no checkpoint is writing it.
    private(set) var base: StoreState
    private(set) var isTaken = false
    /// A snapshot is under way that a checkpoint would make useless.
    private var areCheckpointsHeld = false
    /// The first failed write or sync; nothing is tried again.
    private var failure: StorageError?

    init(of base: StoreState) {
        self.base = base
    }

    /// Takes it for a checkpoint; false while those are held.
    ///
    /// - Parameter isUrgent: whether there can't be a hold any longer.
    /// - Throws: `busy` while somebody has it; the failure of whoever had it before.
    mutating func takeForCheckpoint(isUrgent: Bool) throws(StorageError) -> Bool {
        try check()
        guard !areCheckpointsHeld || isUrgent else { return false }
        isTaken = true
        return true
    }

    /// Takes it for a repair; throws as for a checkpoint.
    mutating func takeForRepair() throws(StorageError) {
        try check()
        isTaken = true
    }

    private func check() throws(StorageError) {
        if let failure { throw failure }
        guard !isTaken else { throw .busy(what: "a checkpoint is running") }
    }

    /// A checkpoint has brought the file to a later state, and that is durable.
    mutating func advance(_ state: StoreState) {
        precondition(
            isTaken && state.index > base.index,
            "a checkpoint of \(state.index) ends, the file stands at \(base.index)")
        base = state
    }

    mutating func release() { isTaken = false }

    mutating func hold(_ isHeld: Bool) { areCheckpointsHeld = isHeld }

    /// Nobody gets it any more; the error that everybody gets instead.
    mutating func fail(_ error: StorageError) -> StorageError {
        let latched = failure ?? error.asPermanent
        failure = latched
        return latched
    }
}
