// OversizedBatch.swift: decides what a follower does about a batch that exceeds its memory budget.
// Belongs here: waiting, a snapshot, or accepting it. Never here: measuring a batch (Replica+Memory.swift).
// Source: Memory.md, "Members with different limits".
// The parts of a batch are committed one by one, and a snapshot has none until it has all. A committed part therefore
// does not show that the others can finish the batch; only the leader's snapshot does.

internal import Raft

/// A batch that only a leader makes which did not know this member's limit.
struct OversizedBatch {
    enum Decision { case wait, fetchSnapshot, accept }

    private var entry: EntryID
    private var commit: LogIndex
    private let since: Tick
    /// Snapshots that lacked the batch while `commit` was what it is.
    private var uselessSnapshots = 0
    private var isAccepted = false

    init(_ entry: EntryID, commit: LogIndex, now: Tick) {
        (self.entry, self.commit, since) = (entry, commit, now)
    }

    /// Notes an entry if it is the same one, or the next part; false if it belongs to another batch.
    mutating func continues(with next: EntryID, commit: LogIndex) -> Bool {
        guard next.term == entry.term, next.index <= entry.index.next else { return false }
        if commit > self.commit { (self.commit, uselessSnapshots) = (commit, 0) }
        entry = next
        return true
    }

    /// The leader's snapshot did not have the batch.
    mutating func noteUselessSnapshot() { uselessSnapshots += 1 }

    /// - Parameter electionTimeout: the election timeout, in milliseconds.
    mutating func decide(now: Tick, electionTimeout: UInt64) -> Decision {
        // The first snapshot may have been taken before the commit index reached its value.
        let needsThisMember = commit < entry.index || uselessSnapshots >= 2
        if needsThisMember, now.since(since) >= 3 * electionTimeout { isAccepted = true }
        if isAccepted { return .accept }
        return needsThisMember || now.since(since) < electionTimeout ? .wait : .fetchSnapshot
    }
}
