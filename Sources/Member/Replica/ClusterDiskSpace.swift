// ClusterDiskSpace.swift: decides whether the disks needed to commit entries have free space; no other code does.
// Belongs here: that decision. Never here: measuring this disk (DiskSpaceMonitor.swift), refusing requests (Executor), the
// alarm (BackgroundWork). Event loops and members learn the result from `SharedStatus`, batches when they begin.
// Source: Operations.md, "Disk full".

internal import Raft
internal import Storage

/// The room on this disk, and what the other members say of theirs.
struct ClusterDiskSpace {
    private let own: MemberID
    private var space: DiskSpaceMonitor
    /// Other members whose disks are full, as far as they said so.
    private var fullMembers: [MemberID] = []
    /// Whether what grows the store is refused for want of space, here or on too many other members.
    private(set) var isFull = false
    /// Whether voters that have space can commit entries without the others.
    private(set) var canCommit = true

    init(of own: MemberID, _ space: DiskSpaceMonitor) {
        (self.own, self.space) = (own, space)
    }

    /// Whether this disk is full.
    var isLocalDiskFull: Bool { space.isFull }
    /// Whether the log waits for space: it tries again when this disk is looked at.
    var isLogFull: Bool { space.isLogFull }

    /// Looks at this disk if it is time.
    mutating func check(now: Tick, pages: PageStore, log: LogStore) throws(StorageError) {
        try space.check(now: now, pages: pages, log: log)
    }

    /// This disk's free space, as other members are told.
    var spareBytes: UInt64? { space.spareBytes }

    /// Whether there is space for a batch; one that fits into an entry may use the log's reserve.
    ///
    /// A larger one that stopped halfway for lack of space would block the smaller deletions that could free some.
    ///
    /// - Parameter hasQuorum: whether a quorum has so many bytes free.
    func hasSpaceForBatch(
        of byteCount: Int, entryBytesMax: Int, hasQuorum: (UInt64) -> Bool
    ) throws(StorageError) -> Bool {
        guard byteCount > entryBytesMax else { return true }
        // The log, and the pages that the next checkpoint adds.
        let needed = UInt64(4 * byteCount) + DiskSpaceMonitor.reserveBytes
        let free = try space.freeBytes()
        return !isFull && free >= needed && hasQuorum(needed)
    }

    /// The log has found no space since the last look.
    mutating func noteLogFull() { space.noteLogFull() }

    /// Notes what a member says of its disk.
    mutating func note(_ member: MemberID, isFull: Bool) {
        guard isFull != fullMembers.contains(member) else { return }
        if isFull {
            fullMembers.append(member)
        } else {
            fullMembers.removeAll { $0 == member }
        }
    }

    /// Whether a member's disk is full.
    func isFull(_ member: MemberID) -> Bool {
        member == own ? space.isFull : fullMembers.contains(member)
    }

    /// Whether this disk is nearly full, or that of any of these members is full.
    func isAnyNearlyFull(of members: [MemberRow]) -> Bool {
        space.isNearlyFull
            || fullMembers.contains { full in members.contains { $0.id == full.rawValue } }
    }

    /// Decides whether what grows the store is refused; true if that is news.
    ///
    /// Also for the disks of others: entries that no quorum has room for would be committed no more, and then
    /// deletions, which make room, would not be either.
    ///
    /// - Parameter isUnresponsive: who has been silent for long. That matters only once the disk of a voter is full: then such
    ///   a one does not make up for it.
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
