// Archiver.swift: continuous backup: decides what is written to the archive next.
// Belongs here: its state, and when segments are due. Never here: chains (Archiver+Chains.swift), bases and retention
// (Archiver+Bases.swift), threads, clocks and retries (Server/Backup, the simulator).
// Source: Formats.md. The archiver reads only committed state, and the replica never waits for it.
// It appends segments (log files) to a chain, which is an unbroken log, and occasionally adds a base, which is a full
// copy of the database. The member that does this is the writer. A rollback puts the cluster back to older data.

package import Etcd
package import Member
package import Raft
package import Storage

package struct ArchiverSettings: Sendable {
    /// The recovery point objective (RPO): the longest that a committed change may be missing from the archive.
    package var rpoMilliseconds: UInt64
    package var retentionSeconds: Int64
    /// The rate limit for writing a base; nil for no limit.
    package var bytesPerSecond: Int64?
    /// The archive's location, in the form that command-line tools accept.
    package var destination = ""
    /// This member's ID if it writes its own chain; `nobody` if successive leaders write a shared chain.
    package var member = MemberID.nobody
    /// When this process started, in seconds since 1970.
    package var startSecond: Int64 = 0
    // Only tests and the simulator lower these sizes.
    var segmentBytes = 4 << 20
    var partPages = ArchivePart.pagesMax
    /// A new base is started because of log growth only after at least this many bytes of log.
    var logBytesPerBaseMin = 256 << 20

    package init(rpoMilliseconds: UInt64, retentionSeconds: Int64, bytesPerSecond: Int64? = nil) {
        self.rpoMilliseconds = rpoMilliseconds
        self.retentionSeconds = retentionSeconds
        self.bytesPerSecond = bytesPerSecond
    }

    package var pollMilliseconds: UInt64 { min(max(1, rpoMilliseconds / 10), 1000) }
    /// How long a change is buffered; the rest of the RPO is left for polling and uploading.
    var bufferMilliseconds: UInt64 { rpoMilliseconds * 6 / 10 }
}

/// An event to report to the operator.
package enum ArchiveEvent: Equatable {
    case resumed(ChainName, revision: Int64)
    case started(ChainName)
    /// Revisions after `after` (nil if unknown) cannot be restored until the next base is complete.
    case gap(after: Int64?, reason: String)
    /// Other writers are writing these chains concurrently with this member's chain.
    case conflict([ChainName])
    case wroteSegment(revision: Int64, byteCount: Int)
    case wroteBase(revision: Int64, byteCount: Int)
    /// Writing a new base failed, but the chain still has an older base.
    case baseFailed(ArchiveError)
    case removalFailed(ArchiveError)
}

