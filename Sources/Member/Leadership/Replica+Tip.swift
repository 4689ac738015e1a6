// Replica+Tip.swift: opens a leader's write connection (the writer) and its executor.
// Belongs here: what precedes the first batch. Never here: batches (Replica+Batch.swift).
// Source: Docs.docc/Pages.md, "SQLite's traps", 11.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Opens a writer on the tip; returns false if a corrupt page prevents that.
    ///
    /// Without a writer, the member executes no requests until it has transferred leadership or the page is repaired.
    func openTipUnlessCorrupt(
        with carriedState: Executor.CarriedState? = nil
    ) throws(StorageError) -> Bool {
        do throws(StorageError) {
            try openTip(with: carriedState)
            return true
        } catch {
            integrity.checkForCorruption()
            guard corruption != nil else { throw error }
            leadership?.tip = nil
            // Without a tip, treat the uncommitted batches as if leadership were lost. Their entries are then applied
            // like another leader's, and the committed log determines their responses.
            pipeline.orphanAll()
            return false
        }
    }

    /// - Parameter carriedState: the previous writer's in-memory state, if this member was already leading.
    private func openTip(with carriedState: Executor.CarriedState?) throws(StorageError) {
        let connection = try writer.openConnection()
        if try !writer.hasCurrentSchema(connection) {
            try proposeSchema(writer.createOrUpgradeSchema(connection))
        }
        let stamps = try StampSchedule(context, connection: connection)
        let executor = try Executor(
            connection: connection, identity: settings.identity, settings: settings.executor,
            leaseIDs: LeaseIDGenerator(seed: settings.seed &+ node.term.rawValue), now: now,
            leaseGrace: settings.electionTimeoutMilliseconds, logIndex: pages.tipState.logIndex,
            hasQuotaCounts: pages.tipState.header.hasQuotaCounts,
            sendHeartbeats: { [unowned self] in sendHeartbeats() })
        if let carriedState { executor.resume(with: carriedState) }
        executor.leases.committedIndex = status.published.applied
        executor.writtenBytes = { [pages] in pages.pendingBytes }
        executor.allowance.clock = { [unowned self] in output.processorMilliseconds }
        executor.allowance.elapsedClock = { [unowned self] in output.turnMilliseconds.total }
        executor.clusterView = { [unowned self] in members.clusterView }
        executor.dueVoteChange = { [unowned self] in takeVoteChange() }
        executor.neverVotes = votes.neverVotes
        executor.announcedVersion = { [monitor] in
            monitor[$0]?.freshBeacon(at: monitor.time)?.version
        }
        executor.isAnyDiskNearlyFull = { [unowned self] in
            resources.diskSpace.isAnyNearlyFull(of: $0)
        }
        executor.leases.use(status.sharedLeases)
        executor.relay = status.relay
        leadership?.tip = Tip(connection: connection, executor: executor, stamps: stamps)
        status.published.alarmKinds = executor.alarmRegistry.kinds
        // A full disk raised the alarm earlier; check again, because there may be space now.
        if try executor.alarmRegistry.isRaisedByDisk() {
            background.diskChanged(isFull: resources.diskSpace.isFull)
        }
        background.beginLeading(isCompacting: try executor.compactor.isPending(), now: now)
    }

    /// Proposes the changes of `TipWriter.createOrUpgradeSchema` as the first batch.
    private func proposeSchema(_ header: StateHeader) throws(StorageError) {
        let payload = try pages.encode(header: header)
        let effects = raft.step(.propose([payload]))
        guard case .accepted(let first) = effects.proposal else {
            preconditionFailure("the first proposal was refused: \(effects.proposal as Any)")
        }
        pages.seal(index: first.index.rawValue, term: first.term.rawValue)
        forwarder.issueReceipts(of: first, responses: [])
        pipeline.add(
            ProposedBatch(
                index: first.index, term: first.term, byteCount: payload.count,
                responses: [], events: [], header: header, changesMembers: true))
        try perform(effects)
    }
}
