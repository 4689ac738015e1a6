// PageMemory.swift: backpressure on writes while page versions use too much memory.
// Belongs here: the rules. Never here: the versions (Storage/Pages), canceling snapshot reads (SnapshotReader.swift).
// Why: a version of each changed page stays in memory until a checkpoint has written it and no reader needs it.

internal import Storage

protocol PageUsage: AnyObject {
    /// The size of all page versions.
    var overlayBytes: Int { get }
    /// The size of obsolete versions that cannot be reused yet because of an active reader.
    var retiredBytes: Int { get }
    /// The size of the versions that the next checkpoint must write.
    var dirtyBytes: Int { get }
    /// Whether a reader pins a state older than the last checkpoint, so that checkpointing alone cannot free memory.
    var hasOldReader: Bool { get }
    /// Frees the versions that no reader needs anymore.
    func collect()
}

extension PageStore: PageUsage {
    var hasOldReader: Bool { statistics().oldestPinnedIndex < checkpointState.index }
}

/// Decides when writes must wait because of the memory that page versions use.
struct PageMemory {
    private let usage: any PageUsage
    /// The size of page versions at which no entry is accepted and no batch is started.
    private let bytesMax: Int

    init(of usage: any PageUsage, bytesMax: Int) {
        self.usage = usage
        self.bytesMax = bytesMax
    }

    /// Whether writes have to wait for a checkpoint, or until the readers of old states are canceled.
    var isFull: Bool {
        guard usage.overlayBytes >= bytesMax else { return false }
        // Readers of old states may have finished. A publish would free their versions, but none occurs while writes
        // wait, so free them now.
        usage.collect()
        return usage.overlayBytes >= bytesMax
    }

    /// Whether a stalled reader pins so much memory that no batch may start.
    ///
    /// This is a last resort. Between steps, a long read keeps only one old version of each changed page. Only a slow
    /// step pins more: one that waits for a hung disk or sorts millions of keys. A leader that stays blocked for an
    /// election timeout transfers leadership.
    var isBlockedByReader: Bool {
        if usage.overlayBytes >= bytesMax, usage.hasOldReader, isFull { return true }
        guard usage.retiredBytes >= bytesMax / 2 else { return false }
        // The reader may have finished, and while batches are blocked no publish would free its versions.
        usage.collect()
        return usage.retiredBytes >= bytesMax / 2
    }

    /// Whether the next batch has to wait for checkpoints to catch up, or for a reader.
    ///
    /// - Parameters:
    ///   - waited: the milliseconds since the last batch started.
    ///   - throttleBytes: the size of page versions above which batches may be delayed.
    func delaysBatch(after waited: UInt64, throttleBytes: Int = ReplicaLimits.overlayBytesMax)
        -> Bool
    {
        let excess = usage.overlayBytes - throttleBytes
        guard excess > 0 else { return false }
        let doublings = min(excess >> ReplicaLimits.overlayShift, ReplicaLimits.overlayDoublingsMax)
        guard waited < ReplicaLimits.overlayPauseMilliseconds << doublings else { return false }
        guard usage.hasOldReader else { return true }
        // A reader of an old state pins the versions, and longer pauses would not make it finish sooner. So use only
        // the shortest pause, and only if checkpoints are behind too.
        return waited < ReplicaLimits.overlayPauseMilliseconds
            && usage.dirtyBytes > throttleBytes
    }
}
