// LogStore+Housekeeping.swift: preallocates segment files ("spares"), and recycles or deletes released ones.
// Belongs here: creating, recycling, removing files. Never here: frames (LogStore+Flush.swift).
// Invariant: sequence numbers have no gaps; files are added and removed durably, one at a time, and only at the ends.

internal import BinarySearch

extension LogStore {
    /// The name of a segment while it is being preallocated.
    static let scratchName = "spare.tmp"

    /// Releases every segment that holds only entries up to `index`.
    ///
    /// Does not block; `housekeep` reclaims the files later. The hard state and the newest checkpoint intent are kept.
    ///
    /// - Precondition: `index` is at most `lastIndex`.
    public func release(through index: UInt64) {
        monitor.lock()
        defer { monitor.unlock() }
        precondition(
            index <= submitted.lastIndex, "release through \(index) of \(submitted.lastIndex)")
        guard segments.retire(through: min(index, table.last)) else { return }
        table.drop(through: segments.inUse[0].baseIndex)
        requestHousekeeping()
    }

    /// Discards all entries up to `index` after some of them proved unreadable.
    ///
    /// Unlike `release`, this also drops those entries from a segment that is kept for its later entries.
    /// - Precondition: `index` is at most `lastIndex`, and a checkpoint covers these entries.
    public func forget(through index: UInt64) {
        withLock { segments.markCorrupt(through: index) }
        release(through: index)
        withLock { table.drop(through: min(index, table.last)) }
    }

    /// The highest index that can be released while `keepingBytes` of log up to `index` remain for lagging members.
    ///
    /// Only whole segments are released, so with 64 MiB segments a limit of 256 MiB keeps 256 to 320 MiB.
    /// - Parameters:
    ///   - index: the last entry that the caller no longer needs, such as the checkpoint's index.
    ///   - keepingBytes: bytes of log, including record and frame headers.
    /// - Returns: at most `index`; `firstIndex - 1` if all entries must be kept.
    public func releasableIndex(upTo index: UInt64, keepingBytes: Int) -> UInt64 {
        monitor.lock()
        defer { monitor.unlock() }
        #if SIMULATION
            if StorageBug.logReleasedEarly.isPlanted { return max(index, table.last) }
        #endif
        let last = min(index, table.last)
        guard last > table.base else { return min(index, table.base) }
        let starts = segmentStarts()
        let end = position(of: last + 1, starts)
        // Find the highest index that leaves at least `keepingBytes`.
        return (table.base + 1..<last + 1).partitionPoint {
            end - position(of: $0 + 1, starts) >= keepingBytes
        } - 1
    }

    /// The size of the log after entry `index`, including headers and records other than entries.
    public func bytes(after index: UInt64) -> Int {
        monitor.lock()
        defer { monitor.unlock() }
        let starts = segmentStarts()
        return starts[starts.count - 1] - position(of: max(index, table.base) + 1, starts)
    }

    /// The byte position in the log at which each segment starts, followed by the end position; `monitor` is held.
    private func segmentStarts() -> [Int] {
        var starts = [0]
        for segment in segments.inUse { starts.append(starts[starts.count - 1] + segment.end) }
        return starts
    }

    /// The byte position of an entry in the log, or the end position if it is past the last entry; `monitor` is held.
    private func position(of index: UInt64, _ starts: [Int]) -> Int {
        guard let location = table.location(of: index) else { return starts[starts.count - 1] }
        return starts[Int(location.sequence - segments.inUse[0].sequence)] + location.offset
    }

    /// The path of an open segment that was deleted or replaced by another file; callable from any thread.
    package var displacedSegment: String? {
        let open = withLock { segments.inUse + segments.spares }
        let displaced = open.filter { FileIdentity(path: path($0.sequence)) != $0.file.identity }
        // The log itself renames or deletes a segment that it has released meanwhile.
        let kept = withLock { segments.inUse + segments.spares }
        return displaced.first { segment in kept.contains { $0.file === segment.file } }.map {
            path($0.sequence)
        }
    }

    /// Renews the bound, reclaims released segments and preallocates the next segment.
    ///
    /// Calls must not overlap. `LogWriter` calls this on a separate thread; a simulator may call it directly.
    ///
    /// - Throws: an `isTransient` error if disk space or file descriptors ran out: the next call retries. Any other
    ///   error is permanent; see `LogStore`.
    public func housekeep() throws(StorageError) {
        housekeeping.lock()
        defer { housekeeping.unlock() }
        try renewBound()
        while let segment = try nextRetired() { try reclaim(segment) }
        try recordLastSegment()
        guard withLock({ segments.wantsSpare() }) else { return }
        _ = try prepareSpare(leaving: options.freeBytesKept)
    }

    /// Whether the disk has space for `count` more segments plus `bytes`; callable from any thread.
    public func hasSpace(forSegments count: Int, reserving bytes: UInt64) throws(StorageError)
        -> Bool
    {
        let free = try onDisk { () throws(DiskError) in try disk.freeBytes(directory) }
        return free >= bytes + UInt64(count * options.segmentBytes)
    }

    /// Makes the writer and the housekeeper retry; call it periodically while `space.isFull`.
    public func retry() {
        monitor.lock()
        defer { monitor.unlock() }
        requestHousekeeping()
        isRetryDue = true
        workArrived.signal()
    }

    /// Wakes the housekeeper; `monitor` is held.
    func requestHousekeeping() {
        isHousekeepingRequested = true
        housekeepingDue.signal()
    }

    private func nextRetired() throws(StorageError) -> LogSegment? {
        monitor.lock()
        defer { monitor.unlock() }
        if let failure { throw failure }
        return segments.retired.first
    }

