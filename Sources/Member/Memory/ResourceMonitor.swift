// ResourceMonitor.swift: tracks the memory and disk space of this member and its peers.
// Belongs here: whether writes must wait or be refused. Never here: the rules for each resource (PageMemory.swift,
// ClusterDiskSpace.swift, ClusterCapacity.swift).

internal import Etcd
internal import Raft
internal import Storage

/// Owns what is known about memory, disk space and the quota.
///
/// A parameter `leadingSince` is the time at which this member became the leader, and nil on a follower.
final class ResourceMonitor: ReplicaPart {
    let context: ReplicaContext
    private(set) var diskSpace: ClusterDiskSpace
    /// Tracks the memory used by page versions.
    let pageMemory: PageMemory
    /// The memory limits and free disk space of the other members.
    private(set) var capacity: ClusterCapacity
    /// Set when writes wait for a checkpoint to free memory; cleared by `takeCheckpointRequest`.
    private var wantsCheckpoint = false
    /// The compacted revision at the last batch, by which a new compaction is recognized.
    private var noticedCompaction: Int64?
    private var quotaMonitor = QuotaMonitor()
    private var readers = ReaderPrecedence()

    init(_ context: ReplicaContext, space: DiskSpaceMonitor) {
        self.context = context
        diskSpace = ClusterDiskSpace(of: context.node.id, space)
        pageMemory = PageMemory(of: context.pages, bytesMax: context.settings.overlayBytesMax)
        capacity = ClusterCapacity(context.settings.memory)
    }

    /// Records what a peer reports about its resources.
    func note(_ stamp: SenderStamp, of member: MemberID) {
        diskSpace.note(member, isFull: stamp.isDiskFull)
        readers.note(
            hasReader: stamp.hasLongReader, on: member,
            expires: now.advanced(milliseconds: settings.electionTimeoutMilliseconds))
        if stamp.capacity != MemberCapacity() {
            capacity.note(stamp.capacity, of: member, among: node.membership.members)
        }
    }

    /// Forgets the members that were removed.
    func keepOnly(_ members: [MemberID]) { capacity.keepOnly(members) }

    // MARK: memory

    /// Whether the batch that follows one begun at `lastBegun` must wait for checkpoints to catch up.
    func delaysBatch(after lastBegun: Tick) -> Bool {
        let throttleBytes = capacity.budget.throttleBytes(databaseBytes: pages.tipState.byteCount)
        guard pageMemory.delaysBatch(after: now.since(lastBegun), throttleBytes: throttleBytes)
        else { return false }
        wantsCheckpoint = true
        return true
    }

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

    /// Checks whether this member has a long read that bulk work would endanger, which its messages then announce.
    func checkReaders() {
        let hasReader = pages.hasLongReader && pages.overlayBytes >= settings.memory.yieldBytes
        if status.resources.hasLongReader != hasReader {
            status.resources.hasLongReader = hasReader
        }
        readers.update(hasLocalReader: hasReader, now: now)
    }

    /// Whether bulk work has to wait for a long read on some member.
    ///
    /// It does not wait while writes depend on the space that it frees.
    func yieldsToReaders(on executor: Executor, isCompacting: Bool) -> Bool {
        let yields =
            readers.yields && !executor.hasQuotaAlarm
            && !(isCompacting && executor.hasFullPrefix(at: now))
            && !diskSpace.isFull
            && status.published.bytesInUse <= executor.settings.quotaBytes.map(QuotaThresholds.low)
                ?? .max
        if yields, executor.compacted > noticedCompaction ?? .max {
            output.report(.compactionPaused(revision: executor.compacted))
        }
        noticedCompaction = executor.compacted
        return yields
    }

    // MARK: disk space

    func noteLogFull() { diskSpace.noteLogFull() }

    /// Warns if the database has just come near its quota; returns whether it has.
    func reportIfNearQuota() -> Bool {
        let flag = settings.executor.quotaBytes.map(QuotaThresholds.configured)
        guard let quota = status.settings.quotaBytes(or: flag).map(QuotaThresholds.limit),
            quotaMonitor.crossesWarningThreshold(quota, bytesInUse: status.published.bytesInUse)
        else { return false }
        output.report(.quotaNear(bytesInUse: status.published.bytesInUse, quota: quota))
        return true
    }

    /// Checks free disk space, and decides whether requests that grow the store must be refused.
    ///
    /// - Returns: whether that decision, `diskSpace.isFull`, has changed.
    func checkDiskSpace(leadingSince: Tick?) throws(StorageError) -> Bool {
        try diskSpace.check(now: now, pages: pages, log: log)
        status.resources.capacity = MemberCapacity(
            settings.memory, freeDiskBytes: diskSpace.spareBytes)
        if status.resources.isDiskFull != diskSpace.isLocalDiskFull {
            status.resources.isDiskFull = diskSpace.isLocalDiskFull
            output.report(.diskFull(diskSpace.isLocalDiskFull))
        }
        return diskSpace.decide(by: node.membership.voters) {
            isUnresponsive($0, leadingSince: leadingSince)
        }
    }

    /// Whether a quorum of voters is reachable and has this much free disk space, as far as is known.
    func hasQuorum(withFreeBytes bytes: UInt64, leadingSince: Tick?) -> Bool {
        let voters = node.membership.voters
        let able = voters.count {
            $0 == node.id
                || !capacity.lacks(diskBytes: bytes, $0)
                    && !isUnresponsive($0, leadingSince: leadingSince)
        }
        return able > voters.count / 2
    }

    /// Returns whether this leader has not heard from a voter for one to two election timeouts.
    private func isUnresponsive(_ voter: MemberID, leadingSince: Tick?) -> Bool {
        // A new leader has not had time to hear from its followers.
        guard let since = leadingSince,
            now.since(since) > settings.electionTimeoutMilliseconds,
            let progress = node.progress(of: voter)
        else { return false }
        return !progress.isActive
    }
}
