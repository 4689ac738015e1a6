// OpenedStore.swift: the store of a data directory, opened and brought to what is known to be committed.
// Belongs here: the order of recovery. Never here: formats (Storage), what is committed beyond that (Raft).
// Source: Replication.md, "Crash recovery": nothing is served before redo has repaired a torn checkpoint.

internal import Etcd
internal import Raft
package import Storage

/// Log and pages after recovery.
package struct OpenedStore {
    package let log: LogStore
    package let pages: PageStore
    /// What the log was opened with, or begins with since a snapshot was installed.
    package let recovered: RecoveredLog
    /// A write that a crash interrupted, and that was cut off the log.
    package let tornTail: TornTail?
    /// Why old log entries that the database has were given up.
    package let logCorruption: StorageError?
    /// What became of a snapshot that an earlier process had fetched.
    package let installed: SnapshotInstallation
    /// What tells this cluster from another that the same flags began; 0 if there is nothing yet, or it can't be read.
    package let incarnation: UInt64
    private let directoryPath: String
    private let entries: [Entry]
    private let base: EntryID

    /// Opens both, after installing a snapshot that lies ready, and applies what is known to be committed.
    ///
    /// - Parameters:
    ///   - disk: the directory's, or one that stands before it.
    ///   - seed: for a new log's salt.
    ///   - segmentBytes: the size of new segments of the log.
    ///   - recordsLastSegment: as in `LogOptions`.
    ///   - options: of the page store.
    package init(
        directory: DataDirectory, disk: any Disk, seed: UInt64,
        segmentBytes: Int = Storage.LogLimits.segmentBytes, recordsLastSegment: Bool = false,
        options: PageStoreOptions = PageStoreOptions()
    ) throws(StorageError) {
        directoryPath = directory.path
        let found: RecoveredLog
        var logOptions = LogOptions(
            salt: seed, segmentBytes: segmentBytes, queueBytesMax: ReplicaLimits.logQueueBytesMax,
            freeBytesKept: DiskSpaceMonitor.reserveBytes)
        logOptions.recordsLastSegment = recordsLastSegment
        (log, found) = try LogStore.open(
            disk: disk, directory: directory.logPath, options: logOptions,
            checkpointed: try PageStore.storedIndex(disk: disk, directory: directory.path))
        tornTail = found.tornTail
        logCorruption = found.corruption
        installed = try SnapshotStaging.installIfComplete(
            disk: disk, directory: directory.path, log: log)
        recovered = log.contents
        #if SIMULATION
            let intent =
                ServerBug.recoveryWithoutIntent.isPlanted ? nil : recovered.checkpointIntent
        #else
            let intent = recovered.checkpointIntent
        #endif
        pages = try PageStore.open(
            disk: disk, directory: directory.path, options: options, intent: intent)
        let checkpoint = pages.checkpointState.index
        guard recovered.firstIndex <= checkpoint + 1 else {
            if let reason = pages.unreadableSlot { throw reason }
            throw .corrupt(
                file: directory.logPath, offset: 0,
                reason: "it begins at entry \(recovered.firstIndex), "
                    + "but the database is at entry \(checkpoint)")
        }
        guard recovered.lastIndex >= checkpoint else {
            let end = recovered.lastIndex == 0 ? "is empty" : "ends at entry \(recovered.lastIndex)"
            throw .corrupt(
                file: directory.logPath, offset: 0,
                reason: "it \(end), but the database is at entry \(checkpoint) "
                    + "(is its disk mounted?)")
        }
        let committed = max(
            min(recovered.hardState.commit, recovered.lastIndex), pages.recoveryIndex ?? 0,
            checkpoint)
        var first = checkpoint + 1
        #if SIMULATION
            if ServerBug.redoSkipsEntry.isPlanted, first < committed { first += 1 }
        #endif
        if try Self.redo(log, pages, from: first, through: committed) { try pages.finishRecovery() }
        let rest = try Self.read(
            log, from: pages.committedState.index + 1, through: recovered.lastIndex)
        entries = try rest.map { (entry) throws(StorageError) in try Entry(entry) }
        base = EntryID(
            term: Term(pages.committedState.term), index: LogIndex(pages.committedState.index))
        incarnation = try LoopStore(pages: pages) { _ in }.incarnation()
    }

    /// Whether this member has never taken part in anything.
    package var isBlank: Bool {
        recovered.lastIndex == 0 && recovered.hardState.term == 0 && base.index == .zero
    }

    /// Whether this founder may have voted, and hold the tables that a first leader makes, but nothing after them.
    ///
    /// It can't tell whether the cluster was founded: the others may have agreed on that and gone on without it.
    package var isUndecided: Bool {
        base.index == .zero && entries.count { !$0.payload.isEmpty } <= 1
    }

    /// Whether the log has changes, committed or not, that the database file lacks.
    package var hasChangesInLog: Bool {
        pages.committedState.databaseHash != pages.checkpointState.databaseHash
            || entries.contains { $0.kind != .noop }
    }

    /// Applies entries that are not known to be committed; returns how many.
    ///
    /// Only for commands on a member that is left alone.
    package func applyRest() throws(StorageError) -> Int {
        var parts = BatchParts()
        for entry in entries { try Self.publish(parts.add(entry), on: pages) }
        return entries.count
    }

    /// Applies entries again; a damaged database ends that early, for the running member fetches a good copy, or
    /// ends where there is none (`Replica.applyUnlessCorrupt`).
    ///
    /// - Returns: whether it came to the end; the parts of an unfinished batch there are left to the running member.
    private static func redo(
        _ log: LogStore, _ pages: PageStore, from first: UInt64, through last: UInt64
    ) throws(StorageError) -> Bool {
        var next = first
        var parts = BatchParts()
        while next <= last {
            for entry in try part(of: log, from: next, through: last) {
                do throws(StorageError) {
                    try publish(parts.add(Entry(entry)), on: pages)
                } catch {
                    // What an interrupted checkpoint has torn must not be seen.
                    guard Corruption(error) != nil, !pages.isRecovering else { throw error }
                    pages.discard(after: pages.committedState.index)
                    return false
                }
                next = entry.index + 1
            }
        }
        return true
    }

    /// Applies the entries of one batch, and publishes it.
    private static func publish(_ batch: [Entry], on pages: PageStore) throws(StorageError) {
        guard let last = batch.last?.id else { return }
        for entry in batch { try pages.apply(entry) }
        pages.publish(through: last.index.rawValue, term: last.term.rawValue)
    }

    private static func read(
        _ log: LogStore, from first: UInt64, through last: UInt64
    ) throws(StorageError) -> [LogEntry] {
        var entries: [LogEntry] = []
        while first + UInt64(entries.count) <= last {
            entries += try part(of: log, from: first + UInt64(entries.count), through: last)
        }
        return entries
    }

    private static func part(
        of log: LogStore, from first: UInt64, through last: UInt64
    ) throws(StorageError) -> [LogEntry] {
        guard let part = try log.entries(from: first, through: last, maxBytes: partBytesMax),
            !part.isEmpty
        else {
            throw .corrupt(file: "log", offset: first, reason: "entry \(first) is missing")
        }
        return part
    }

    /// Entry bytes held at once while redoing.
    private static let partBytesMax = 4 << 20

    /// The consensus core as the log says it was.
    func restore(
        _ settings: ReplicaSettings, preVote: Bool = true
    ) throws(StorageError) -> RaftNode {
        try checkCluster(settings.identity)
        // Else the first checkpoint would fail on it, minutes after each start.
        try pages.rewriteUnreadableSlot()
        let own = MemberID(settings.identity.memberID)
        var restored = Restored(membership: try membership(settings.initialMembers))
        let vote = recovered.hardState.vote
        restored.hardState = HardState(
            term: Term(recovered.hardState.term), vote: vote == 0 ? nil : MemberID(vote),
            commit: LogIndex(recovered.hardState.commit))
        #if SIMULATION
            if ServerBug.voteForgotten.isPlanted { restored.hardState.vote = nil }
        #endif
        restored.compactedThrough = LogIndex(min(recovered.firstIndex - 1, base.index.rawValue))
        restored.base = base
        restored.entries = entries
        restored.applied = base.index
        var configuration = Raft.Configuration(id: own, seed: settings.seed)
        configuration.preVote = preVote
        configuration.heartbeatTicks = ReplicaSettings.ticksPerHeartbeat
        configuration.electionTimeoutTicks = max(
            ReplicaSettings.ticksPerHeartbeat + 1,
            Int(settings.electionTimeoutMilliseconds / settings.tickMilliseconds))
        configuration.electionJitterTicks = configuration.electionTimeoutTicks
        // Shorter heartbeats make no leader quicker: a batch of requests may take a part of this time.
        let given = Int(settings.failoverTimeoutMilliseconds)
        let threshold = given > 0 ? given : ReplicaSettings.suspicionMillisecondsMin
        let suspicion = max(
            ReplicaSettings.ticksPerHeartbeat * 5 / 2, threshold / Int(settings.tickMilliseconds))
        if preVote, settings.fastFailover, suspicion <= configuration.electionTimeoutTicks {
            configuration.suspicionTicks = suspicion
        }
        configuration.failureDetector = settings.makeDetector?(configuration)
        configuration.limits.appendBytesMax = settings.appendBytesMax
        configuration.limits.inflightBytesMax = settings.memory.replicationWindowBytes
        configuration.limits.retainedBytesMax = settings.memory.retainedEntryBytes
        configuration.limits.uncommittedBytesMax = ReplicaLimits.logQueueBytesMax
        // The parts of a batch stay unapplied until the last one arrives, so a lower bound could stop the cluster.
        configuration.limits.unappliedBytesMax = ReplicaLimits.logQueueBytesMax
        return RaftNode(configuration: configuration, restoring: restored)
    }

    /// Refuses tables that name another cluster than the directory does: a recovery was interrupted.
    private func checkCluster(_ identity: Identity) throws(StorageError) {
        guard pages.committedState.pageCount > 0 else { return }
        let stored: Int64?
        do throws(StorageError) {
            stored = try LoopStore(pages: pages) { _ in }.read { (reader, _) throws(StorageError) in
                try MetaTable(connection: reader.connection).value(.clusterID)
            }
        } catch {
            // As below: a member with damaged tables listens until it is repaired.
            guard Corruption(error) != nil else { throw error }
            return
        }
        guard let stored, UInt64(bitPattern: stored) != identity.clusterID else { return }
        throw .unfinished(directory: directoryPath)
    }

    /// Who takes part as of what is applied: as the table says, once there is one.
    ///
    /// Nobody, if the table is damaged: the member then votes for nobody but listens, until it is repaired.
    private func membership(_ initialMembers: [MemberRow]) throws(StorageError) -> Membership {
        guard pages.committedState.pageCount > 0 else { return Membership(initialMembers) }
        do throws(StorageError) {
            return try LoopStore(pages: pages) { _ in }.read { (reader, _) throws(StorageError) in
                Membership(try MemberTable(connection: reader.connection).all())
            }
        } catch {
            guard Corruption(error) != nil else { throw error }
            return Membership(voters: [])
        }
    }
}
