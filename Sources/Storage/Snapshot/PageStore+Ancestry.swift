// PageStore+Ancestry.swift: checks that a received snapshot descends from this store's committed state.
// Belongs here: comparing page hashes. Never here: what a member does about a contradiction (Member/).
// Source: Docs.docc/Pages.md, "Snapshots between members". A page that the sender last changed at or before the local
// committed index is the same here, unless the two members have committed different entries.

extension PageStore {
    /// Returns the committed index if a complete snapshot cannot have followed from the state at that index.
    ///
    /// Nil proves nothing if the sender has since rewritten every page in which the two histories differed.
    /// - Throws: `recovering` or `queueFull` if the committed state cannot be pinned.
    func contradictedIndex(
        by snapshot: StoreState, _ staged: StagedPages
    ) throws(StorageError) -> UInt64? {
        let (slot, own) = try pinForCopy()
        defer { unpinCopy(slot) }
        guard own.pageCount > 0, snapshot.pageCount > 0, own.index <= snapshot.index else {
            return nil
        }
        guard own.term <= snapshot.term else { return own.index }
        var sum: UInt64 = 0
        for page in 1...snapshot.pageCount {
            if let hash = staged.hash(of: page, changedAfter: own.index) {
                sum ^= hash
            } else if page <= own.pageCount {
                readers.enter(slot)
                sum ^= knownHash(of: page, at: own.index)
                readers.leave(slot)
            }
        }
        return sum == snapshot.databaseHash ? nil : own.index
    }
}
