// CheckpointPace.swift: when the next checkpoint is due.
// Belongs here: what may gather until then. Never here: clocks and threads (Checkpointer.swift), how a checkpoint is
// written (Storage/Pages).

internal import Storage

/// The bounds of what gathers between two checkpoints.
package struct CheckpointPace {
    /// The time between two looks.
    let checkMilliseconds: UInt64
    /// Page versions in memory; nil for what the budget allows.
    private let overlayBytesMax: Int?
    private let memory: MemoryBudget
    /// Log that only a checkpoint lets go; entries that change no page take none of the memory above.
    let logBytesMax: Int
    /// The same where there is little space left.
    private static let lowSpaceLogBytesMax = 16 << 20
    /// Changed pages that may stay in memory after a burst of writes has ended.
    private static let idleBytesMax = 16 << 20
    /// Looks after which one is written if there is anything to write at all.
    let checksMax: Int
    /// Log for which checkpoints that are held for a snapshot go on.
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

    /// The page versions at which a checkpoint is due.
    func overlayBytesMax(of pages: PageStore) -> Int {
        overlayBytesMax ?? memory.checkpointBytes(databaseBytes: pages.checkpointState.byteCount)
    }

    /// Whether a checkpoint cannot wait for the next look.
    ///
    /// While a reader pins an old state, every version of a page stays in memory until a checkpoint removes those
    /// that nobody reads. Few changed pages can then take much memory.
    ///
    /// - Parameter pinnedBytes: the page versions that the last checkpoint left.
    func isDue(for pages: PageStore, pinnedBytes: Int) -> Bool {
        let (dirtyBytes, bytesMax) = (pages.dirtyBytes, overlayBytesMax(of: pages))
        return dirtyBytes > bytesMax
            || dirtyBytes > 0
                && pages.overlayBytes > max(pinnedBytes + bytesMax, pages.pinnedBytesMax / 2)
    }

    /// Looks at what has gathered: whether to write a checkpoint now.
    ///
    /// Also ends a hold (`PageStore.holdCheckpoints`) before the log fills the disk: the snapshot may take long, or lie
    /// ready while the certificate that a start needs can't be read. The start drops one that the database has passed.
    /// - Parameters:
    ///   - trend: the looks since the last checkpoint, to which this one is added.
    ///   - space: what is known of the disk.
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
