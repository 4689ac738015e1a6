// LogLimits.swift: the size limits of the on-disk log, and the reasons for them.
// Belongs here: constants. Never here: what happens when a limit is reached (LogStore+Append.swift).
// Docs.docc/WAL.md repeats the limits that are part of the format.

import Glibc

/// The limits of the log, in bytes unless the name says otherwise.
///
/// Memory use: queued and in-flight records (at most `queueBytesMax` plus one append), one read buffer, and 8 bytes per
/// retained entry. Disk use: the retained entries, the active segment, and `sparesMax` preallocated segments.
public enum LogLimits {
    /// The unit that a disk writes atomically; part of the format, because each write to the log starts on a sector.
    public static let sectorBytes = 512
    /// The unit in which file systems read and write files; writes to the log are padded to end on a multiple of it.
    static let blockBytes = 4096
    /// The largest unit of the page cache: a huge page, which is what one page of 8-byte page table entries maps.
    static let folioBytesMax = Int(getpagesize()) / 8 * Int(getpagesize())
    /// The default size of a segment (one file of the log); large, because starting each one costs an extra fsync.
    public static let segmentBytes = 64 << 20
    /// The smallest segment that is accepted, for tests.
    public static let segmentBytesMin = 8 << 10
    /// The ratio of the segment size to the maximum payload of a record.
    ///
    /// Each segment starts with a copy of the newest checkpoint intent (the list of pages that a checkpoint writes).
    /// That copy and one entry must fit even if both have the maximum size, along with headers and padding.
    public static let payloadsPerSegment = 4
    /// The maximum size of the write queue, above which appends are refused: 0.1 s of writing at 160 MB/s.
    public static let queueBytesMax = 16 << 20
    /// The space that entries must leave free on a full disk, so that votes, truncations and checkpoints still fit.
    public static let controlReserveBytes = 64 << 10
    /// A queue buffer that grew beyond this size is freed after it is written.
    static let queueBytesKept = 4 << 20
    /// The I/O size for zero-filling or scanning a segment.
    static let chunkBytes = 1 << 20
    /// The maximum number of unreadable blocks per segment before a scan fails; each failed read can take seconds.
    static let unreadableBlocksMax = 16
    /// The I/O size for reading entries.
    static let readBytes = 64 << 10
    /// The maximum number of entries that one read returns.
    public static let entriesPerReadMax = 4096
    /// The maximum number of segments kept ready for use; old segments beyond that are deleted instead of recycled.
    static let sparesMax = 2

    /// The maximum payload size for a given segment size.
    public static func payloadBytesMax(segmentBytes: Int) -> Int {
        segmentBytes / payloadsPerSegment
    }
}
