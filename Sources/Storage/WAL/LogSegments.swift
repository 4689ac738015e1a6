// LogSegments.swift: the log's segment files, and the stages that each passes: spare, in use, retired.
// Belongs here: the bookkeeping in memory. Never here: locks (LogStore), disk I/O (LogStore+Housekeeping.swift).
// A spare is preallocated and not yet in use; a recycled one still holds its old frames, which have another sequence
// number. A retired segment is no longer needed, and waits to be recycled or deleted.

struct LogSegment {
    static let suffix = ".wal"

    let sequence: UInt64
    let file: any DiskFile
    /// The file's length, which never changes while it is in use.
    let size: Int
    /// The index of the last entry before this segment.
    var baseIndex: UInt64 = 0
    /// The sector-aligned offset of the next frame (the records of one write, with a header).
    var end = 0
    /// Whether part of the file may be unreadable, in which case it is deleted instead of recycled.
    var isCorrupt = false
    var zeroing = ZeroAhead()

    /// The sequence number in a segment's file name; nil for any other name.
    static func sequence(ofName name: String) -> UInt64? {
        guard name.hasSuffix(suffix) else { return nil }
        let digits = name.dropLast(suffix.count)
        guard digits.utf8.count == 16 else { return nil }
        return UInt64(digits, radix: 16)
    }
}

/// The segments of a log, and whether the disk has space for them; guarded by `LogStore.monitor`.
///
/// Invariants:
/// - Sequence numbers ascend without gaps through `retired`, `inUse` and `spares`.
/// - The active segment, the last of `inUse`, is the only one that grows, and is never retired.
/// - A spare is listed only while its file is durable, and comes into use only once its first frame is durable.
struct LogSegments {
    private(set) var retired: [LogSegment]
    private(set) var inUse: [LogSegment]
    private(set) var spares: [LogSegment]
    /// Whether the last preallocation, and respectively the last write to a segment, found the disk full.
    private var preallocationFoundDiskFull = false
    private(set) var writeFoundDiskFull = false
    /// Whether a spare was deleted to free space for writes to the active segment, and none was added since.
    private(set) var hasReleasedSpare = false

    init(_ found: RecoveredState) {
        retired = found.retired
        inUse = found.segments
        spares = found.spares
    }

    var active: LogSegment? { inUse.last }
    /// The bytes left in the active segment.
    var activeCapacity: Int { active.map { max(0, $0.size - $0.end) } ?? 0 }
    var nextSequence: UInt64 { (spares.last?.sequence ?? active?.sequence ?? 0) + 1 }
    var isFull: Bool { preallocationFoundDiskFull || writeFoundDiskFull }

    mutating func recordPreallocationFull() { preallocationFoundDiskFull = true }
    mutating func recordWriteFull() { writeFoundDiskFull = true }

    /// Whether a spare must be preallocated; if there already is one, this also clears `preallocationFoundDiskFull`.
    mutating func wantsSpare() -> Bool {
        if !spares.isEmpty { preallocationFoundDiskFull = false }
        return spares.isEmpty
    }

    mutating func addSpare(_ spare: LogSegment) {
        spares.append(spare)
        hasReleasedSpare = false
        preallocationFoundDiskFull = false
    }

    /// Drops the newest spare and returns its sequence number, for the caller to delete the file.
    ///
    /// Dropping the spare closes its file, which is needed because deleting an open file frees no space. Returns nil
    /// unless the last write found the disk full and there are more than `count` spares.
    mutating func releaseLastSpare(keeping count: Int) -> UInt64? {
        guard writeFoundDiskFull, spares.count > count else { return nil }
        hasReleasedSpare = true
        preallocationFoundDiskFull = true
        return spares.removeLast().sequence
    }

    /// Makes the first spare the active segment; `segment` is that spare with its base index and end set.
    mutating func activate(_ segment: LogSegment) {
        writeFoundDiskFull = false
        spares.removeFirst()
        inUse.append(segment)
    }

    /// Records a durable frame of `bytes` in the active segment.
    mutating func extendActive(by bytes: Int, zeroing: ZeroAhead) {
        inUse[inUse.count - 1].zeroing = zeroing
        inUse[inUse.count - 1].end += bytes
        writeFoundDiskFull = false
    }

    /// Marks every segment with entries up to `index` as corrupt, because it is unknown which of them failed a read.
    mutating func markCorrupt(through index: UInt64) {
        for position in inUse.indices where inUse[position].baseIndex < index {
            inUse[position].isCorrupt = true
        }
    }

    /// Retires the segments that hold only entries up to `index`; returns false if there are none.
    mutating func retire(through index: UInt64) -> Bool {
        var count = 0
        while count + 1 < inUse.count && inUse[count + 1].baseIndex <= index { count += 1 }
        guard count > 0 else { return false }
        retired.append(contentsOf: inUse[..<count])
        inUse.removeFirst(count)
        return true
    }

    /// Records that the file of the oldest retired segment was recycled or deleted.
    mutating func finishReclaim() { retired.removeFirst() }
}
