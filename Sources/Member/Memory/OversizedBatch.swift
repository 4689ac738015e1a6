// OversizedBatch.swift: decides what a follower does about a batch that exceeds its memory budget.
// Belongs here: waiting, a snapshot, or accepting it. Never here: measuring a batch (Replica+Memory.swift).
// Source: Memory.md, "Members with different limits".
// The parts of a batch are committed one by one, but a snapshot contains either all of them or none. A committed part
// therefore does not prove that the other members can commit the whole batch; only a snapshot that contains it does.

internal import Raft

/// A batch that exceeds this member's memory budget, proposed by a leader that did not know that budget.
struct OversizedBatch {
    enum Decision { case wait, fetchSnapshot, accept }

    private var entry: EntryID
    private var commit: LogIndex
    private let since: Tick
    /// The number of snapshots that lacked the batch since `commit` last advanced.
    private var uselessSnapshots = 0
    private var isAccepted = false

    init(_ entry: EntryID, commit: LogIndex, now: Tick) {
        (self.entry, self.commit, since) = (entry, commit, now)
    }

    /// Records `next` and returns true if it has the recorded entry's term and is at most one index after it.
    mutating func continues(with next: EntryID, commit: LogIndex) -> Bool {
        guard next.term == entry.term, next.index <= entry.index.next else { return false }
        if commit > self.commit { (self.commit, uselessSnapshots) = (commit, 0) }
        entry = next
        return true
    }

    /// Records that a snapshot from the leader did not contain the batch.
    mutating func noteUselessSnapshot() { uselessSnapshots += 1 }

    /// - Parameter electionTimeout: the election timeout, in milliseconds.
    mutating func decide(now: Tick, electionTimeout: UInt64) -> Decision {
        // Require two snapshots without the batch, because the first may predate the latest commit index.
        let needsThisMember = commit < entry.index || uselessSnapshots >= 2
        if needsThisMember, now.since(since) >= 3 * electionTimeout { isAccepted = true }
        if isAccepted { return .accept }
        return needsThisMember || now.since(since) < electionTimeout ? .wait : .fetchSnapshot
    }
}
