// CheckpointSpace.swift: what checkpoints do about a disk that is full; the simulator asks the same.
// Belongs here: how much log is kept, when to try again. Never here: threads (Checkpointer.swift), refusing writes
// (Replica/DiskSpaceMonitor.swift).

internal import Storage

/// What is known of the space for checkpoints; its owner guards it.
struct CheckpointSpace {
    /// The disk is full, or about to be: checkpoints are written at every look, for they free the log's.
    private(set) var isFull = false
    /// There is little space left: log for members that lag goes before any write is refused.
    private(set) var isLow = false
    /// Whether the last checkpoint found no space: `mayTry` has to be asked before the next.
    private(set) var lastAttemptLackedSpace = false
    /// There is no other member, learners included.
    var isSingleNode = false
    /// The log that the archive still needs; nil while this member does not write it.
    var hold: LogHold?
    /// How many looks are let pass after an intent that was written in vain.
    private var pauseChecks = 0
    /// How many of them are left.
    private var checksLeft = 0
    /// About as much of the log stays behind the checkpoint, for members that lag.
    private let retainedBytes: Int

    /// The longest pause between attempts that find no space: about four minutes.
    private static let pauseChecksMax = 256
    /// Segments of the log that there must be room for, beside what the database needs, for any to be kept.
    ///
    /// Usually 128 MiB: so much may be written until log that was given up is gone.
    private static let segmentsLeftMin = 2

    init(retainedBytes: Int) {
        self.retainedBytes = retainedBytes
    }

    /// Looks whether there is little space left; true if log that was kept until now has to go at once.
    ///
    /// - Parameter access: hands over what is known, to be changed. Its owner may lock for that: so the disk, which may
    ///   take long, is asked before.
    static func check(
        at pages: PageStore, _ log: LogStore, access: ((inout CheckpointSpace) -> Bool) -> Bool
    ) throws(StorageError) -> Bool {
        // All of these pages may be new to the file.
        let needed = UInt64(pages.dirtyBytes) + DiskSpaceMonitor.reserveBytes
        let isLow = try !log.hasSpace(forSegments: segmentsLeftMin, reserving: needed)
        return access { space in
            defer { space.isLow = isLow }
            return isLow && !space.isLow
        }
    }

    /// Notes whether space is short.
    mutating func setFull(_ isFull: Bool) {
        self.isFull = isFull
        // Disk and log have found space.
        if !isFull { endPause() }
    }

    /// Has the next checkpoint be tried in any case, if the disk says that there is room.
    mutating func endPause() { checksLeft = 0 }

    /// Whether to try again after a checkpoint that found no space: each attempt takes some of the log's last for
    /// its intent.
    ///
    /// What the disk says is free may be more than this user is allowed: only trying tells, more and more seldom.
    /// - Parameter hasRoom: what the disk says, see `Checkpoint.hasRoom`.
    mutating func mayTry(hasFreeSpace: Bool) -> Bool {
        guard hasFreeSpace else {
            // The disk tells: once it has room there is nothing to wait for.
            endPause()
            return false
        }
        guard checksLeft > 0 else { return true }
        checksLeft -= 1
        return false
    }

    /// Notes a checkpoint, or a page that was to be mended, that could not be written.
    ///
    /// - Parameter hasIntent: whether its intent was: then looks are let pass, twice as many as the last time.
    mutating func failed(_ error: StorageError, hasIntent: Bool) {
        guard case .disk(.full) = error else { return }
        lastAttemptLackedSpace = true
        guard hasIntent else { return }
        pauseChecks = min(max(1, 2 * pauseChecks), Self.pauseChecksMax)
        checksLeft = pauseChecks
    }

    /// Notes a checkpoint that was written.
    mutating func succeeded() {
        lastAttemptLackedSpace = false
        pauseChecks = 0
    }

    /// Gives log back that the database has, but for what is kept for members that lag.
    ///
    /// A disk that is nearly full needs the space more than they do, and there may be none.
    func release(_ log: LogStore, through index: UInt64) {
        let kept = isLow || isFull || isSingleNode ? 0 : retainedBytes
        var last = log.releasableIndex(upTo: index, keepingBytes: kept)
        if let hold, !isLow, !isFull, hold.first <= last {
            let overdue = log.releasableIndex(upTo: index, keepingBytes: hold.bytesMax)
            last = min(last, max(overdue, max(hold.first, 1) - 1))
        }
        log.release(through: last)
    }
}

/// Entries that checkpoints keep for the archive, unless the disk is nearly full.
package struct LogHold: Equatable, Sendable {
    /// The oldest entry to keep.
    let first: UInt64
    /// Beyond this much log the archive gets a gap, so that a dead bucket cannot fill the disk.
    let bytesMax: Int

    package init(first: UInt64, bytesMax: Int) { (self.first, self.bytesMax) = (first, bytesMax) }
}
