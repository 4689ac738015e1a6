// FollowerState.swift: tracks what a follower could not accept from its leader.
// Belongs here: refused entries and snapshots. Never here: capacity limits (AppendAdmission.swift), how long a follower
// may lack committed entries (StallDetector.swift).

internal import Etcd
internal import Raft

/// State that exists only while the member is a follower.
struct FollowerState {
    /// Bytes last refused for lack of capacity (at least 1 for a snapshot or oversized batch); 0 after an acceptance.
    private var refusedBytes = 0
    /// The highest commit index that the leader sent with entries or a snapshot offer.
    private var committed = LogIndex.zero
    /// A batch that exceeds this member's memory budget.
    var oversized: OversizedBatch?

    /// Returns the bytes that an append message needs, and counts the message as refused until `noteAccepted`.
    ///
    /// An append without entries is the leader's probe. It is charged the size of the entries last refused, and so gets
    /// no response until they would fit. Otherwise the leader would resend them, only to be refused again.
    mutating func bytesNeeded(for entries: [Entry], commit: LogIndex) -> Int {
        let bytes = entries.isEmpty ? refusedBytes : Self.byteCount(of: entries)
        guard bytes > 0 else { return 0 }
        refusedBytes = bytes
        committed = max(committed, commit)
        return bytes
    }

    /// Notes an entry whose batch exceeds this member's memory budget.
    mutating func noteOversized(_ entry: EntryID, commit: LogIndex, now: Tick) {
        refusedBytes = max(1, refusedBytes)
        committed = max(committed, commit)
        if oversized?.continues(with: entry, commit: commit) == true { return }
        oversized = OversizedBatch(entry, commit: commit, now: now)
    }

    static func byteCount(of entries: [Entry]) -> Int { entries.reduce(0) { $0 + $1.byteCount } }

    mutating func noteAccepted() { refusedBytes = 0 }

    /// Records the leader's offer of a snapshot, which counts as refused if the disk is too full to fetch it.
    mutating func noteSnapshotOffer(reaching index: LogIndex, isDiskFull: Bool) {
        refusedBytes = isDiskFull ? max(1, refusedBytes) : 0
        committed = max(committed, index)
    }

    /// Whether this member lacks committed entries because it had no capacity to accept them.
    func lacksEntries(applied: LogIndex) -> Bool { refusedBytes > 0 && committed > applied }
}
