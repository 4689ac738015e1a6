// LogSaver.swift: writes Raft's entries and state to the log, and holds the messages that must wait for them.
// Belongs here: starting, delaying and finishing saves. Never here: their order (PendingSaves.swift), files (Storage).
// Source: Architecture.md, "Invariants", 2; Replication.md, "Isolated requests".

internal import Etcd
internal import Raft
internal import Storage

/// Owns the log saves that are in progress.
final class LogSaver: ReplicaPart {
    let context: ReplicaContext
    /// Unfinished log saves, and the messages that wait for them.
    private(set) var saves = PendingSaves() {
        didSet { status.saves.oldestSave = saves.oldestRequestedAt }
    }
    private var lastSaveMilliseconds: UInt64 = 0
    /// How long the last finished save took, or the oldest unfinished one has taken, whichever is longer.
    var latencyMilliseconds: UInt64 {
        max(lastSaveMilliseconds, now.since(saves.oldestRequestedAt ?? now))
    }
    /// The newest commit index that was passed to the log.
    private var savedCommit: LogIndex { didSet { commitDeadline = nil } }
    /// When a newer commit index is saved, unless an entry carries it first.
    private var commitDeadline: Tick?

    init(_ context: ReplicaContext) {
        self.context = context
        savedCommit = context.node.commit
        saves.bytesMax = context.settings.memory.inFlightBytes
    }

    /// Starts the save that Raft requests, if any, and holds the messages that depend on it.
    func persist(_ effects: Effects) throws(StorageError) {
        if effects.needsSave { try save(effects) }
        guard !effects.sendAfterSave.isEmpty else { return }
        saves.hold(effects.sendAfterSave, until: effects.saveNumber)
        // The sender waits for this response, as before a leadership transfer.
        if !effects.needsSave { startDelayedSaves() }
    }

    /// Sends the messages that waited for the saves up to a ticket; returns the last such save, for Raft.
    func finish(through ticket: LogTicket) -> SaveNumber? {
        let requested = saves.oldestRequestedAt ?? now
        guard let number = saves.finish(through: ticket) else { return nil }
        lastSaveMilliseconds = now.since(requested)
        while let messages = saves.takeMessages(through: number) {
            for message in messages { output.send(message) }
        }
        return number
    }

    func startOverdueSaves() {
        if let end = saves.delayedUntil, end <= now { startDelayedSaves() }
    }

    /// Persists the commit index once the log is idle, so that another history cannot replace the last entries
    /// unnoticed after a crash (Replication.md, "Conflicting histories").
    func saveCommitIfIdle() throws(StorageError) {
        guard savedCommit < node.commit, !leadsAlone else { return }
        let deadline =
            commitDeadline ?? now.advanced(milliseconds: ReplicaLimits.idleCommitMilliseconds)
        commitDeadline = deadline
        if deadline <= now, !DiskSpaceMonitor.isLow(log.space) { try saveCommit() }
    }

    func compensateForStall(from began: Tick, to end: Tick) {
        saves.compensateForStall(from: began, to: end)
    }

    /// Returns whether the local disk is overdue in saving entries that a quorum of other members has already saved.
    ///
    /// The result is false if the quorum needs this disk, or if the other disks are just as slow. A leadership transfer
    /// would not help then, because the election and the next leader would wait for the same disks.
    func isDiskBehind() -> Bool {
        saves.isLaggingBehindPeers(now: now, tolerance: settings.electionTimeoutMilliseconds) {
            node.isHeldByOthers(through: $0)
        }
    }

    /// Persists the commit index now, instead of with the next log entry.
    ///
    /// A member whose peer URL was updated is about to restart at the new URL. Even if it is killed first, it must find
    /// that update committed in its own table. Otherwise, peers that missed the update would refuse it as a clone: a
    /// process that runs on a copy of the member's data (`CloneCheck`). Likewise, a member that restarts with the table
    /// of a single node could be stopped by a stale peer (`Supersession`).
    func saveCommit() throws(StorageError) {
        let state = LogHardState(
            term: node.term.rawValue, vote: node.vote?.rawValue ?? 0, commit: node.commit.rawValue)
        do throws(StorageError) {
            _ = try log.append([], hardState: state)
            savedCommit = node.commit
        } catch .queueFull {
            // The log's write queue is full, so the commit index has to wait for the next entry after all.
        }
    }

    private func save(_ effects: Effects) throws(StorageError) {
        var ticket: LogTicket?
        if let index = effects.truncateAfter {
            ticket = try log.truncate(after: index.rawValue, term: term(at: index).rawValue)
        }
        let entries = effects.append.map(LogEntry.init)
        let hardState = effects.save.map {
            LogHardState(
                term: $0.term.rawValue, vote: $0.vote?.rawValue ?? 0, commit: $0.commit.rawValue)
        }
        let bytes = effects.append.reduce(0) { $0 + $1.byteCount }
        let isDelayed = mayDelaySave(effects, byteCount: bytes)
        if !entries.isEmpty || hardState != nil {
            ticket = try log.append(entries, hardState: hardState, isDelayed: isDelayed)
        }
        guard let ticket else { preconditionFailure("a save without anything to save") }
        if let state = effects.save { savedCommit = state.commit }
        let end = saves.delayedUntil ?? now.advanced(milliseconds: settings.delayedSaveMilliseconds)
        saves.delayedUntil = isDelayed ? end : nil
        #if SIMULATION
            if isDelayed, ServerBug.delayedSaveAcknowledged.isPlanted {
                effects.sendAfterSave.forEach(output.send)
            }
        #endif
        saves.add(
            PendingSaves.Save(
                ticket: ticket, number: effects.saveNumber, byteCount: bytes, last: node.last.index,
                requestedAt: now))
    }

    private func term(at index: LogIndex) -> Term {
        index == node.memoryBase.index ? node.memoryBase.term : node.entry(at: index).id.term
    }

    /// Whether a save has only committed entries, which are durable on a quorum, so that it can share a later fsync.
    ///
    /// A learner never delays, because its promotion waits for its acknowledgments.
    private func mayDelaySave(_ effects: Effects, byteCount: Int) -> Bool {
        settings.quorumFirstMilliseconds > 0 && effects.append.count == 1
            && node.last.index <= node.commit && effects.truncateAfter == nil
            && effects.leadership == nil && effects.membership == nil
            && saves.count < ReplicaLimits.delayedSavesMax
            && saves.byteCount + byteCount
                <= min(ReplicaLimits.isolatedBytesMax, saves.bytesMax / 2)
            && node.voters.contains(node.id)
    }

    private func startDelayedSaves() {
        if saves.delayedUntil.take() != nil { log.expedite() }
    }
}
