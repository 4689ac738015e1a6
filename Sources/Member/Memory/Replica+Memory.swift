// Replica+Memory.swift: keeps what a replica receives within its memory budget.
// Belongs here: a leader's entries on a follower, and responses for event loops. Never here: the limits of a batch
// (Replica+Batch.swift), the shares (MemoryBudget.swift).
// Source: Memory.md, "Members with different limits".

internal import Calls
internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Whether writes have to wait until page versions (in-memory copies of changed pages) take less memory.
    func waitsForPageMemory() -> Bool {
        #if SIMULATION
            if ServerBug.versionsUnbounded.isPlanted { return false }
        #endif
        guard pageMemory.isFull else { return false }
        wantsCheckpoint = true
        return true
    }

    /// Whether writes have waited for a checkpoint since the last call.
    func takeCheckpointRequest() -> Bool {
        defer { wantsCheckpoint = false }
        return wantsCheckpoint
    }

    /// Accepts as many of a leader's entries as memory and disk space allow; the leader resends the rest.
    ///
    /// A few bytes of an entry can change a whole page, so a small message can need much memory. The entries are
    /// therefore accepted in slices, and those that are committed are applied before the next slice is considered.
    func receive(append message: Message) {
        guard case .append(var previous, let entries, let commit) = message.body else { return }
        let sliceBytes = settings.memory.batchBytes
        var rest = entries[...]
        repeat {
            var pageBytes = 0
            let slice = rest.prefix { entry in
                defer { pageBytes += entry.pageBytes }
                return pageBytes < sliceBytes
            }
            let part = slice.count == entries.count ? entries : Array(slice)
            let body = Message.Body.append(previous: previous, entries: part, commit: commit)
            guard !defersOversized(part, after: previous, commit: commit, in: message),
                hasCapacity(for: body)
            else { return }
            guarded { () throws(StorageError) in
                try perform(
                    node.step(
                        .received(
                            Message(
                                from: message.from, to: message.to, term: message.term, body: body))
                    ))
            }
            rest = rest.dropFirst(slice.count)
            previous = slice.last?.id ?? previous
        } while !rest.isEmpty && previous.index <= node.last.index
    }

    /// Returns whether to refuse entries whose batch is too large for this member; may start fetching a snapshot.
    private func defersOversized(
        _ entries: [Entry], after previous: EntryID, commit: LogIndex, in message: Message
    ) -> Bool {
        let memory = settings.memory
        guard message.term == node.term, previous.index <= node.last.index,
            let entry = firstOversized(
                of: entries, after: previous,
                fits: { $0 <= 2 * memory.batchPageBytes && $1 <= 2 * memory.batchEntryBytes }),
            entry.index > node.applied,
            entry.index > node.last.index || node.entry(at: entry.index).id != entry,
            role.followerState != nil
        else { return false }
        role.followerState?.noteOversized(entry, commit: commit, now: now)
        // Entries count twice, because the log's queue copies them.
        let fitsLimit =
            firstOversized(of: entries, after: previous) {
                $0 + 2 * $1 <= memory.oversizedBatchBytes
            } == nil
        let before = role.followerState?.oversized?.decision
        let electionTimeout = settings.electionTimeoutMilliseconds
        let decision = role.followerState?.oversized?.decide(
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
        var (pageBytes, entryBytes, term) = (0, 0, previous.term)
        var index = previous.index
        while index > node.applied, index > node.memoryBase.index {
            let part = node.entry(at: index)
            guard part.isContinued, part.id.term == term else { break }
            pageBytes += part.pageBytes
            entryBytes += part.byteCount
            index = index.previous
        }
        for entry in entries {
            if entry.id.term != term { (pageBytes, entryBytes, term) = (0, 0, entry.id.term) }
            pageBytes += entry.pageBytes
            entryBytes += entry.byteCount
            guard fits(pageBytes, entryBytes) else { return entry.id }
            if !entry.isContinued { (pageBytes, entryBytes) = (0, 0) }
        }
        return nil
    }

    /// Replaces a large response with an error if the event loop's queued responses exceed their budget.
    func droppingIfOverBudget(_ outcome: RequestOutcome, on loop: Int) -> RequestOutcome {
        guard case .message(let bytes) = outcome, bytes.count > ClientMemory.smallBytesMax,
            output.responseBytesWaiting(on: loop) > settings.memory.queuedResponseBytes
        else { return outcome }
        return .failure(EtcdError.responseDropped.status)
    }
}

extension Entry {
    /// The size of the page versions that applying the entry creates.
    var pageBytes: Int { kind == .normal ? PageStore.changedBytes(entryPayload: payload) : 0 }
}
