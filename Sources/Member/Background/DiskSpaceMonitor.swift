// DiskSpaceMonitor.swift: whether the disk can still take what the store will have to write.
// Belongs here: the sum. Never here: what is refused then (Executor), the alarm (BackgroundWork).
// Source: Operations.md, "Disk full": a full disk refuses writes cleanly, before anything is half written.

package import Storage

/// Looks at the file system now and then; part of the replica loop.
///
/// The log writes into segments prepared ahead, so what can run out is the space by which the next
/// checkpoint makes the database file grow. As long as that and a reserve are free, no write can meet a
/// full disk halfway.
package struct DiskSpaceMonitor {
    /// Kept free beyond what the next checkpoint needs: for the files beside the database.
    package static let reserveBytes: UInt64 = 8 << 20
    /// A disk that was full counts as having space again only when this much more is free.
    static let hysteresisBytes: UInt64 = 4 << 20
    /// Optional work that grows the database stops this far from a full disk: several looks at its full speed.
    static let marginBytes: UInt64 = 32 << 20
    /// Room prepared in the log below which, once no more can be had, nothing that grows is taken.
    static let logBytesMin = 24 << 20
    /// How often the file system is asked, in milliseconds.
    static let checkMilliseconds: UInt64 = 200

    private let disk: any Disk
    private let directory: String
    private var nextCheck = Tick(milliseconds: 0)
    private(set) var isFull = false
    /// What the last look found free beyond the growth of the next checkpoint; nil before the first.
    private(set) var spareBytes: UInt64?
    /// Whether the disk is full or within `marginBytes` of it.
    private(set) var isNearlyFull = false
    /// The log waits for space: only `check` has it try again.
    private(set) var isLogFull = false

    package init(disk: any Disk, directory: String) {
        self.disk = disk
        self.directory = directory
    }

    /// The log has found no space since the last look.
    package mutating func noteLogFull() { isLogFull = true }

    /// Whether the log can't get more room, and deletions need what it has.
    static func isLow(_ space: LogSpace) -> Bool {
        space.hasReleasedSpare || !space.canAccept(logBytesMin)
    }

    /// What the file system has free now.
    func freeBytes() throws(StorageError) -> UInt64 {
        do throws(DiskError) {
            return try disk.freeBytes(directory)
        } catch {
            throw .disk(error)
        }
    }

    /// Looks again if it is time.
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
