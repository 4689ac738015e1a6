// FollowerState.swift: tracks what a follower could not accept from its leader.
// Belongs here: what it is missing. Never here: capacity limits (Replica+Space.swift), how long that may last
// (StallDetector.swift).

internal import Raft

/// What a member has only while it follows.
struct FollowerState {
    /// The size of the leader's entries that there was no room for; 0 once there was.
    private var refusedBytes = 0
    /// The last entry known to be committed, by what the leader sent then.
    private var committed = LogIndex.zero
    /// A batch that exceeds this member's memory budget.
    var oversized: OversizedBatch?

    /// A leader sends entries: the room that they need, which counts as refused until `noteAccepted`.
    ///
    /// Without entries it asks what became of those before it. While there is no room for them it gets no answer: the
    /// leader would send them all again.
    mutating func bytesNeeded(for entries: [Entry], commit: LogIndex) -> Int {
        let bytes = entries.isEmpty ? refusedBytes : Self.byteCount(of: entries)
        guard bytes > 0 else { return 0 }
        refusedBytes = bytes
        committed = max(committed, commit)
        return bytes
    }

    /// Notes an entry whose batch exceeds this member's memory budget; returns whether that batch is new.
    mutating func noteOversized(_ entry: EntryID, commit: LogIndex, now: Tick) -> Bool {
        refusedBytes = max(1, refusedBytes)
        committed = max(committed, commit)
        if oversized?.continues(with: entry, commit: commit) == true { return false }
        oversized = OversizedBatch(entry, commit: commit, now: now)
        return true
    }

    /// The room that entries need.
    static func byteCount(of entries: [Entry]) -> Int { entries.reduce(0) { $0 + $1.byteCount } }

    /// There was room.
    mutating func noteAccepted() { refusedBytes = 0 }

    /// The leader's log has no longer what this member lacks: it fetches a snapshot, if its disk has room for that.
    mutating func noteSnapshotOffer(reaching index: LogIndex, isDiskFull: Bool) {
        refusedBytes = isDiskFull ? max(1, refusedBytes) : 0
        committed = max(committed, index)
    }

    /// Whether it lacks what is committed, for there was no room.
    ///
    /// - Parameter applied: how far this member is.
    func lacksEntries(applied: UInt64) -> Bool { refusedBytes > 0 && committed.rawValue > applied }
}
