// CheckpointSpace.swift: the checkpoint policy for a full disk, shared by the server and the simulator.
// Belongs here: log retention, retry backoff. Never here: threads (Checkpointer.swift), rejecting writes
// (Replica/DiskSpaceMonitor.swift).

package import Raft
internal import Storage

/// The disk space state that checkpoints depend on; not thread-safe.
///
/// A *check* is the periodic test whether a checkpoint is due, once per second. An *intent* is the log record that a
/// checkpoint writes first, naming the pages that it will overwrite.
struct CheckpointSpace {
    /// The disk is full or nearly full, so a checkpoint is due at every check, to free log space.
    private(set) var isFull = false
    /// Space is low, so log retained for lagging members is released before any write is rejected.
    private(set) var isLow = false
    /// Whether the last checkpoint ran out of space; if so, call `mayTry` before the next attempt.
    private(set) var lastAttemptLackedSpace = false
    /// The cluster has no other member, not even a learner.
    var isSingleNode = false
    /// The log entries that the backup archive still needs; nil unless this member writes the archive.
    var hold: LogHold?
    /// The current backoff, in checks, after a checkpoint that logged its intent and then ran out of space.
    private var backoffChecks = 0
    /// The checks remaining until the next attempt.
    private var checksLeft = 0
    /// Roughly how many bytes of already checkpointed log are kept, so that lagging members can catch up from it.
    private let retainedBytes: Int

    /// The maximum backoff: about four minutes.
    private static let backoffChecksMax = 256
    /// Space counts as low unless this many more log segments fit on the disk, in addition to the database's needs.
    ///
    /// This margin, usually 128 MiB, is for the writes that arrive before the released log is actually deleted.
    private static let segmentsLeftMin = 2

    init(retainedBytes: Int) {
        self.retainedBytes = retainedBytes
    }

    /// Updates `isLow`; returns true if space has just become low and retained log must be released.
    ///
    /// - Parameter access: gives mutable access to the state. It may take a lock, so it runs after the slow disk query.
    static func check(
        at pages: PageStore, _ log: LogStore, access: ((inout CheckpointSpace) -> Bool) -> Bool
    ) throws(StorageError) -> Bool {
        // Assume that every dirty page extends the file.
        let needed = UInt64(pages.dirtyBytes) + DiskSpaceMonitor.reserveBytes
        let isLow = try !log.hasSpace(forSegments: segmentsLeftMin, reserving: needed)
        return access { space in
            defer { space.isLow = isLow }
            return isLow && !space.isLow
        }
    }

    mutating func setFull(_ isFull: Bool) {
        self.isFull = isFull
        if !isFull { cancelBackoff() }
    }

    /// Cancels the backoff, so that the next checkpoint is attempted if the disk reports free space.
    mutating func cancelBackoff() { checksLeft = 0 }

    /// Returns whether to retry a checkpoint that ran out of space.
    ///
    /// Under a file system quota, the disk may report free space that cannot be used. Only an attempt reveals that, but
    /// each attempt's intent uses scarce log space, so retries back off.
    /// - Parameter hasFreeSpace: the result of `Checkpoint.hasSpace`.
    mutating func mayTry(hasFreeSpace: Bool) -> Bool {
        guard hasFreeSpace else {
            // The disk reports the shortage itself, so retry without backoff as soon as it reports free space.
            cancelBackoff()
            return false
        }
        guard checksLeft > 0 else { return true }
        checksLeft -= 1
        return false
    }

    /// Records a failure to write a checkpoint or a repaired page.
    ///
    /// - Parameter hasIntent: whether the checkpoint's intent was already logged; if so, the backoff doubles.
    mutating func failed(_ error: StorageError, hasIntent: Bool) {
        guard case .disk(.full) = error else { return }
        lastAttemptLackedSpace = true
        guard hasIntent else { return }
        backoffChecks = min(max(1, 2 * backoffChecks), Self.backoffChecksMax)
        checksLeft = backoffChecks
    }

    mutating func succeeded() {
        lastAttemptLackedSpace = false
        backoffChecks = 0
    }

    /// Releases checkpointed log, except for the part retained for lagging members and the archive.
    ///
    /// Nothing is retained on a nearly full disk. A single-node cluster retains log only for the archive.
    func release(_ log: LogStore, through index: LogIndex) {
        let kept = isLow || isFull || isSingleNode ? 0 : retainedBytes
        var last = log.releasableIndex(upTo: index.rawValue, keepingBytes: kept)
        if let hold, !isLow, !isFull, hold.first.rawValue <= last {
            let overdue = log.releasableIndex(upTo: index.rawValue, keepingBytes: hold.bytesMax)
            last = min(last, max(overdue, max(hold.first.rawValue, 1) - 1))
        }
        log.release(through: last)
    }
}

/// Entries that checkpoints keep for the archive, unless the disk is nearly full.
package struct LogHold: Equatable, Sendable {
    /// The oldest entry to keep.
    let first: LogIndex
    /// The most log to keep for the archive, so that an unreachable bucket cannot fill the disk.
    ///
    /// Beyond this limit the oldest entries are released anyway, which leaves a gap in the archive.
    let bytesMax: Int

    package init(first: LogIndex, bytesMax: Int) {
        self.first = first
        self.bytesMax = bytesMax
    }
}
