// Leadership.swift: what a member has only while it leads.
// Belongs here: that state. Never here: batches (Replica+Batch.swift), who leads (Raft).

internal import Raft
internal import Storage

/// The tip of a leader: the writer's connection with what runs on it.
///
/// One per term of leadership: a connection is never used again after pages changed beneath it.
struct Tip {
    let connection: Connection
    let begin: Statement
    let commit: Statement
    let executor: Executor

    init(connection: Connection, executor: Executor) {
        self.connection = connection
        self.executor = executor
        begin = connection.statement("BEGIN IMMEDIATE")
        commit = connection.statement("COMMIT")
    }
}

/// What a member has only while it leads.
struct Leadership {
    /// Where the entry that opened the term stands: all before it is of others.
    let termStart: LogIndex
    let since: Tick
    /// The writer and what runs on it; nil where a damaged page is in its way.
    var tip: Tip?
    /// So many requests at the front of the backlog are carried out one by one: together they were too large.
    private(set) var isolatedCount = 0
    /// Changes of the members that wait for the one before them.
    private(set) var postponed: [ReplicaRequest] = []
    /// When a reader began to keep so much memory that no batch is begun; nil if none does.
    private(set) var blockedByReaderSince: Tick?
    /// Entries that other members lack and that could not be read yet.
    var deferredReads = DeferredEntryReads()
    var fences = Fences()

    init(termStart: LogIndex, since: Tick) {
        (self.termStart, self.since) = (termStart, since)
    }

    /// Has the next requests carried out one by one.
    mutating func isolate(_ count: Int) { isolatedCount = max(isolatedCount, count) }

    /// Requests were taken from the front of the backlog.
    mutating func noteTaken(_ count: Int) { isolatedCount -= min(isolatedCount, count) }

    /// Has a change of the members wait until the one before it is committed; false if too many do.
    mutating func postpone(_ change: ReplicaRequest) -> Bool {
        guard postponed.count < ReplicaLimits.postponedRequestsMax else { return false }
        postponed.append(change)
        return true
    }

    /// Takes the oldest change of the members that waits.
    mutating func takePostponed() -> ReplicaRequest? {
        postponed.isEmpty ? nil : postponed.removeFirst()
    }

    /// Notes whether a reader keeps too much memory now.
    mutating func note(isBlockedByReader: Bool, now: Tick) {
        blockedByReaderSince = isBlockedByReader ? blockedByReaderSince ?? now : nil
    }
}
