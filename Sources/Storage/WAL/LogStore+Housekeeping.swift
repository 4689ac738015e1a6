// LogStore+Housekeeping.swift: segments prepared ahead of the log and given back behind it.
// Belongs here: creating, recycling, removing files. Never here: frames (LogStore+Flush.swift).
// Invariant: names come and go one at a time, oldest first, each made durable: never a gap.

extension LogStore {
    /// Gives back every segment that holds only entries up to `index`.
    ///
    /// Returns at once; the files go when the housekeeper comes by. Hard state and newest intent
    /// stay.
    ///
    /// - Precondition: `index` is not past the last entry handed over.
    public func release(through index: UInt64) {
        monitor.lock()
        defer { monitor.unlock() }
        precondition(index <= queuedLast, "release through \(index) of \(queuedLast)")
        var count = 0
        while count + 1 < segments.count && segments[count + 1].baseIndex <= index
            && segments[count + 1].baseIndex <= table.last
        {
            count += 1
        }
        guard count > 0 else { return }
        retired.append(contentsOf: segments[..<count])
        segments.removeFirst(count)
        table.drop(through: segments[0].baseIndex)
        requestHousekeeping()
    }

    /// Gives up all entries up to `index`, of which some cannot be read: none of them will be again.
    ///
    /// Their segments go as by `release`, but the rest of one that has later entries too counts no more.
    /// - Precondition: as for `release`; a checkpoint has these entries.
    public func forget(through index: UInt64) {
        markCorrupt(through: index)
        release(through: index)
        monitor.lock()
        defer { monitor.unlock() }
        table.drop(through: min(index, table.last))
    }

    /// Notes that none of the segments with these entries is to be used again: which one is bad is not known.
    private func markCorrupt(through index: UInt64) {
        monitor.lock()
        defer { monitor.unlock() }
        for position in segments.indices where segments[position].baseIndex < index {
            segments[position].isCorrupt = true
        }
    }

