// LogStore+Snapshot.swift: aligns the log with an installed snapshot.
// Belongs here: which entries are kept. Never here: the snapshot's pages (Snapshot/).
// Source: Raft paper §7: later entries are kept if the log has an entry with the snapshot's last index and term.

extension LogStore {
    /// The log's durable state, as `open` would report it; accurate only while nothing is queued.
    public var contents: RecoveredLog {
        monitor.lock()
        defer { monitor.unlock() }
        return RecoveredLog(
            hardState: savedHardState, firstIndex: table.base + 1, lastIndex: table.last,
            termBeforeFirst: table.baseTerm, checkpointIntent: savedIntent, tornTail: nil)
    }

    /// Durably makes the log continue from a snapshot; idempotent.
    ///
    /// If the log has the snapshot's last entry, all entries are kept. Otherwise all are discarded, and the log
    /// continues after `index`. If the hard state's term is below `term`, it is raised and the vote is cleared. The
    /// commit index is raised to at least `index`. Call this before the writer thread starts.
    ///
    /// - Throws: `corrupt` as in `checkAlignment`; `disk`, after which a restarted process may call this again.
    public func alignAfterSnapshot(index: UInt64, term: UInt64) throws(StorageError) {
        try checkAlignment(index: index, term: term)
        if self.term(of: index) != term { _ = try reset(to: index, term: term) }
        var hardState = contents.hardState
        if hardState.term < term || hardState.commit < index {
            if hardState.term < term {
                hardState.term = term
                hardState.vote = 0
            }
            hardState.commit = max(hardState.commit, index)
            _ = try append([], hardState: hardState)
        }
        // This is usually one write. If a crash persists only the reset, the next startup calls this again and adds the
        // hard state.
        while try flush() != nil {}
    }

    /// Checks that the log can continue from a snapshot, without modifying the log.
    ///
    /// - Throws: `corrupt` if the log starts after the snapshot, or has a conflicting committed entry at `index`.
    func checkAlignment(index: UInt64, term: UInt64) throws(StorageError) {
        let found = contents
        guard found.firstIndex <= index + 1 else {
            throw .corrupt(
                file: directory, offset: 0,
                reason: "it begins at entry \(found.firstIndex), a snapshot ends at \(index)")
        }
        guard self.term(of: index) == term || found.hardState.commit < index else {
            throw .corrupt(
                file: directory, offset: 0,
                reason: "entry \(index) is committed and not of term \(term), as in the snapshot")
        }
    }
}