    /// Recycles a released segment as a spare, or deletes it if it is corrupt or surplus; `housekeeping` is held.
    private func reclaim(_ segment: LogSegment) throws(StorageError) {
        let (sequence, spares) = withLock { (segments.nextSequence, segments.spares.count) }
        let old = path(segment.sequence)
        var isRecycled = false
        if spares < LogLimits.sparesMax, !segment.isCorrupt, segment.size == options.segmentBytes {
            let writtenEnd = max(segment.end, segment.zeroing.writtenEnd)
            isRecycled = try install(old, as: sequence, writtenEnd: writtenEnd) != nil
        }
        if !isRecycled {
            try failingPermanentlyOnError { () throws(DiskError) in
                try disk.remove(old)
                try disk.syncDirectory(directory)
            }
        }
        withLock { segments.finishReclaim() }
    }

    /// Creates a spare by reserving space for a temporary file and renaming it; `housekeeping` is held.
    ///
    /// A file system that cannot reserve space gets zeros instead, so that no write to the log runs out of space.
    /// - Parameter kept: bytes that must stay free on the disk.
    func prepareSpare(leaving kept: UInt64 = 0) throws(StorageError) -> LogSegment {
        let scratch = "\(directory)/\(Self.scratchName)"
        let writtenEnd: Int
        do throws(DiskError) {
            writtenEnd = try fillScratch(scratch, leaving: kept)
        } catch {
            guard error.isTransient else { throw failPermanently(error) }
            try failingPermanentlyOnError { () throws(DiskError) in try disk.remove(scratch) }
            throw recordHousekeepingFailure(error)
        }
        let sequence = withLock { segments.nextSequence }
        if let spare = try install(scratch, as: sequence, writtenEnd: writtenEnd) { return spare }
        throw recordHousekeepingFailure(.full(path: directory))
    }

    /// Deletes the newest spare to free space after a write to the log found the disk full.
    ///
    /// On a copy-on-write file system, even a write into preallocated space can fail that way.
    /// - Parameter needsSpare: whether one spare must be kept, because the next write has to start a new segment.
    /// - Returns: whether a spare was deleted.
    func releaseSpare(needsSpare: Bool) throws(StorageError) -> Bool {
        housekeeping.lock()
        defer { housekeeping.unlock() }
        let sequence = withLock { segments.releaseLastSpare(keeping: needsSpare ? 1 : 0) }
        guard let sequence else { return false }
        try failingPermanentlyOnError { () throws(DiskError) in
            try disk.remove(path(sequence))
            try disk.syncDirectory(directory)
        }
        return true
    }

    /// Records that housekeeping ran out of disk space or file descriptors, so that the owner calls `retry`.
    private func recordHousekeepingFailure(_ error: DiskError) -> StorageError {
        withLock { segments.recordPreallocationFull() }
        return .disk(error)
    }

    /// Renames a file to become the spare `sequence`; nil if the directory has no space or the file is gone.
    private func install(_ old: String, as sequence: UInt64, writtenEnd: Int) throws(StorageError)
        -> LogSegment?
    {
        let new = path(sequence)
        do throws(DiskError) {
            try disk.rename(old, to: new)
        } catch {
            switch error {
            // `.notFound`: an earlier attempt renamed or removed the file, then failed for lack of file descriptors.
            case .full, .notFound: return nil
            default: throw failPermanently(error)
            }
        }
        let file = try failingPermanentlyOnError { () throws(DiskError) in
            try disk.syncDirectory(directory)
            return try disk.open(new, create: false)
        }
        let spare = LogSegment(
            sequence: sequence, file: file, size: options.segmentBytes,
            zeroing: ZeroAhead(writtenEnd: writtenEnd))
        monitor.lock()
        defer { monitor.unlock() }
        segments.addSpare(spare)
        isRetryDue = true
        workArrived.signal()
        return spare
    }

    /// Returns how many bytes of the file were written, as opposed to only reserved.
    private func fillScratch(_ scratch: String, leaving kept: UInt64) throws(DiskError) -> Int {
        // Check first, so that a doomed attempt does not briefly fill the disk completely.
        guard try disk.freeBytes(directory) >= UInt64(options.segmentBytes) + kept else {
            throw .full(path: directory)
        }
        let file = try disk.open(scratch, create: true)
        try file.truncate(to: 0)
        let isReserved = try file.allocate(UInt64(options.segmentBytes))
        if !isReserved { try fill(file) }
        try file.sync()
        file.dropCache()
        return isReserved ? 0 : options.segmentBytes
    }

    private func fill(_ file: any DiskFile) throws(DiskError) {
        var zeroes = [UInt8](repeating: 0, count: min(LogLimits.chunkBytes, options.segmentBytes))
        var offset = 0
        while offset < options.segmentBytes {
            if offset + zeroes.count > options.segmentBytes {
                zeroes.removeLast(offset + zeroes.count - options.segmentBytes)
            }
            try file.write(zeroes, at: UInt64(offset))
            offset += zeroes.count
        }
    }

    /// Runs disk calls, and fails the log permanently on any error except a lack of file descriptors.
    ///
    /// A call that lacked a descriptor had no effect, so the next `housekeep` can complete the work.
    private func failingPermanentlyOnError<R>(_ body: () throws(DiskError) -> R)
        throws(StorageError) -> R
    {
        do throws(DiskError) {
            return try body()
        } catch {
            guard !error.isOutOfDescriptors else { throw recordHousekeepingFailure(error) }
            throw failPermanently(error)
        }
    }
}
