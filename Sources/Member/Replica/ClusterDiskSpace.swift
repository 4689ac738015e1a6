// ClusterDiskSpace.swift: decides whether the disks needed to commit entries have free space.
// Belongs here: that decision. Never here: measuring this disk (DiskSpaceMonitor.swift), refusing requests (Executor),
// the alarm (BackgroundWork). A batch gets the decision at its start; `ResourceStatus` shows only the local disk.
// Source: Troubleshooting.md, "Disk full".

internal import Etcd
internal import Raft
internal import Storage

/// The free space on the local disk, and the disk status that the other members report.
struct ClusterDiskSpace {
    private let own: MemberID
    private var space: DiskSpaceMonitor
    private var fullMembers: [MemberID] = []
    /// Whether writes that grow the store are refused, because the local disk or too many peers' disks are full.
    private(set) var isFull = false
    /// Whether the voters that have free space still form a quorum.
    private(set) var canCommit = true

    init(of own: MemberID, _ space: DiskSpaceMonitor) {
        self.own = own
        self.space = space
    }

    var isLocalDiskFull: Bool { space.isFull }
    /// Whether the log is waiting for space; it retries at the next `check`.
    var isLogFull: Bool { space.isLogFull }

    mutating func check(now: Tick, pages: PageStore, log: LogStore) throws(StorageError) {
        try space.check(now: now, pages: pages, log: log)
    }

    /// The local free space that is announced to peers.
    var spareBytes: UInt64? { space.spareBytes }

    /// Whether the local disk and a quorum have space for a batch.
    ///
    /// A batch that fits in one log entry always passes, and may use the space that the log holds in reserve. A larger
    /// one is checked: if it ran out of space halfway, it would block the deletions that could free space.
    ///
    /// - Parameter hasQuorum: whether a quorum has the given number of bytes free.
    func hasSpaceForBatch(
        of byteCount: Int, entryBytesMax: Int, hasQuorum: (UInt64) -> Bool
    ) throws(StorageError) -> Bool {
        guard byteCount > entryBytesMax else { return true }
        // The factor of 4 covers the log and the pages that the next checkpoint adds.
        let needed = UInt64(4 * byteCount) + DiskSpaceMonitor.reserveBytes
        let free = try space.freeBytes()
        return !isFull && free >= needed && hasQuorum(needed)
    }

    /// Records that the log has run out of space since the last `check`.
    mutating func noteLogFull() { space.noteLogFull() }

    mutating func note(_ member: MemberID, isFull: Bool) {
        guard isFull != fullMembers.contains(member) else { return }
        if isFull {
            fullMembers.append(member)
        } else {
            fullMembers.removeAll { $0 == member }
        }
    }

    func isFull(_ member: MemberID) -> Bool {
        member == own ? space.isFull : fullMembers.contains(member)
    }

    func isAnyNearlyFull(of members: [MemberRow]) -> Bool {
        space.isNearlyFull
            || fullMembers.contains { full in members.contains { $0.member == full } }
    }

    /// Recomputes `isFull` and `canCommit`; returns whether `isFull` changed.
    ///
    /// Peers' disks count too: an entry that no quorum can store would never commit, and would block the deletions that
    /// free space.
    ///
    /// - Parameter isUnresponsive: whether a member has long been unresponsive. Once any voter's disk is full, such
    ///   members do not count toward the quorum that has space.
    mutating func decide(by voters: [MemberID], isUnresponsive: (MemberID) -> Bool) -> Bool {
        canCommit = true
        if voters.contains(where: { isFull($0) }) {
            canCommit = voters.count { !isFull($0) && !isUnresponsive($0) } > voters.count / 2
        }
        let was = isFull
        isFull = isLocalDiskFull || !canCommit
        return isFull != was
    }
}
