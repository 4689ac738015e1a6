// CheckpointPace.swift: when the next checkpoint is due.
// Belongs here: the thresholds. Never here: clocks and threads (Checkpointer.swift), writing pages (Storage/Pages).

internal import Storage

/// Limits on the log and the changed pages that accumulate between two checkpoints.
package struct CheckpointPace {
    let checkMilliseconds: UInt64
    /// The limit on page versions in memory; nil derives the limit from the memory budget.
    private let overlayBytesMax: Int?
    private let memory: MemoryBudget
    /// The limit on log since the last checkpoint; needed because entries that change no page use no page memory.
    let logBytesMax: Int
    /// The log limit while disk space is low.
    private static let lowSpaceLogBytesMax = 16 << 20
    /// Changed pages that may stay in memory after a burst of writes has ended.
    private static let idleBytesMax = 16 << 20
    /// The number of checks after which any pending change is checkpointed.
    let checksMax: Int
    /// The log size at which checkpoints resume after being suspended for a snapshot.
    let heldLogBytesMax: Int

    package init(
        checkMilliseconds: UInt64 = 1000, memory: MemoryBudget = MemoryBudget(),
        overlayBytesMax: Int? = nil,
        logBytesMax: Int = 128 << 20, checksMax: Int = 300, heldLogBytesMax: Int = 1 << 30
    ) {
        self.checkMilliseconds = checkMilliseconds
        (self.memory, self.overlayBytesMax) = (memory, overlayBytesMax)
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
    /// While a reader pins an old state, every version of a page stays in memory until a checkpoint removes the unused
    /// versions, so a few changed pages can take much memory.
    ///
    /// - Parameter pinnedBytes: the size of the page versions that the last checkpoint could not free.
    func isDue(for pages: PageStore, pinnedBytes: Int) -> Bool {
        let (dirtyBytes, bytesMax) = (pages.dirtyBytes, overlayBytesMax(of: pages))
        return dirtyBytes > bytesMax
            || dirtyBytes > 0
                && pages.overlayBytes > max(pinnedBytes + bytesMax, pages.pinnedBytesMax / 2)
    }

    /// Runs the periodic check; returns true if a checkpoint is due.
    ///
    /// Also resumes checkpoints suspended by `PageStore.holdCheckpoints` before the log fills the disk: the snapshot
    /// may be slow, or its installation may be blocked because the restart cannot read its certificate. Startup
    /// discards a snapshot that is older than the database.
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
