// Leadership.swift: state that exists only while the member leads.
// Belongs here: that state. Never here: batches (Replica+Batch.swift), who leads (Raft).

internal import Etcd
internal import Raft
internal import Storage

/// The leader's SQLite write connection, with its transaction statements and executor.
///
/// A connection is never reused after pages have changed beneath it, because SQLite's cache would be stale. So each
/// term opens a new one, and so does each discarded batch (`resetTip`).
struct Tip {
    let connection: Connection
    let begin: Statement
    let commit: Statement
    let executor: Executor
    let stamps: StampSchedule

    init(connection: Connection, executor: Executor, stamps: StampSchedule) {
        self.connection = connection
        self.executor = executor
        self.stamps = stamps
        begin = connection.statement("BEGIN IMMEDIATE")
        commit = connection.statement("COMMIT")
    }
}

struct Leadership {
    /// The index of this term's first entry; all earlier entries are from previous terms.
    let termStart: LogIndex
    let since: Tick
    /// Nil if a corrupt page prevented opening the tip.
    var tip: Tip?
    /// Membership changes that wait for the previous change to commit.
    private(set) var postponed: [ReplicaRequest] = []
    /// Whether `VoteManager` has a change, which goes before those.
    var isVoteChangeDue = false
    /// When a reader of an old state began to block new batches by pinning too much memory; nil if none does.
    private(set) var blockedByReaderSince: Tick?
    var deferredReads = DeferredEntryReads()
    var fences = Fences()

    init(termStart: LogIndex, since: Tick) {
        self.termStart = termStart
        self.since = since
    }

    /// Queues a membership change until the previous one commits; returns false if the queue is full.
    mutating func postpone(_ change: ReplicaRequest) -> Bool {
        guard postponed.count < ReplicaLimits.postponedRequestsMax else { return false }
        postponed.append(change)
        return true
    }

    mutating func takePostponed() -> ReplicaRequest? {
        postponed.isEmpty ? nil : postponed.removeFirst()
    }

    mutating func note(isBlockedByReader: Bool, now: Tick) {
        blockedByReaderSince = isBlockedByReader ? blockedByReaderSince ?? now : nil
    }
}
