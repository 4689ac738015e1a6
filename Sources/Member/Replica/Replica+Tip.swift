// Replica+Tip.swift: opens a leader's write connection (the writer), and creates the tables of a new cluster.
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
            checkForCorruption()
            guard corruption != nil else { throw error }
            role.leadership?.tip = nil
            // Without a tip, treat the uncommitted batches as if leadership were lost. Their entries are then applied
            // like another leader's, and the committed log determines their responses.
            pipeline.orphanAll()
            return false
        }
    }

    /// - Parameter carriedState: the previous writer's in-memory state, if this member was already leading.
    private func openTip(with carriedState: Executor.CarriedState?) throws(StorageError) {
        let connection = try openWriter()
        if try !hasCurrentSchema(connection) { try createOrUpgradeSchema(connection) }
        let executor = try Executor(
            connection: connection, identity: settings.identity, settings: settings.executor,
            leaseIDs: LeaseIDGenerator(seed: settings.seed &+ node.term.rawValue), now: now,
            leaseGrace: settings.electionTimeoutMilliseconds, logIndex: pages.tipState.logIndex,
            sendHeartbeats: { [unowned self] in sendHeartbeats() })
        if let carriedState { executor.resume(with: carriedState) }
        executor.leases.committedIndex = status.applied
        executor.writtenBytes = { [pages] in pages.pendingBytes }
        executor.allowance.clock = { [unowned self] in output.processorMilliseconds }
        executor.allowance.elapsedClock = { [unowned self] in output.turnMilliseconds.total }
        executor.clusterView = { [unowned self] in clusterView }
        executor.isAnyDiskNearlyFull = { [unowned self] in diskSpace.isAnyNearlyFull(of: $0) }
        executor.leases.use(status.sharedLeases)
        role.leadership?.tip = Tip(connection: connection, executor: executor)
        status.alarmKinds = executor.alarmRegistry.kinds
        // A full disk raised the alarm earlier; check again, because there may be space now.
        if try executor.alarmRegistry.isRaisedByDisk() {
            background.diskChanged(isFull: diskSpace.isFull)
        }
        background.beginLeading(isCompacting: try executor.compactor.isPending(), now: now)
    }

    /// Opens a fresh connection, because an old connection's cache may hold pages that were since truncated or changed.
    private func openWriter() throws(StorageError) -> Connection {
        #if SIMULATION
            if let kept = keptWriter {
                keptWriter = nil
                return kept
            }
        #endif
        return try pages.openWriter(spills: true)
    }

    /// Whether this member creates `revision_time`; false only in a simulation of the first release.
    private var upgradesSchema: Bool {
        #if SIMULATION
            !settings.isFirstRelease
        #else
            true
        #endif
    }

    private func hasCurrentSchema(_ connection: Connection) throws(StorageError) -> Bool {
        guard try upgradesSchema ? Schema.isCurrent(on: connection) : Schema.exists(on: connection)
        else { return false }
        if status.incarnation != 0 { return true }
        return try MetaTable(connection: connection).value(.incarnation) != nil
    }

    // Creates the tables of a new cluster, or upgrades those of an older release, and picks the random incarnation if
    // there is none. Followers receive all this as ordinary page changes.
    private func createOrUpgradeSchema(_ connection: Connection) throws(StorageError) {
        var header = StateHeader(revision: 1, compactedRevision: -1)
        try connection.execute("BEGIN IMMEDIATE")
        if try Schema.exists(on: connection) {
            header = pages.tipState.header
        } else {
            try Schema.createOriginalTables(on: connection)
            try MetaTable(connection: connection).set(
                .clusterID, to: Int64(bitPattern: settings.identity.clusterID))
            let table = MemberTable(connection: connection)
            for member in settings.initialMembers {
                try table.set(member.id == settings.member.id ? settings.member : member)
            }
            if settings.executor.acceptedFormat > .plain {
                try FormatTable(connection: connection).beginCluster()
            }
            if !settings.standbySource.isEmpty {
                let record = StandbyRecord.with {
                    ($0.phase, $0.source) = (.copying, settings.standbySource)
                }
                try MetaTable(connection: connection).set(.standby, to: record.encoded())
                header.spare = record.access.headerBits
            }
        }
        if upgradesSchema { try Schema.upgrade(on: connection) }
        let meta = MetaTable(connection: connection)
        if try meta.value(.incarnation) == nil {
            // Set the low bit, because zero means no incarnation.
            try meta.set(.incarnation, to: Int64(bitPattern: settings.incarnation | 1))
            if let read = settings.readClocks, StoreAccess(header: header) == .readWrite,
                try meta.value(.revisionFloor) ?? 1 == header.revision
            {
                try RevisionTimeWriter(connection: connection).recordStart(
                    at: header.revision, read(), by: &revisionClock)
            }
        }
        try connection.execute("COMMIT")
        let payload = try pages.encode(header: header)
        let effects = node.step(.propose([payload]))
        guard case .accepted(let first) = effects.proposal else {
            preconditionFailure("the first proposal was refused: \(effects.proposal as Any)")
        }
        pages.seal(index: first.index.rawValue, term: first.term.rawValue)
        issueReceipts(of: first, responses: [])
        pipeline.add(
            ProposedBatch(
                index: first.index, term: first.term, byteCount: payload.count,
                responses: [], events: [], header: header, changesMembers: true))
        try perform(effects)
    }
}
