// PageMemory.swift: what has to wait while versions of pages take too much memory.
// Belongs here: the rules. Never here: the versions (Storage/Pages), when a copy of the database is ended
// (SnapshotReader.swift).
// Why: a version of each changed page stays until the next checkpoint has written it, and for as long as somebody reads
// a state that has it.

internal import Storage

/// What the store says of the memory that it takes.
protocol PageUsage: AnyObject {
    /// Bytes of all versions.
    var overlayBytes: Int { get }
    /// Bytes of those that no state needs any more but that some reader keeps from being used again.
    var retiredBytes: Int { get }
    /// Bytes of those that the next checkpoint has to write.
    var dirtyBytes: Int { get }
    /// Whether somebody reads a state from before the last checkpoint: to write is not enough, then.
    var servesOldReader: Bool { get }
    /// Lets go of what no reader needs any more.
    func collect()
}

extension PageStore: PageUsage {
    var servesOldReader: Bool { statistics().oldestPinnedIndex < checkpointState.index }
}

/// The bounds of that memory, and what follows from them.
struct PageMemory {
    private let usage: any PageUsage
    /// At this size no entry is accepted and no batch is begun.
    private let bytesMax: Int

    init(of usage: any PageUsage, bytesMax: Int) { (self.usage, self.bytesMax) = (usage, bytesMax) }

    /// Whether writes have to wait for a checkpoint, or until the readers of old states are canceled.
    var isFull: Bool {
        guard usage.overlayBytes >= bytesMax else { return false }
        // Readers of old states may be gone, and only a publication would notice that.
        usage.collect()
        return usage.overlayBytes >= bytesMax
    }

    /// Whether a reader that does not get on keeps so much from being used again that no batch may be begun.
    ///
    /// The last defence: long reads let go of it with each step (`LoopReader.readResumable`), and few steps take seconds:
    /// where a disk hangs, or millions of keys are sorted. If it lasts another member has to lead.
    var isBlockedByReader: Bool {
        if usage.overlayBytes >= bytesMax, usage.servesOldReader, isFull { return true }
        guard usage.retiredBytes >= bytesMax / 2 else { return false }
        // The reader may be gone, and nothing is published that would bring it to light.
        usage.collect()
        return usage.retiredBytes >= bytesMax / 2
    }

    /// Whether the next batch has to wait for checkpoints to catch up, or for a reader.
    ///
    /// - Parameters:
    ///   - waited: how long ago the last one was begun, in milliseconds.
    ///   - throttleBytes: the page versions above which it may have to.
    func delaysBatch(after waited: UInt64, throttleBytes: Int = ReplicaLimits.overlayBytesMax)
        -> Bool
    {
        let excess = usage.overlayBytes - throttleBytes
        guard excess > 0 else { return false }
        let doublings = min(excess >> ReplicaLimits.overlayShift, ReplicaLimits.overlayDoublingsMax)
        guard waited < ReplicaLimits.overlayPauseMilliseconds << doublings else { return false }
        guard usage.servesOldReader else { return true }
        // Where the reader of an old state is what holds pages, to write less would not make it faster.
        return waited < ReplicaLimits.overlayPauseMilliseconds
            && usage.dirtyBytes > throttleBytes
    }

    /// Whether somebody copies an old state, for whom a version of each page that changes is kept.
    var servesCopy: Bool { usage.overlayBytes > bytesMax / 16 && usage.servesOldReader }
}
