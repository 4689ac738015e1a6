// CheckpointSpace.swift: what checkpoints do about a disk that is full; the simulator asks the same.
// Belongs here: how much log is kept, when to try again. Never here: threads (Checkpointer.swift), refusing writes
// (Replica/SpaceGuard.swift).

internal import Storage

/// What is known of the space for checkpoints; its owner guards it.
struct CheckpointSpace {
    /// The disk is full, or about to be: checkpoints are written at every look, for they free the log's.
    private(set) var isShort = false
    /// There is little space left: log for members that lag goes before any write is refused.
    private(set) var isScarce = false
    /// Whether the last checkpoint found no space: `mayTry` has to be asked before the next.
    private(set) var isDoubtful = false
    /// There is no other member, learners included.
    var isAlone = false
    /// The log that the archive still needs; nil while this member does not write it.
    var hold: LogHold?
    /// How many looks are let pass after an intent that was written in vain.
    private var pauseLooks = 0
    /// How many of them are left.
    private var looksLeft = 0
    /// About as much of the log stays behind the checkpoint, for members that lag.
    private let retainedBytes: Int

    /// The longest pause between attempts that find no space: about four minutes.
    private static let pauseLooksMax = 256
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
    static func look(
        at pages: PageStore, _ log: LogStore, access: ((inout CheckpointSpace) -> Bool) -> Bool
    ) throws(StorageError) -> Bool {
        // All of these pages may be new to the file.
        let needed = UInt64(pages.dirtyBytes) + SpaceGuard.reserveBytes
        let isScarce = try !log.hasRoom(forSegments: segmentsLeftMin, beside: needed)
        return access { space in
            defer { space.isScarce = isScarce }
            return isScarce && !space.isScarce
        }
    }

    /// Notes whether space is short.
    mutating func hurry(_ isShort: Bool) {
        self.isShort = isShort
        // Disk and log have found space.
        if !isShort { endPause() }
    }

    /// Has the next checkpoint be tried in any case, if the disk says that there is room.
    mutating func endPause() { looksLeft = 0 }

    /// Whether to try again after a checkpoint that found no space: each attempt takes some of the log's last for
    /// its intent.
    ///
    /// What the disk says is free may be more than this user is allowed: only trying tells, more and more seldom.
    /// - Parameter hasRoom: what the disk says, see `Checkpoint.hasRoom`.
    mutating func mayTry(hasRoom: Bool) -> Bool {
        guard hasRoom else {
            // The disk tells: once it has room there is nothing to wait for.
            endPause()
            return false
        }
        guard looksLeft > 0 else { return true }
        looksLeft -= 1
        return false
    }

    /// Notes a checkpoint, or a page that was to be mended, that could not be written.
    ///
    /// - Parameter hasIntent: whether its intent was: then looks are let pass, twice as many as the last time.
    mutating func failed(_ error: StorageError, hasIntent: Bool) {
        guard case .disk(.full) = error else { return }
        isDoubtful = true
        guard hasIntent else { return }
        pauseLooks = min(max(1, 2 * pauseLooks), Self.pauseLooksMax)
        looksLeft = pauseLooks
    }

    /// Notes a checkpoint that was written.
    mutating func succeeded() {
        isDoubtful = false
        pauseLooks = 0
    }

    /// Gives log back that the database has, but for what is kept for members that lag.
    ///
    /// A disk that is nearly full needs the space more than they do, and there may be none.
    func release(_ log: LogStore, through index: UInt64) {
        let kept = isScarce || isShort || isAlone ? 0 : retainedBytes
        var last = log.releasableIndex(upTo: index, keepingBytes: kept)
        if let hold, !isScarce, !isShort, hold.first <= last {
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
