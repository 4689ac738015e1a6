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
        guard !integrity.repair.isStalled,
            let range = pipeline.takeWholeBatches(committed, isContinued: raft.isContinued)
        else {
            return
        }
        var ownStart = range.upperBound
        if isLeading, let start = leadership?.termStart {
            ownStart = max(range.lowerBound, min(start, range.upperBound))
        }
        if range.lowerBound < ownStart {
            try publishOtherLeadersEntries(range.lowerBound..<ownStart)
        }
        guard !integrity.repair.isStalled else { return }
        if ownStart < range.upperBound { publishOwn(through: range.upperBound.previous) }
        // Read the incarnation until it is known: a new cluster has none before its first leader's batch commits.
        if status.replica.incarnation == 0 { status.replica.incarnation = try store.incarnation() }
        settleOrphans(by: range)
        forwarder.settle(by: range).forEach(resend)
        resendFenced()
        forwarder.releaseResponses()
        releaseReads()
        try step(.applied(through: range.upperBound.previous))
    }

    /// Applies the entries of one batch to the tip; returns false if a corrupt page prevents that.
    func applyBatch(endingWith entry: Entry, after parts: [Entry]) throws(StorageError) -> Bool {
        guard !parts.isEmpty else { return try integrity.applyUnlessCorrupt(entry) }
        for part in parts + [entry] {
            guard try integrity.applyUnlessCorrupt(part) else { return false }
            sendHeartbeats()
        }
        return true
    }

    private func publishOtherLeadersEntries(_ range: Range<LogIndex>) throws(StorageError) {
        var changesMembers = !members.published.isKnown
        var last = EntryID.zero
        let isWatched = publisher.isWatched
        var parts = BatchParts()
        for entry in raft.entries(in: range) {
            guard let earlier = parts.add(entry) else { continue }
            guard try applyBatch(endingWith: entry, after: earlier) else { return }
            last = entry.id
            changesMembers = changesMembers || entry.kind == .membership
            // With watches, publish and read each batch's events now, before a later entry's compaction deletes them.
            if isWatched { try publishAppliedEntries(through: last) }
        }
        if !isWatched, last != .zero { try publishAppliedEntries(through: last) }
        if changesMembers { try members.reload() }
    }

    private func publishAppliedEntries(through last: EntryID) throws(StorageError) {
        publishPages(through: last)
        try publisher.deliverFromLog()
    }

    private func publishPages(through last: EntryID) {
        tip?.executor.leases.committedIndex = last.index
        publisher.publishPages(through: last)
    }

    private func publishOwn(through index: LogIndex) {
        publishPages(through: EntryID(term: node.term, index: index))
        var changesMembers = false
        var last = index
        #if SIMULATION
            if ServerBug.answeredWithFormer.isPlanted { last = last.next }
        #endif
        while let batch = pipeline.takeCommitted(through: last) {
            changesMembers = changesMembers || batch.changesMembers
            publisher.deliverEvents(of: batch)
            conclude(batch)
        }
        enableLocalReads()
        if changesMembers { guarded { () throws(StorageError) in try members.reload() } }
    }

    /// Lets a sole voter serve reads without a quorum check, once an entry of its own term is committed.
    ///
    /// In a new store that entry may commit before the tables exist, hence the check of the page count.
    private func enableLocalReads() {
        guard !status.raft.leadsAsSoleVoter, node.membership.voters == [node.id],
            node.commit >= node.membershipIndex, pages.committedState.pageCount > 0
        else { return }
        publisher.adoptCommittedRevision()
        status.raft.leadsAsSoleVoter = true
    }

    /// Completes a committed batch: updates statistics, reports expiries, starts lease TTLs and sends responses.
    func conclude(_ batch: ProposedBatch) {
        status.counts.add(batch.operations)
        if let event = batch.report { output.report(event) }
        if let leaseExpired { batch.expiries.forEach(leaseExpired) }
        for lease in batch.grants { tip?.executor.leases.begin(lease, now: now) }
        for response in batch.responses where !sender.delay(response, of: batch) {
            post(response, dependingOn: batch.index)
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
