// DiskSpaceMonitor.swift: checks that the disk has space for the store's pending writes.
// Belongs here: the calculation. Never here: refusing requests (Executor), the alarm (BackgroundWork).
// Source: Troubleshooting.md, "Disk full": a full disk refuses writes cleanly, before anything is half written.

internal import Etcd
package import Storage

/// Polls the file system's free space; part of the replica loop.
///
/// Log segments are preallocated, so the risk is the next checkpoint, which writes new pages to the database file. As
/// long as that growth and a reserve fit, no write can fail halfway on a full disk.
package struct DiskSpaceMonitor {
    /// Space kept free for files other than the database, beyond what the next checkpoint needs.
    package static let reserveBytes: UInt64 = 8 << 20
    /// A disk that was full counts as having space again only when this much more is free.
    static let hysteresisBytes: UInt64 = 4 << 20
    /// Optional work that grows the database stops this far from a full disk, because free space is only polled.
    static let marginBytes: UInt64 = 32 << 20
    /// If the log has less preallocated space than this and cannot get more, writes that add data are refused.
    static let logBytesMin = 24 << 20
    static let checkMilliseconds: UInt64 = 200

    private let disk: any Disk
    private let directory: String
    private var nextCheck = Tick(milliseconds: 0)
    private(set) var isFull = false
    /// Free bytes at the last check, minus the growth of the next checkpoint; nil before the first check.
    private(set) var spareBytes: UInt64?
    /// Whether the disk is full or within `marginBytes` of it.
    private(set) var isNearlyFull = false
    /// Whether the log has no disk space left; while this is true, each `check` has the log retry its allocation.
    private(set) var isLogFull = false

    package init(disk: any Disk, directory: String) {
        self.disk = disk
        self.directory = directory
    }

    package mutating func noteLogFull() { isLogFull = true }

    /// Whether the log cannot grow and its remaining space must be reserved for deletions.
    static func isLow(_ space: LogSpace) -> Bool {
        space.hasReleasedSpare || !space.canAccept(logBytesMin)
    }

    func freeBytes() throws(StorageError) -> UInt64 {
        do throws(DiskError) {
            return try disk.freeBytes(directory)
        } catch {
            throw .disk(error)
        }
    }

    /// Updates the state if a check is due.
    mutating func check(now: Tick, pages: PageStore, log: LogStore) throws(StorageError) {
        guard nextCheck <= now else { return }
        nextCheck = now.advanced(milliseconds: Self.checkMilliseconds)
        let free = try freeBytes()
        let tip = UInt64(pages.tipState.pageCount)
        let inFile = UInt64(pages.checkpointState.pageCount)
        let growth = tip > inFile ? (tip - inFile) * UInt64(PageLimits.pageBytes) : 0
        let needed = growth + Self.reserveBytes + (isFull ? Self.hysteresisBytes : 0)
        spareBytes = free - min(free, growth)
        let space = log.space
        isFull = free < needed || Self.isLow(space)
        isNearlyFull = isFull || free < needed + Self.marginBytes
        isLogFull = space.isFull
        if space.isFull { log.retry() }
    }
}
