// AppendAdmission.swift: whether this member can accept what a leader sends, and whether it makes progress.
// Belongs here: a follower's log and memory limits. Never here: a leader's limits (Replica+Batch.swift), the effect on
// clients (LeaderRequirement.swift).
// Source: MemoryBudget.md, "Batches that exceed a member's limit".

internal import Etcd
internal import Raft
internal import Storage

/// Owns the record of the entries and snapshots that this member has refused.
final class AppendAdmission: ReplicaPart {
    let context: ReplicaContext
    private let saver: LogSaver
    private let resources: ResourceMonitor
    private let integrity: CorruptionMonitor
    /// Nil while this member leads.
    private(set) var follower: FollowerState? = FollowerState()
    private var stallDetector = StallDetector()
    /// When this member last held entries back: it refused them, or its unsaved ones used up the leader's window.
    private(set) var lastBackPressure: Tick?

    init(
        _ context: ReplicaContext, saver: LogSaver, resources: ResourceMonitor,
        integrity: CorruptionMonitor
    ) {
        self.context = context
        self.saver = saver
        self.resources = resources
        self.integrity = integrity
    }

    func startFollowing() { follower = FollowerState() }

    func stopFollowing() { follower = nil }

    func noteUselessSnapshot() { follower?.oversized?.noteUselessSnapshot() }

    /// Returns whether the log and memory have space for a message's entries; always true unless it is an append.
    func hasCapacity(for body: Message.Body) -> Bool {
        guard case .append(_, let entries, let commit) = body else { return true }
        let bytes =
            follower?.bytesNeeded(for: entries, commit: commit)
            ?? FollowerState.byteCount(of: entries)
        guard bytes > 0 else { return true }
        // Refuse entries while the disk is behind, or they would pile up: the leader sends more at every heartbeat.
        guard !saver.saves.isFull, !resources.waitsForPageMemory(),
            log.space.canAccept(ReplicaLimits.logReserveBytes + bytes)
        else {
            lastBackPressure = now
            return false
        }
        // Entries are acknowledged only after their fsync, so the leader usually stops before this member refuses any.
        if saver.saves.byteCount >= settings.memory.replicationWindowBytes / 2 {
            lastBackPressure = now
        }
        follower?.noteAccepted()
        return true
    }

    /// Handles a snapshot offer: the leader's log no longer has the entries that this member needs.
    ///
    /// Fetching a snapshot counts as progress unless the disk is full. But if `checkForStall` has already marked this
    /// member as stalled, the mark stays until the snapshot is installed.
    func noteSnapshotOffer(reaching index: LogIndex) {
        guard !status.appends.isStalled else { return }
        follower?.noteSnapshotOffer(
            reaching: index, isDiskFull: resources.diskSpace.isLocalDiskFull)
    }

    /// Marks this member as stalled if it lacks committed entries and has applied none for three election timeouts.
    ///
    /// The cause is a corrupt database, or entries refused for lack of memory or space or because the disk is behind.
    /// A member that still applies entries, however slowly, is not stalled.
    func checkForStall(isLeading: Bool) {
        // Time without a leader does not count: nobody resends the refused entries then, so this member cannot notice
        // that it has space again. Only the timer is reset; `status.appends.isStalled` keeps its value.
        guard node.leader != nil else { return stallDetector.reset() }
        var isStalled = false
        if isLeading {
            stallDetector.reset()
        } else {
            let lacksEntries = follower?.lacksEntries(applied: status.published.applied) ?? false
            isStalled = stallDetector.hasTimedOut(
                isStalled: integrity.repair.isStalled || lacksEntries,
                applied: status.published.applied,
                now: now,
                timeout: 3 * settings.electionTimeoutMilliseconds)
        }
        guard isStalled != status.appends.isStalled else { return }
        status.appends.isStalled = isStalled
        guard isStalled else { return }
        for loop in 0..<settings.loopCount { output.post(.stalled, to: loop) }
    }

    /// Returns whether to refuse entries whose batch is too large for this member; may start fetching a snapshot.
    func defersOversized(
        _ entries: [Entry], after previous: EntryID, commit: LogIndex, in message: Message
    ) -> Bool {
        let memory = settings.memory
        guard message.term == node.term, previous.index <= node.last.index,
            let entry = firstOversized(
                of: entries, after: previous,
                fits: { $0 <= 2 * memory.batchPageBytes && $1 <= 2 * memory.batchEntryBytes }),
            entry.index > node.applied,
            entry.index > node.last.index || node.entry(at: entry.index).id != entry,
            follower != nil
        else { return false }
        follower?.noteOversized(entry, commit: commit, now: now)
        // Entries count twice, because the log's queue copies them.
        let fitsLimit =
            firstOversized(of: entries, after: previous) {
                $0 + 2 * $1 <= memory.oversizedBatchBytes
            } == nil
        let before = follower?.oversized?.decision
        let electionTimeout = settings.electionTimeoutMilliseconds
        let decision = follower?.oversized?.decide(
            now: now, electionTimeout: electionTimeout, fitsLimit: fitsLimit)
        if let decision, decision != before {
            output.report(.batchExceedsBudget(index: entry.index, decision))
        }
        if decision == .fetchSnapshot {
            output.fetchSnapshot(from: message.from, reaching: entry.index)
        }
        return decision != .accept
    }

    /// The first entry with which its batch no longer `fits`; nil if there is none.
    private func firstOversized(
        of entries: [Entry], after previous: EntryID,
        fits: (_ pageBytes: Int, _ entryBytes: Int) -> Bool
    ) -> EntryID? {
        guard !entries.isEmpty else { return nil }
        var pageBytes = 0
        var entryBytes = 0
        var term = previous.term
        var index = previous.index
        while index > node.applied, index > node.memoryBase.index {
            let part = node.entry(at: index)
            guard part.isContinued, part.id.term == term else { break }
            pageBytes += part.pageBytes
            entryBytes += part.byteCount
            index = index.previous
        }
        for entry in entries {
            if entry.id.term != term {
                pageBytes = 0
                entryBytes = 0
                term = entry.id.term
            }
            pageBytes += entry.pageBytes
            entryBytes += entry.byteCount
            guard fits(pageBytes, entryBytes) else { return entry.id }
            if !entry.isContinued {
                pageBytes = 0
                entryBytes = 0
            }
        }
        return nil
    }
}

extension Entry {
    /// The size of the page versions that applying the entry creates.
    var pageBytes: Int { kind == .normal ? PageStore.changedBytes(entryPayload: payload) : 0 }
}
