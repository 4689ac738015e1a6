// CheckpointPace.swift: when the next checkpoint is due.
// Belongs here: the thresholds. Never here: clocks and threads (Checkpointer.swift), writing pages (Storage/Pages).

internal import Storage

/// Limits on the log and the changed pages that accumulate between two checkpoints.
///
/// A checkpoint writes the changed pages, which until then are held in memory (the overlay), to the database file.
package struct CheckpointPace {
    let checkMilliseconds: UInt64
    /// The limit on page versions in memory; nil derives the limit from the memory budget.
    private let overlayBytesMax: Int?
    private let memory: MemoryBudget
    /// The limit on log bytes since the last checkpoint; the overlay limit alone misses entries that change no page.
    let logBytesMax: Int
    /// The log limit while disk space is low.
    private static let lowSpaceLogBytesMax = 16 << 20
    /// Changed pages that may stay in memory after a burst of writes has ended.
    private static let idleBytesMax = 16 << 20
    /// The number of periodic checks after which a checkpoint is due, however little has changed.
    let checksMax: Int
    /// The log size at which checkpoints resume even though a repair has suspended them (see `check`).
    let heldLogBytesMax: Int

    package init(
        checkMilliseconds: UInt64 = 1000, memory: MemoryBudget = MemoryBudget(),
        overlayBytesMax: Int? = nil,
        logBytesMax: Int = 128 << 20, checksMax: Int = 300, heldLogBytesMax: Int = 1 << 30
    ) {
        self.checkMilliseconds = checkMilliseconds
        self.memory = memory
        self.overlayBytesMax = overlayBytesMax
        self.logBytesMax = logBytesMax
        self.checksMax = checksMax
        self.heldLogBytesMax = heldLogBytesMax
    }

    /// Returns the size of the in-memory page versions at which a checkpoint is due.
    func overlayBytesMax(of pages: PageStore) -> Int {
        overlayBytesMax ?? memory.checkpointBytes(databaseBytes: pages.checkpointState.byteCount)
    }

    /// Whether a checkpoint is needed before the next periodic check.
    ///
    /// A checkpoint is due if many pages have changed, or if the overlay has grown large. Even a few pages can fill the
    /// overlay: while a reader pins an old state, every version of a changed page stays in memory until the next
    /// checkpoint.
    ///
    /// - Parameter pinnedBytes: the size of the page versions that the last checkpoint could not free.
    func isDue(for pages: PageStore, pinnedBytes: Int) -> Bool {
        let dirtyBytes = pages.dirtyBytes
        let bytesMax = overlayBytesMax(of: pages)
        return dirtyBytes > bytesMax
            || dirtyBytes > 0
                && pages.overlayBytes > max(pinnedBytes + bytesMax, pages.pinnedBytesMax / 2)
    }

    /// Runs the periodic check; returns true if a checkpoint is due.
    ///
    /// Checkpoints are suspended while a corrupt database is repaired from a peer (`PageStore.holdCheckpoints`), so the
    /// log grows. That can last long: the transfer may be slow, or an unreadable certificate may block the restart that
    /// installs the snapshot. This check therefore resumes checkpoints before the log fills the disk. If a checkpoint
    /// then makes the database newer than the snapshot, startup discards the snapshot.
    /// - Parameters:
    ///   - trend: the write load since the last checkpoint; this check adds a sample.
    ///   - space: the last known state of free disk space.
    func check(
        at pages: PageStore, _ log: LogStore, trend: inout LoadTrend, space: CheckpointSpace
    ) -> Bool {
        let logBytes = log.bytes(after: pages.checkpointState.index)
        let dirtyBytes = pages.dirtyBytes
        trend.sample(total: logBytes + dirtyBytes)
        if logBytes > (space.isFull ? logBytesMax : heldLogBytesMax) { pages.resumeCheckpoints() }
        let logMax = space.isLow ? min(logBytesMax, Self.lowSpaceLogBytesMax) : logBytesMax
        return space.isFull || trend.sampleCount >= checksMax || logBytes > logMax
            || pages.overlayBytes > overlayBytesMax(of: pages)
            || trend.hasBurstEnded && dirtyBytes > Self.idleBytesMax
    }
}
