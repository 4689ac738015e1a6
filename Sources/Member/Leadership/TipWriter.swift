// TipWriter.swift: what a leader writes besides the changes of requests, and the encoding of a batch.
// Belongs here: the schema, the times of revisions, entry payloads. Never here: requests (Executor), proposing
// (Replica+Batch.swift).
// Source: Architecture.md, "The write path", 4.

internal import Etcd
internal import Raft
internal import Storage

/// Owns the writer's state that outlives a term.
final class TipWriter: ReplicaPart {
    let context: ReplicaContext
    private let resources: ResourceMonitor
    /// Tracks whether the wall clock can be trusted to timestamp revisions; kept across terms to notice every jump.
    private var revisionClock: RevisionClock
    #if SIMULATION
        /// The writer connection of the previous leadership, which only `ServerBug.staleCache` keeps.
        private var keptWriter: Connection?

        func keep(_ connection: Connection?) { keptWriter = connection ?? keptWriter }
    #endif

    init(_ context: ReplicaContext, resources: ResourceMonitor) {
        self.context = context
        self.resources = resources
        revisionClock = RevisionClock(start: context.settings.readClocks?())
    }

    /// Opens a fresh connection, because an old connection's cache may hold pages that were since truncated or changed.
    func openConnection() throws(StorageError) -> Connection {
        #if SIMULATION
            if let kept = keptWriter {
                keptWriter = nil
                return kept
            }
        #endif
        return try pages.openWriter(spills: true)
    }

    // MARK: batches

    /// Records the wall-clock time of the revisions of the open batch.
    func recordTimes(of executor: Executor) throws(StorageError) {
        let next = pages.tipState.header.revision + 1
        let first = executor.batch.firstTimedRevision ?? next
        if let reading = settings.readClocks?() {
            if first <= executor.keys.revision {
                try executor.times.record(
                    first...executor.keys.revision, reading, by: &revisionClock,
                    compacted: executor.compacted)
            } else {
                try executor.times.check(reading, by: &revisionClock, before: next)
            }
        }
    }

    /// Encodes the pages that a batch has changed; throws if they exceed the memory budget or the log's space.
    func encode(batchOf executor: Executor, leadingSince: Tick?) throws(StorageError)
        -> EncodedBatch
    {
        try executor.checkPageMemory()
        // Diffing and compressing the pages of a large batch is slow too, so send heartbeats first.
        if executor.workInBatch >= ReplicaLimits.changesPerHeartbeat { executor.sendHeartbeats() }
        let header = executor.stateHeader
        let maySplit =
            min(header.format, pages.tipState.header.format) > .plain
            && !executor.memberRegistry.hasChanged
        let split = PageStore.Split(
            partBytes: min(
                log.payloadBytesMax / 2, settings.partBytesMax,
                resources.capacity.budget.replicationWindowBytes),
            bytesMax: resources.capacity.budget.batchEntryBytes)
        let payloads = try pages.encode(header: header, split: maySplit ? split : nil)
        let byteCount = payloads.reduce(0) { $0 + $1.count }
        guard byteCount <= resources.capacity.budget.batchEntryBytes,
            payloads.allSatisfy({ $0.count <= log.payloadBytesMax })
        else {
            throw .tooLarge(what: "a batch of \(byteCount) bytes for the log")
        }
        // Check for space now: if the log refused the entry after the proposal, the batch could not be rolled back.
        guard log.space.canAccept(byteCount + ReplicaLimits.logReserveBytesAfterBatch),
            try resources.diskSpace.hasSpaceForBatch(
                of: byteCount, entryBytesMax: log.payloadBytesMax,
                hasQuorum: { resources.hasQuorum(withFreeBytes: $0, leadingSince: leadingSince) })
        else { throw .disk(.full(path: "log")) }
        return (payloads, byteCount)
    }

    // MARK: the schema

    /// Whether this member creates `revision_time`; false only in a simulation of the first release.
    private var upgradesSchema: Bool {
        #if SIMULATION
            !settings.isFirstRelease
        #else
            true
        #endif
    }

    func hasCurrentSchema(_ connection: Connection) throws(StorageError) -> Bool {
        guard try upgradesSchema ? Schema.isCurrent(on: connection) : Schema.exists(on: connection)
        else { return false }
        if status.replica.incarnation != 0 { return true }
        return try MetaTable(connection: connection).value(.incarnation) != nil
    }

    // Creates the tables of a new cluster, or upgrades those of an older release, and picks the random incarnation if
    // there is none. Followers receive all this as ordinary page changes.
    func createOrUpgradeSchema(_ connection: Connection) throws(StorageError) -> StateHeader {
        var header = StateHeader(revision: 1, compactedRevision: -1)
        try connection.execute("BEGIN IMMEDIATE")
        let isNew = try !Schema.exists(on: connection)
        if !isNew {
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
            let source = settings.initialSource?.text ?? settings.standbySource
            if !source.isEmpty {
                let record = StandbyRecord.with {
                    $0.phase = .copying
                    $0.source = source
                    $0.sourceClients = .byFlags
                }
                try record.write(to: MetaTable(connection: connection))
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
        if isNew, let source = settings.initialSource {
            var config = try ConfigRecord(storedOn: connection)
            config.generation = 1
            config.source = source
            try config.write(on: connection)
        }
        try connection.execute("COMMIT")
        return header
    }
}

/// The payloads of a batch's log entries, and their total size.
typealias EncodedBatch = (payloads: [[UInt8]], byteCount: Int)
