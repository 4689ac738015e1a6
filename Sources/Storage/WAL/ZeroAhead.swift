// ZeroAhead.swift: when the log writes zeros beyond its last frame.
// Belongs here: that decision. Never here: the write (LogStore+Flush.swift).
// Source: Docs.docc/WAL.md, "Files". The first write to a reserved block changes the file system's metadata, which
// can double the time of its sync. Zeros pay that cost once for many small frames. A large frame pays it alone, which
// is cheaper than writing its blocks twice.

/// How much of a segment has been written at least once, as opposed to only reserved.
struct ZeroAhead {
    /// Every byte before this offset is known to have been written; 0 for a segment that was found at startup.
    private(set) var writtenEnd: Int
    /// The number of consecutive small frames, up to `smallFramesMin`.
    private var smallFrames = 0

    /// From about this size on, a frame's zeros would take longer than the change of metadata.
    private static let largeFrameBytes = 64 << 10
    /// A bulk load has small frames too, but few in a row.
    private static let smallFramesMin = 4
    /// One frame in a hundred or more writes this much, which takes 13 ms on an SD card.
    private static let bytesMax = 256 << 10

    init(writtenEnd: Int = 0) { self.writtenEnd = writtenEnd }

    /// Records a frame, and returns the blocks after it that must be zeroed with it, if any.
    ///
    /// - Parameter frame: its offsets, padded to the end of its last block.
    mutating func add(frame: Range<Int>, segmentBytes: Int) -> Range<Int>? {
        smallFrames =
            frame.count < Self.largeFrameBytes ? min(smallFrames + 1, Self.smallFramesMin) : 0
        guard frame.upperBound > writtenEnd else { return nil }
        writtenEnd = frame.upperBound
        guard smallFrames == Self.smallFramesMin, writtenEnd < segmentBytes else { return nil }
        // Small segments, as in tests, take several steps too.
        let step = min(Self.bytesMax, max(LogLimits.blockBytes, segmentBytes / 16))
        writtenEnd = min(writtenEnd + step, segmentBytes)
        return frame.upperBound..<writtenEnd
    }
}
