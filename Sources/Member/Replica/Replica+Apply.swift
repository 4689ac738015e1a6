// Replica+Apply.swift: turns committed entries into published state, events and responses.
// Belongs here: the order of publishing. Never here: patching pages (Storage), what watches do (WatchHub.swift).
// Source: Architecture.md, "The write path", 8; Replication.md, "Log replication and backpressure"; Rules.md W8, W10.
//
//   other leaders' entries: apply to pages -> publish -> events read from table `log` -> responses
//   own batches:            (pages are on the tip) publish -> events kept by the batch -> responses

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Makes committed entries visible.
    func publish(_ committed: Range<LogIndex>) throws(StorageError) {
        guard !repair.isStalled, let range = pipeline.takeWholeBatches(committed, in: node) else {
            return
        }
        var ownStart = range.upperBound
        if isLeading, let start = role.leadership?.termStart {
            ownStart = max(range.lowerBound, min(start, range.upperBound))
        }
        if range.lowerBound < ownStart {
            try publishOtherLeadersEntries(range.lowerBound..<ownStart)
        }
        guard !repair.isStalled else { return }
        if ownStart < range.upperBound { publishOwn(through: range.upperBound.previous) }
        // Read the incarnation until it is known: a new cluster has none before its first leader's batch commits.
        if status.incarnation == 0 { status.incarnation = try store.incarnation() }
        settleOrphans(by: range)
        settleForwarded(by: range)
        resendFenced()
        releaseForwarded()
        releaseReads()
        try perform(node.step(.applied(through: range.upperBound.previous)))
    }

    /// Applies the entries of one batch to the tip; returns false if a corrupt page prevents that.
    func applyBatch(endingWith entry: Entry, after parts: [Entry]) throws(StorageError) -> Bool {
        guard !parts.isEmpty else { return try applyUnlessCorrupt(entry) }
        for part in parts + [entry] {
            guard try applyUnlessCorrupt(part) else { return false }
            sendHeartbeats()
        }
        return true
    }

    /// Applies an entry to the tip, unless it is already applied.
    func apply(_ entry: Entry) throws(StorageError) {
        if entry.id.index > pages.tipState.logIndex { try pages.apply(entry) }
    }

    private func publishOtherLeadersEntries(_ range: Range<LogIndex>) throws(StorageError) {
        var changesMembers = !publishedMembers.isKnown
        var last = EntryID.zero
        let isWatched = publication.isWatched
        var parts = BatchParts()
        for entry in node.entries(in: range) {
            guard let earlier = parts.add(entry) else { continue }
            guard try applyBatch(endingWith: entry, after: earlier) else { return }
            last = entry.id
            changesMembers = changesMembers || entry.kind == .membership
            // With watches, publish and read each batch's events now, before a later entry's compaction deletes them.
            if isWatched { try publishAppliedEntries(through: last) }
        }
        if !isWatched, last != .zero { try publishAppliedEntries(through: last) }
        if changesMembers { try reloadMembers() }
    }

    private func publishAppliedEntries(through last: EntryID) throws(StorageError) {
        publishPages(through: last)
        if publication.revision < pages.committedState.header.revision { try deliverFromLog() }
    }

    private func publishOwn(through index: LogIndex) {
        publishPages(through: EntryID(term: node.term, index: index))
        var changesMembers = false
        var last = index
        #if SIMULATION
            if ServerBug.answeredWithFormer.isPlanted { last = last.next }
        #endif
        while let batch = pipeline.takeCommitted(through: last) {
            publication.advance(to: batch.header.revision)
            changesMembers = changesMembers || batch.changesMembers
            deliver(batch)
        }
        enableLocalReads()
        if changesMembers { guarded { () throws(StorageError) in try reloadMembers() } }
    }

    /// Lets a sole voter serve reads without a quorum check, once an entry of its own term is committed.
    ///
    /// In a new store that entry may commit before the tables exist, hence the check of the page count.
    private func enableLocalReads() {
        guard !status.leadsAsSoleVoter, node.membership.voters == [node.id],
            node.commit >= node.membershipIndex, pages.committedState.pageCount > 0
        else { return }
        publication.advance(to: pages.committedState.header.revision)
        status.leadsAsSoleVoter = true
    }

    private func publishPages(through last: EntryID) {
        pages.publish(through: last.index.rawValue, term: last.term.rawValue)
        status.committed = node.commit
        tip?.executor.leases.committedIndex = last.index
        publishStatus()
        for loop in status.takePublishWaiters(publication.loops) {
            output.post(.published, to: loop)
        }
    }

    /// Shares the published state with other threads through `status`.
    func publishStatus() {
        let format = status.format
        status.publish(pages.committedState, freePages: pages.statistics().freePages)
        guard status.format != format else { return }
        output.report(.format(status.format, isAccepted: status.format <= status.acceptedFormat))
    }

    private func deliver(_ batch: ProposedBatch) {
        if let events = batch.events {
            deliver(events, revision: batch.header.revision)
        } else {
            // The batch kept no events (too many, or no subscriber at the time), so watches read them from the store.
            skip(through: batch.header.revision)
        }
        conclude(batch)
    }

    /// Completes a committed batch: updates statistics, reports expiries, starts lease TTLs and sends responses.
    func conclude(_ batch: ProposedBatch) {
        status.counts.add(batch.operations)
        if let leaseExpired { batch.expiries.forEach(leaseExpired) }
        for lease in batch.grants { tip?.executor.leases.begin(lease, now: now) }
        for response in batch.responses where !delay(response, of: batch) {
            post(response, dependingOn: batch.index)
        }
    }

    private func deliver(_ events: [ChangeEvent], revision: Int64) {
        guard !events.isEmpty, publication.isWatched else { return }
        let shared = EventBatch(events: events, revision: revision)
        for loop in publication.loops where publication.isWatched(by: loop) {
            let waiting = output.eventBytesWaiting(on: loop)
            if waiting + shared.byteCount > settings.memory.eventBytes, waiting > 0 {
                #if SIMULATION
                    if ServerBug.skipUntold.isPlanted { continue }
                #endif
                output.post(.skipped(through: shared.revision), to: loop)
            } else {
                output.post(.events(shared), to: loop)
            }
        }
    }

    /// Reads the newly published events from the history table, once for all event loops.
    private func deliverFromLog() throws(StorageError) {
        let revision = pages.committedState.header.revision
        #if SIMULATION
            if ServerBug.followerSkipsEvents.isPlanted {
                publication.advance(to: max(publication.revision, revision - 1))
            }
        #endif
        let first = publication.advance(to: revision)
        guard publication.isWatched else { return }
        do throws(StorageError) {
            // A standby's revision can jump without events. Watches then learn from the store what is compacted.
            guard let events = try events(from: first), events.first?.record.revision.main == first,
                events.last?.record.revision.main == revision
            else { return skip(through: revision) }
            deliver(events, revision: revision)
        } catch {
            // Watches read these events from the history once the corruption is repaired.
            guard let corruption = Corruption(error) else { throw error }
            noteCorruption(corruption, because: error)
            skip(through: revision)
        }
    }

    /// The published events from revision `first` on; nil if they exceed the memory budget for events.
    private func events(from first: Int64) throws(StorageError) -> [ChangeEvent]? {
        var bytes = 0
        return try store.read { (reader, _) throws(StorageError) -> [ChangeEvent]? in
            var events: [ChangeEvent] = []
            let cursor = try ChangeCursor(
                reader: reader, from: PackedRevision(main: first, sub: 0))
            defer { cursor.close() }
            while try cursor.next() {
                let event = ChangeEvent(
                    key: Bytes(Array(cursor.key)), value: Bytes(Array(try cursor.value())),
                    record: cursor.record, previous: cursor.previous)
                bytes += event.byteCount
                guard bytes <= settings.memory.eventBytes else { return nil }
                events.append(event)
            }
            return events
        }
    }

    /// Notifies subscribed event loops that their watches must read the events through `revision` from the store.
    private func skip(through revision: Int64) {
        for loop in publication.loops where publication.isWatched(by: loop) {
            output.post(.skipped(through: revision), to: loop)
        }
    }
}

extension PageStore {
    /// Applies an entry's page changes to the tip.
    func apply(_ entry: Entry) throws(StorageError) {
        guard let changes = try entry.pageChanges else { return }
        try apply(index: entry.id.index.rawValue, term: entry.id.term.rawValue, payload: changes)
    }
}

extension Entry {
    /// The page changes in the payload; nil for a no-op entry.
    package var pageChanges: [UInt8]? {
        get throws(StorageError) {
            switch kind {
            case .noop: return nil
            case .normal: return payload
            case .membership:
                guard let (_, start) = Membership.split(payload) else {
                    throw .corrupt(
                        file: "log", offset: id.index.rawValue,
                        reason: "entry \(id.index.rawValue) names no members")
                }
                return Array(payload[start...])
            }
        }
    }
}