    /// The index to release through so that at least `keepingBytes` of the entries before `index`
    /// stay readable, for members that lag.
    ///
    /// Only whole segments are given back, so that up to one segment more stays: with the usual
    /// 64 MiB a bound of 256 MiB keeps between 256 and 320 MiB.
    /// - Parameters:
    ///   - index: what may go as far as the caller is concerned, such as the checkpoint's index.
    ///   - keepingBytes: bytes of log, records and frames together.
    /// - Returns: at most `index`; the place before the first entry if all of them have to stay.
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
        var low = table.base
        var high = last
        // The greatest index behind which there is enough.
        while low < high {
            let middle = high - (high - low) / 2
            if end - position(of: middle + 1, starts) >= keepingBytes {
                low = middle
            } else {
                high = middle - 1
            }
        }
        return low
    }

    /// How many bytes of log the entries after `index` take, with all that was saved between them.
    public func bytes(after index: UInt64) -> Int {
        monitor.lock()
        defer { monitor.unlock() }
        let starts = segmentStarts()
        return starts[starts.count - 1] - position(of: max(index, table.base) + 1, starts)
    }

    /// How many bytes of log are before each segment in use; `monitor` is held.
    private func segmentStarts() -> [Int] {
        var starts = [0]
        for segment in segments { starts.append(starts[starts.count - 1] + segment.end) }
        return starts
    }

    /// How far into the log an entry is, or the end if it is past the last one; `monitor` is held.
    private func position(of index: UInt64, _ starts: [Int]) -> Int {
        guard let location = table.location(of: index) else { return starts[starts.count - 1] }
        return starts[Int(location.sequence - segments[0].sequence)] + location.offset
    }

    /// Does all housekeeping that is due: gives back released segments, prepares the next one.
    ///
    /// One party at a time; `LogWriter` does this on a thread of its own, a simulator may do it
    /// directly.
    ///
    /// - Throws: an error that `isTransient` if no segment could be prepared, for want of space or of
    ///   a file descriptor: the next call tries again. Any other is final, see `LogStore`.
    public func housekeep() throws(StorageError) {
        housekeeping.lock()
        defer { housekeeping.unlock() }
        while let segment = try nextRetired() { try reclaim(segment) }
        try recordLastSegment()
        guard wantsSpare() else { return }
        _ = try prepareSpare(leaving: options.freeBytesKept)
    }

    /// Whether the disk has room for so many more segments beside `bytes` of others.
    ///
    /// Any thread.
    public func hasSpace(forSegments count: Int, reserving bytes: UInt64) throws(StorageError) -> Bool {
        let free = try onDisk { () throws(DiskError) in try disk.freeBytes(directory) }
        return free >= bytes + UInt64(count * options.segmentBytes)
    }

    /// Says that there may be space again: writer and housekeeper try once more.
    ///
    /// To be called now and then while `space.isFull`.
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
        return retired.first
    }

    private func wantsSpare() -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        // With one prepared, an attempt that failed before is made up for.
        if !spares.isEmpty { prepareFull = false }
        return spares.isEmpty
    }

    /// Turns a released segment into a prepared one, or removes it if it is bad or one too many; `housekeeping` is
    /// held.
    private func reclaim(_ segment: LogSegment) throws(StorageError) {
        let (sequence, hasSpace) = nextSequence()
        let old = path(segment.sequence)
        var isRecycled = false
        if hasSpace && !segment.isCorrupt && segment.size == options.segmentBytes {
            isRecycled = try install(old, as: sequence) != nil
        }
        if !isRecycled {
            try latchingFailure { () throws(DiskError) in
                try disk.remove(old)
                try disk.syncDirectory(directory)
            }
        }
        monitor.lock()
        defer { monitor.unlock() }
        retired.removeFirst()
    }

    /// Writes a segment full of zeroes under another name, then gives it the next one;
    /// `housekeeping` is held.
    ///
    /// Zeroes and not merely a reservation: a sync into space once written costs a third less, and
    /// such space cannot run out. Where no sync counts, in memory above all, it is a reservation.
    /// - Parameter kept: bytes that have to stay free on the disk.
    func prepareSpare(leaving kept: UInt64 = 0) throws(StorageError) -> LogSegment {
        let scratch = directory + "/prepare.tmp"
        do throws(DiskError) {
            try fillScratch(scratch, leaving: kept)
        } catch {
            guard error.isTransient else { throw latch(error) }
            try latchingFailure { () throws(DiskError) in try disk.remove(scratch) }
            throw recordPrepareFailure(error)
        }
        if let spare = try install(scratch, as: nextSequence().sequence) { return spare }
        throw recordPrepareFailure(.full(path: directory))
    }

    /// Makes room if a write into prepared space found none, as it may where files are copied on write: the segment
    /// that was prepared last goes.
    ///
    /// - Parameter needsSpare: whether the next frame does not fit into the present segment.
    /// - Returns: whether there may be room now.
    func releaseSpare(needsSpare: Bool) throws(StorageError) -> Bool {
        housekeeping.lock()
        defer { housekeeping.unlock() }
        guard let sequence = takeLastSpare(keeping: needsSpare ? 1 : 0) else { return false }
        try latchingFailure { () throws(DiskError) in
            try disk.remove(path(sequence))
            try disk.syncDirectory(directory)
        }
        return true
    }

    /// The number of the segment prepared last; its file is closed, for an open one keeps its space.
    private func takeLastSpare(keeping count: Int) -> UInt64? {
        monitor.lock()
        defer { monitor.unlock() }
        guard writeFull, spares.count > count else { return nil }
        (hasReleasedSpare, prepareFull) = (true, true)
        return spares.removeLast().sequence
    }

    /// Notes that a segment could not be prepared or given back for want of space, or of a descriptor: `retry` is due.
    private func recordPrepareFailure(_ error: DiskError) -> StorageError {
        monitor.lock()
        defer { monitor.unlock() }
        prepareFull = true
        return .disk(error)
    }

    /// Makes a file the prepared segment of the given number; nil if the directory has no space for
    /// its name.
    private func install(_ old: String, as sequence: UInt64) throws(StorageError) -> LogSegment? {
        let new = path(sequence)
        do throws(DiskError) {
            try disk.rename(old, to: new)
        } catch {
            switch error {
            // It has been renamed or removed by an attempt that then found no descriptor.
            case .full, .notFound: return nil
            default: throw latch(error)
            }
        }
        let file = try latchingFailure { () throws(DiskError) in
            try disk.syncDirectory(directory)
            return try disk.open(new, create: false)
        }
        let spare = LogSegment(sequence: sequence, file: file, size: options.segmentBytes)
        monitor.lock()
        defer { monitor.unlock() }
        spares.append(spare)
        (hasReleasedSpare, prepareFull) = (false, false)
        isRetryDue = true
        workArrived.signal()
        return spare
    }

    private func fillScratch(_ scratch: String, leaving kept: UInt64) throws(DiskError) {
        // Asked first, so that a full disk is not filled to its last byte and then emptied again.
        guard try disk.freeBytes(directory) >= UInt64(options.segmentBytes) + kept else {
            throw .full(path: directory)
        }
        let file = try disk.open(scratch, create: true)
        try file.truncate(to: 0)
        if try !file.allocate(UInt64(options.segmentBytes)) { try fill(file) }
        try file.sync()
        file.dropCache()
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

    private func nextSequence() -> (sequence: UInt64, hasSpace: Bool) {
        monitor.lock()
        defer { monitor.unlock() }
        let last = spares.last?.sequence ?? segments.last?.sequence ?? 0
        return (last + 1, spares.count < LogLimits.sparesMax)
    }

    /// Runs disk calls any failure of which shuts the log, but for want of a descriptor: the call
    /// that found none did nothing, and housekeeping that is done again mends what is half done.
    private func latchingFailure<R>(_ body: () throws(DiskError) -> R) throws(StorageError) -> R {
        do throws(DiskError) {
            return try body()
        } catch {
            guard !error.isOutOfDescriptors else { throw recordPrepareFailure(error) }
            throw latch(error)
        }
    }
}