/// Writes a member's committed changes to an archive; confined to one thread.
package final class Archiver {
    /// The time and Raft status at the start of a step.
    package struct StepContext {
        let now: Tick
        let clocks: ClockReading
        /// Whether this member is the only voter, so that it can neither lag nor be deposed.
        let isSoleVoter: Bool
        /// Whether this member knows a leader and applies its entries; otherwise it may lag behind the cluster.
        let hasLeader: Bool

        package init(now: Tick, clocks: ClockReading, status: SharedStatus) {
            self.now = now
            self.clocks = clocks
            isSoleVoter = status.raft.leadsAsSoleVoter
            hasLeader = status.raft.leader != nil && !status.appends.isStalled
        }
    }

    let settings: ArchiverSettings
    let store: any ArchiveStore
    let pages: PageStore
    let log: LogStore
    let report: (ArchiveEvent) -> Void
    private let reader: LoopStore
    private var generator: SeededGenerator
    /// Distinguishes this process from every other writer, including one with a copy of its data directory.
    let token: UInt64
    private var clock = RevisionClock()
    /// The time of this step, in seconds since 1970; nil while the wall clock is not trusted.
    private(set) var trustedSecond: Int64?
    /// `trustedSecond`, or else an estimate based on the last trusted reading of the clock.
    private(set) var second: Int64 = 0
    /// The chain being written; nil while this member is not the writer.
    var chain: OpenChain?
    var chainAheadSince: Tick?
    /// The time of the oldest change that the chain lacked when this member resumed it; nil once caught up.
    var behindSince: Int64?
    /// The name chosen for a new chain whose creation failed, kept for the next attempt.
    var unstartedChain: ChainName?
    /// The last state that this process wrote to a chain, or found there and verified against its own log.
    var ownEnd: (chain: ChainName, position: ArchivePosition)?
    /// Whether this process may have been reverted to a VM snapshot.
    ///
    /// The evidence is that the chain has this process's token, but also segments that it does not remember writing.
    var mayBeReverted = false
    /// When this process detected a rollback of the cluster's data, in seconds since 1970; 0 if it has not.
    var rollbackSecond: Int64 = 0
    /// The chain that has already been reported as missing.
    var missingChain: String?
    /// The total running time of the archive's writers, and the monotonic clock, when counting began; both in ms.
    var ageOrigin: (age: Int64, monotonic: Int64)?
    var nextPartAt = Tick(milliseconds: 0)
    var isRetentionDue = false
    /// Paths to remove, in reverse order.
    var pathsToRemove: [String] = []
    /// When the archive last had every committed change; nil if it has lagged since this member became the writer.
    package private(set) var completeAt: Tick?

    /// The writer's state for its current chain.
    struct OpenChain {
        var tail: LogTail
        /// The newest usable base.
        var base: BaseName?
        var baseCheckedAt: Tick?
        var upload: BaseUpload?
        /// Whether `startBaseIfDue` needs to run again.
        var mayNeedBase = false
        var logBytesSinceBase = 0
        var bufferedSince: Tick?
        /// How many bases operators had requested when `base` began; a higher count asks for a new base.
        var baseRequests: UInt64 = 0
        /// The clock jumps already stored in the chain.
        var jumps: [ClockJump] = []
        /// Whether this process has written its token to the chain's `WriterMark`.
        var isClaimed = false
        /// Whether this chain was started because the previous chain has changes that this member lacks.
        var followsRollback = false
        /// Chains written by another copy of this cluster; either may be the original, so this chain replaces none.
        var contested: [ChainName] = []
        /// Whether an operator's request started this chain to resolve a conflict.
        var isConfirmed = false
        /// The archive's chains at the last conflict check; nil if the next upload must check again.
        var lastConflictCheck: (names: [ChainName], seen: Tick)?
        /// Where each chain's log ended at the last conflict check, so that the next one lists only newer files.
        var listedEnds: [(name: ChainName, index: UInt64?)] = []
        var hasConflict = false

        var name: ChainName { tail.chain }
    }

    package init(
        _ settings: ArchiverSettings, store: any ArchiveStore, pages: PageStore, log: LogStore,
        seed: UInt64, report: @escaping (ArchiveEvent) -> Void
    ) {
        self.settings = settings
        self.store = store
        self.pages = pages
        self.log = log
        self.report = report
        reader = LoopStore(pages: pages) { _ in }
        generator = SeededGenerator(seed: seed)
        token = generator.next() | 1
    }

    /// The oldest index that the Raft log should keep for archiving; 0 (keep everything) until a chain is open.
    package var firstNeededIndex: LogIndex {
        LogIndex(chain.map { $0.tail.end.index - min($0.tail.end.index, 1) } ?? 0)
    }

    /// The progress to report to other members; `ArchiveMonitor` fills in the writer's ID and the current lag.
    ///
    /// Until then, its lag covers only the changes that were missing when this member resumed the chain.
    package var progress: ArchiveProgress {
        .with { progress in
            progress.rpoMilliseconds = settings.rpoMilliseconds
            guard let chain else { return }
            progress.lagMilliseconds = 1000 * UInt64(clamping: second - (behindSince ?? second))
            progress.chain = chain.name.text
            progress.hasConflict = chain.hasConflict
            guard chain.base != nil else { return }
            progress.revision = chain.tail.end.revision
            progress.hash = chain.tail.end.hash
            progress.index = chain.tail.end.index
            progress.baseRequests = chain.baseRequests
        }
    }

    /// The request that updates the cluster's replicated record of its archive; nil if the record is up to date.
    package func registration(replacing record: ArchiveRecord) -> ArchiveRequest? {
        // Do not wait for the new base: `martlet undo` checks `rollbackSecond`, and often runs right after a rollback.
        if rollbackSecond > record.rollbackSecond {
            var request = ArchiveRequest(.recordRollback)
            request.rollbackSecond = rollbackSecond
            return request
        }
        guard chain?.base != nil, let name = chain?.name.text else { return nil }
        guard settings.member == .nobody else {
            return record.hasMemberChains ? nil : ArchiveRequest(.registerMemberChain)
        }
        guard (record.location, record.chain) != (settings.destination, name) else { return nil }
        return ArchiveRequest(.register, location: settings.destination, chain: name)
    }

    /// Forgets the open chain, so that a later step resumes a chain or starts a new one.
    package func suspend() {
        chain = nil
        chainAheadSince = nil
        completeAt = nil
        pathsToRemove = []
    }

    /// Does a bounded amount of work and returns true if more is ready; may be called again after an error.
    ///
    /// - Parameter isLast: whether this member is about to stop writing; the step then only flushes the buffered log.
    package func step(at context: StepContext, isLast: Bool = false) throws(ArchiveError) -> Bool {
        trustedSecond = clock.evaluate(context.clocks).second
        second = trustedSecond ?? clock.estimate(context.clocks)
        do throws(ArchiveError) {
            let isComplete = StoreAccess(header: pages.committedState.header) != .incomplete
            if chain == nil, !isLast, isComplete { try resume(at: context) }
            guard chain != nil else { return false }
            // Read the index first, so that a change of the timeline up to it cannot be missed.
            let committed = pages.committedState.logIndex
            if try record().timeline != chain?.name.timeline {
                return try finishTimeline(at: context)
            }
            let hasMoreLog = try archiveLog(through: committed, at: context, isUrgent: isLast)
            guard !isLast, chain != nil else { return hasMoreLog }
            return try attemptBase(at: context) || removeObsoleteFiles() || hasMoreLog
        } catch .missing(let file) {
            if let chain {
                report(.gap(after: chain.tail.end.revision, reason: "\(file) was removed"))
                missingChain = chain.name.text
            }
            suspend()
            throw .missing(file: file)
        } catch {
            if !isLast { removeAfterFailure(error, at: context) }
            throw error
        }
    }

    /// Records that the chain has every change up to now; called when a sole voter stops.
    package func confirmEnd(at context: StepContext) throws(ArchiveError) {
        // A standby cannot know that its source had no later changes.
        guard context.isSoleVoter, StoreAccess(header: pages.committedState.header) == .readWrite,
            let chain, chain.base != nil,
            chain.tail.end.hash == pages.committedState.databaseHash,
            let second = clock.evaluate(context.clocks, newest: chain.tail.end.second).second
        else { return }
        try WriterMark(token: token, hash: chain.tail.end.hash, completeSecond: second)
            .write(to: chain.name, in: store)
    }

    // MARK: the log

    /// Archives the last entries of a timeline that a standby has left, and then closes its chain.
    private func finishTimeline(at context: StepContext) throws(ArchiveError) -> Bool {
        let next = LogIndex(max(1, try reading(StandbyRecord.init(storedOn:)).timelineIndex))
        if try !archiveLog(through: next.previous, at: context, isUrgent: true) {
            suspend()
            ownEnd = nil
            unstartedChain = nil
        }
        return true
    }

    /// Buffers new entries and writes a segment if one is due; returns true if more entries are waiting.
    private func archiveLog(through committed: LogIndex, at context: StepContext, isUrgent: Bool)
        throws(ArchiveError) -> Bool
    {
        #if SIMULATION
            let committed =
                ServerBug.archivesUncommitted.isPlanted ? LogIndex(log.lastIndex) : committed
        #endif
        let isContiguous = try chain?.tail.collect(
            from: log, through: committed, bytesMax: settings.segmentBytes, clock: second)
        guard
            let (isEmpty, isFull) = chain.map({
                ($0.tail.isEmpty, $0.tail.isFull(bytesMax: settings.segmentBytes))
            })
        else { return false }
        if !isEmpty {
            let since = chain?.bufferedSince ?? context.now
            chain?.bufferedSince = since
            // Write at once if `ArchiveRecord` has changed since the chain's end, as after a request for a base.
            let isRequested = try record().index > chain?.tail.end.index ?? .max
            // The next writer needs the chain's last entry, and after a snapshot a member has only later ones.
            let isInSnapshot = pages.sentSnapshotIndex >= chain?.tail.end.index ?? .max
            let isAwaited =
                isUrgent || isInSnapshot || isRequested || isContiguous == false
                || chain?.upload?.hasAllParts == true
            guard isFull || isAwaited || context.now.since(since) >= settings.bufferMilliseconds
            else {
                return false
            }
            guard try ownsChain(claiming: !isUrgent) else {
                suspend()
                return !isUrgent
            }
            try writeSegment(age: age(at: context))
            if !isUrgent { try checkDestination(at: context) }
        }
        guard let chain else { return false }
        if isContiguous == false, !isUrgent {
            try startChain(at: context, followsRollback: false)
            report(.gap(after: chain.tail.end.revision, reason: Self.releasedReason))
        } else if chain.tail.cursor >= committed, chain.base != nil, context.hasLeader {
            completeAt = context.now
            behindSince = nil
        }
        return isFull
    }

    private func writeSegment(age: Int64) throws(ArchiveError) {
        try writeJumps()
        guard var tail = chain?.tail else { return }
        let byteCount = try tail.write(to: store, times: reader, age: age)
        chain?.tail = tail
        if chain?.base != nil { ownEnd = (tail.chain, tail.end) }
        chain?.bufferedSince = nil
        chain?.mayNeedBase = true
        chain?.logBytesSinceBase += byteCount
        report(.wroteSegment(revision: tail.end.revision, byteCount: byteCount))
    }

    /// Writes the wall-clock jumps that the chain lacks; call it before writing a file whose times they affect.
    func writeJumps() throws(ArchiveError) {
        guard let (name, known) = chain.map({ ($0.name, $0.jumps) }) else { return }
        let jumps = try reading { (connection) throws(StorageError) in
            try RevisionTimes(connection: connection).jumps()
        }
        for jump in jumps where !known.contains(jump) {
            guard !jump.isRetracted || known.contains(where: jump.isSame) else { continue }
            let path = name.path + ClockJump.folder + jump.name
            try store.write(path, ArchiveFile.seal([], as: path))
            chain?.jumps.append(jump)
        }
    }

    // MARK: the local database

    func nonce() -> UInt32 { UInt32(truncatingIfNeeded: generator.next()) }

    func reading<Result>(
        _ body: (Connection) throws(StorageError) -> Result
    ) throws(ArchiveError) -> Result {
        try archiving { () throws(StorageError) in
            try reader.read { (keys, _) throws(StorageError) in try body(keys.connection) }
        }
    }

    /// The cluster's replicated record of its archive; empty if there is no database yet.
    func record() throws(ArchiveError) -> ArchiveRecord {
        guard pages.committedState.pageCount > 0 else { return .empty }
        return try reading(ArchiveRecord.init(storedOn:))
    }

    /// The newest recorded time at or before `revision`, and whether it was recorded for that very revision.
    func label(of revision: Int64) throws(ArchiveError) -> (second: Int64, isExact: Bool) {
        let span = try reading { (connection) throws(StorageError) in
            try RevisionTimes(connection: connection).span(atOrBefore: revision)
        }
        return (span?.second ?? 0, span?.last ?? 0 >= revision)
    }
}
