// LogSegments.swift: the log's segment files, and the stages that each passes: spare, in use, retired.
// Belongs here: the bookkeeping in memory. Never here: locks (LogStore), disk I/O (LogStore+Housekeeping.swift).

struct LogSegment {
    static let suffix = ".wal"

    let sequence: UInt64
    let file: any DiskFile
    /// The file's length, which never changes while it is in use.
    let size: Int
    /// The index of the last entry before this segment.
    var baseIndex: UInt64 = 0
    /// The sector-aligned offset of the next frame.
    var end = 0
    /// Whether part of the file may be unreadable, in which case it is deleted instead of recycled.
    var isCorrupt = false

    /// The sequence number in a segment's file name; nil for any other name.
    static func sequence(ofName name: String) -> UInt64? {
        guard name.hasSuffix(suffix) else { return nil }
        let digits = name.dropLast(suffix.count)
        guard digits.utf8.count == 16 else { return nil }
        return UInt64(digits, radix: 16)
    }
}
