// OpenedStore.swift: opens a data directory's store and recovers it to the last entry known to be committed.
// Belongs here: the order of recovery. Never here: formats (Storage), committing later entries (Raft).
// Source: Replication.md, "Crash recovery". Nothing is served until log replay has repaired an interrupted checkpoint.

internal import Etcd
internal import Raft
package import Storage

/// The log and the page store after crash recovery.
package struct OpenedStore {
    package let log: LogStore
    package let pages: PageStore
    /// The log's contents after opening it and installing any pending snapshot.
    package let recovered: RecoveredLog
    /// An incomplete write left by a crash, which was truncated from the log.
    package let tornTail: TornTail?
    /// The corruption that was found in already checkpointed log entries, if any; those entries were discarded.
    package let logCorruption: StorageError?
    /// The outcome of installing a snapshot that was fetched before this start.
    package let installed: SnapshotInstallation
    /// The cluster's incarnation; 0 if none is assigned yet or the table is corrupt.
    package let incarnation: UInt64
    private let directoryPath: String
    private let entries: [Entry]
    private let base: EntryID

    /// Each entry patches a few pages, so these may take a second of single reads from a cloud volume.
    private static let longRedoEntriesMin: UInt64 = 500

    /// Opens the log and the page store, installs any complete snapshot, and applies entries known to be committed.
    ///
    /// - Parameters:
    ///   - disk: the directory's disk, or a wrapper around it.
    ///   - seed: the salt for the checksums of a newly created log.
    ///   - segmentBytes: the size of new segments of the log.
    ///   - recordsLastSegment: whether a marker file names the newest log segment, so that its loss is detected.
    ///   - recordsBound: whether a file records how far the log may reach, so that the next start reads less.
    ///   - beforeLongRedo: called before so many entries are replayed that the database file is worth preloading.
    package init(
        directory: DataDirectory, disk: any Disk, seed: UInt64,
        segmentBytes: Int = Storage.LogLimits.segmentBytes, recordsLastSegment: Bool = false,
        recordsBound: Bool = false, options: PageStoreOptions = PageStoreOptions(),
        beforeLongRedo: (PageStore) -> Void = { _ in }
    ) throws(StorageError) {
        directoryPath = directory.path
        let found: RecoveredLog
        var logOptions = LogOptions(
            salt: seed, segmentBytes: segmentBytes, queueBytesMax: ReplicaLimits.logQueueBytesMax,
            freeBytesKept: DiskSpaceMonitor.reserveBytes)
        logOptions.recordsLastSegment = recordsLastSegment
        logOptions.recordsBound = recordsBound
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
        let known = min(recovered.hardState.commit, recovered.lastIndex)
        let committed = LogIndex(max(known, pages.recoveryIndex ?? 0, checkpoint))
        var first = LogIndex(checkpoint).next
        #if SIMULATION
            if ServerBug.redoSkipsEntry.isPlanted, first < committed { first = first.next }
        #endif
        if committed.rawValue - checkpoint >= Self.longRedoEntriesMin { beforeLongRedo(pages) }
        if try Self.redo(log, pages, from: first, through: committed) { try pages.finishRecovery() }
        let rest = try Self.read(
            log, from: pages.committedState.logIndex.next, through: LogIndex(recovered.lastIndex))
        log.dropCache()
        entries = try rest.map { (entry) throws(StorageError) in try Entry(entry) }
        base = EntryID(term: Term(pages.committedState.term), index: pages.committedState.logIndex)
        incarnation = try LoopStore(pages: pages) { _ in }.incarnation()
    }

    /// Whether this member has no entries and has never seen a term.
    package var isBlank: Bool {
        recovered.lastIndex == 0 && recovered.hardState.term == 0 && base.index == .zero
    }

    /// Whether this member has applied nothing, and its log has at most the entry that creates the tables.
    ///
    /// An initial member in this state cannot know whether the other members have completed the bootstrap without it.
    package var isUndecided: Bool {
        base.index == .zero && entries.count { !$0.payload.isEmpty } <= 1
    }

    /// Whether the log has changes, committed or not, that the database file lacks.
    package var hasChangesInLog: Bool {
        pages.committedState.databaseHash != pages.checkpointState.databaseHash
            || entries.contains { $0.kind != .noop }
    }

    /// Applies the entries that are not known to be committed; returns their number.
    ///
    /// Only for a stopped member: the cluster may have discarded these entries.
    /// - Parameter hasDiverged: whether the log may end with entries of another history, which are left out.
    package func applyUncommitted(hasDiverged: Bool = false) throws(StorageError) -> Int {
        var parts = BatchParts()
        for (position, entry) in entries.enumerated() {
            do throws(StorageError) {
                try Self.publish(entry, &parts, on: pages)
            } catch {
                guard case .corrupt = error, hasDiverged else { throw error }
                pages.discard(after: pages.committedState.index)
                return position
            }
        }
        return entries.count
    }

    /// Replays committed entries, stopping early if the database is corrupt.
    ///
    /// After such a stop, the running member fetches intact pages from a peer; a single-node cluster exits instead
    /// (`CorruptionMonitor.applyUnlessCorrupt`).
    /// - Returns: whether replay reached `last`. A batch whose entries continue beyond `last` is not applied here.
    private static func redo(
        _ log: LogStore, _ pages: PageStore, from first: LogIndex, through last: LogIndex
    ) throws(StorageError) -> Bool {
        var next = first
        var parts = BatchParts()
        while next <= last {
            for entry in try part(of: log, from: next, through: last) {
                do throws(StorageError) {
                    try publish(Entry(entry), &parts, on: pages)
                } catch {
                    // Corruption is fatal while a checkpoint is being redone: its torn pages must not be served.
                    guard Corruption(error) != nil, !pages.isRecovering else { throw error }
                    pages.discard(after: pages.committedState.index)
                    return false
                }
                next = LogIndex(entry.index).next
            }
        }
        return true
    }

    private static func publish(_ entry: Entry, _ parts: inout BatchParts, on pages: PageStore)
        throws(StorageError)
    {
        guard let earlier = parts.add(entry) else { return }
        for part in earlier { try pages.apply(part) }
        try pages.apply(entry)
        pages.publish(through: entry.id.index.rawValue, term: entry.id.term.rawValue)
    }

    private static func read(
        _ log: LogStore, from first: LogIndex, through last: LogIndex
    ) throws(StorageError) -> [LogEntry] {
        var entries: [LogEntry] = []
        while first.advanced(by: entries.count) <= last {
            entries += try part(of: log, from: first.advanced(by: entries.count), through: last)
        }
        return entries
    }

    private static func part(
        of log: LogStore, from first: LogIndex, through last: LogIndex
    ) throws(StorageError) -> [LogEntry] {
        let first = first.rawValue
        let last = last.rawValue
        guard let part = try log.entries(from: first, through: last, maxBytes: partBytesMax),
            !part.isEmpty
        else {
            throw .corrupt(file: "log", offset: first, reason: "entry \(first) is missing")
        }
        return part
    }

    /// About how many bytes of entries are read from the log at a time.
    private static let partBytesMax = 4 << 20

    /// Creates the `RaftNode` from the recovered log.
    func restore(
        _ settings: ReplicaSettings, preVote: Bool = true
    ) throws(StorageError) -> RaftNode {
        try checkCluster(settings.identity)
        // If one of the two slots of `db.meta` is unreadable, rewrite it before the store moves past the loaded state.
        try pages.rewriteUnreadableSlot()
        let own = settings.identity.member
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
        // Executing a batch can delay the leader's heartbeats, so by default the fast failover threshold has a fixed
        // minimum, however short the heartbeat interval is.
        let given = Int(settings.failoverTimeoutMilliseconds)
        let threshold = given > 0 ? given : ReplicaSettings.failoverMillisecondsMin
        let detectionTicks = max(
            ReplicaSettings.ticksPerHeartbeat * 5 / 2, threshold / Int(settings.tickMilliseconds))
        if preVote, settings.fastFailover, detectionTicks <= configuration.electionTimeoutTicks {
            configuration.detectionTicks = detectionTicks
        }
        configuration.failureDetector = settings.makeDetector?(configuration)
        if let ticks = configuration.detectionTicks, !settings.isFailoverAdaptive {
            configuration.failureDetector = QuorumDetector(configuration, detectionTicks: ticks)
        }
        configuration.limits.appendBytesMax = settings.appendBytesMax
        configuration.limits.inflightBytesMax = settings.memory.replicationWindowBytes
        configuration.limits.retainedBytesMax = settings.memory.retainedEntryBytes
        configuration.limits.uncommittedBytesMax = ReplicaLimits.logQueueBytesMax
        // A batch can span many entries, which all stay unapplied until the last one arrives. Under a smaller limit, a
        // large batch might never complete, and the cluster would stall.
        configuration.limits.unappliedBytesMax = ReplicaLimits.logQueueBytesMax
        return RaftNode(configuration: configuration, restoring: restored)
    }

    /// Throws if the tables and the directory have different cluster IDs, as after an interrupted `martlet recover`.
    private func checkCluster(_ identity: Identity) throws(StorageError) {
        guard pages.committedState.pageCount > 0 else { return }
        let stored: Int64?
        do throws(StorageError) {
            stored = try LoopStore(pages: pages) { _ in }.read { (reader, _) throws(StorageError) in
                try MetaTable(connection: reader.connection).value(.clusterID)
            }
        } catch {
            // A member with corrupt tables must still start, so that it can be repaired from its peers.
            guard Corruption(error) != nil else { throw error }
            return
        }
        guard let stored, UInt64(bitPattern: stored) != identity.clusterID else { return }
        throw .unfinished(directory: directoryPath)
    }

    /// Returns the applied membership from the tables, or `initialMembers` if the database is empty.
    ///
    /// If the table is corrupt, the membership is empty: the member can vote, but cannot campaign.
    private func membership(_ initialMembers: [MemberRow]) throws(StorageError) -> Membership {
        guard pages.committedState.pageCount > 0 else { return Membership(initialMembers) }
        do throws(StorageError) {
            return try LoopStore(pages: pages) { _ in }.read { (reader, _) throws(StorageError) in
                try Membership(storedOn: reader.connection)
            }
        } catch {
            guard Corruption(error) != nil else { throw error }
            return Membership(voters: [])
        }
    }
}
