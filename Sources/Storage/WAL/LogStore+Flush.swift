// LogStore+Flush.swift: writes queued records to disk as frames, with one write and one sync per frame.
// Belongs here: group commit and segment rollover. Never here: preallocation (LogStore+Housekeeping.swift).
// A frame is a header plus records. Invariant: it is written only after the previous one is synced; see LogFrameHeader.

extension LogStore {
    /// Saves the queued records; if an earlier call left some unwritten, saves only those.
    ///
    /// Calls must not overlap. `LogWriter` calls this on its thread; a simulator may call it directly.
    ///
    /// - Returns: the ticket of the newest write that is now saved, or nil if this call completed none.
    /// - Throws: an `isTransient` error if the disk is full: the records stay queued, and the next call retries. Any
    ///   other error is permanent; see `LogStore`.
    public func flush() throws(StorageError) -> LogTicket? {
        precondition(!isFlushing, "two writers")
        isFlushing = true
        defer { isFlushing = false }
        let before = try takeQueued()
        while !outgoing.isEmpty {
            do throws(StorageError) {
                try writeFrame()
            } catch {
                if case .disk(.full) = error, try releaseSpare(needsSpare: !fitsActiveSegment) {
                    continue
                }
                // Report any progress first; the next call will hit the same error.
                let saved = savedThrough
                guard error.isTransient, saved > before else { throw error }
                return saved
            }
        }
        outgoing.clear()
        let saved = savedThrough
        return saved > before ? saved : nil
    }

    /// Prepares for a clean shutdown: flushes the queue, then writes one more frame that repeats the hard state.
    ///
    /// Recovery discards an invalid last frame as a torn write, but reports an invalid earlier frame as corruption.
    /// With the extra frame, no entry is in the last frame, so corruption after shutdown cannot silently drop one.
    ///
    /// - Throws: as `flush`.
    public func seal() throws(StorageError) {
        while try flush() != nil {}
        _ = try append([], hardState: withLock { savedHardState })
        _ = try flush()
    }

    /// Moves newly submitted records to `outgoing` if that is fully written; returns the newest saved ticket.
    private func takeQueued() throws(StorageError) -> LogTicket {
        monitor.lock()
        defer { monitor.unlock() }
        if let failure { throw failure }
        isRetryDue = false
        submitted.refill(&outgoing)
        return submitted.savedTicket
    }

    private func writeFrame() throws(StorageError) {
        let (end, segment) = try planFrame()
        let body = end - outgoing.start
        let salt = salt
        let written = LogFrameHeader.bytes + body
        let padding = Self.paddingBytes(after: segment.end + written, size: segment.size)
        try ensureBound(beyond: segment.end + Self.frameBytes(body), in: segment)
        try runWrite { () throws(DiskError) in
            try outgoing.withFrame(end: end, padding: padding) { (bytes) throws(DiskError) in
                let frame = UnsafeMutableRawBufferPointer(rebasing: bytes[..<written])
                Self.seal(frame, in: segment, salt: salt)
                try segment.file.write(UnsafeRawBufferPointer(bytes), at: UInt64(segment.end))
            }
        }
        var zeroing = segment.zeroing
        let zeros = zeroing.add(
            frame: segment.end..<segment.end + written + padding, segmentBytes: segment.size)
        if let zeros { try writeZeros(zeros, to: segment.file) }
        try runSync(segment.file)
        // The frames that follow should not share a large folio with these zeros.
        if let zeros { segment.file.dropCache(from: UInt64(zeros.lowerBound)) }
        let recordsOffset = segment.end + LogFrameHeader.bytes
        monitor.lock()
        defer { monitor.unlock() }
        segments.extendActive(by: Self.frameBytes(written - LogFrameHeader.bytes), zeroing: zeroing)
        outgoing.withFrame(end: end) { frame in
            let body = UnsafeRawBufferPointer(rebasing: frame[LogFrameHeader.bytes...])
            publish(body, sequence: segment.sequence, offset: recordsOffset)
        }
        for mark in outgoing.advance(to: end) { submitted.finish(mark) }
    }

    /// Writes zeros where no frame is yet; they only save time, so a full disk is no error.
    private func writeZeros(_ range: Range<Int>, to file: any DiskFile) throws(StorageError) {
        do throws(DiskError) {
            try file.write([UInt8](repeating: 0, count: range.count), at: UInt64(range.lowerBound))
        } catch {
            guard case .full = error else { throw failPermanently(error) }
        }
    }

    /// The number of zeros that pad a frame to the end of its last file system block.
    ///
    /// Writing part of a block would force a read-modify-write. The zeros are harmless, because no frame follows yet.
    private static func paddingBytes(after end: Int, size: Int) -> Int {
        let block = LogLimits.blockBytes
        return min((end + block - 1) / block * block, size) - end
    }

    /// Chooses where the next frame ends in `outgoing`, and its segment; rolls over if the active segment lacks space.
    private func planFrame() throws(StorageError) -> (end: Int, segment: LogSegment) {
        if let segment = withLock({ segments.active }),
            let end = outgoing.frameEnd(capacity: segment.size - segment.end, splitting: false)
        {
            return (end, segment)
        }
        let segment = try rollOver()
        let capacity = segment.size - segment.end
        guard let end = outgoing.frameEnd(capacity: capacity, splitting: true) else {
            preconditionFailure("a record larger than \(capacity)")
        }
        return (end, segment)
    }

    /// Whether the next frame fits into the active segment without a rollover.
    private var fitsActiveSegment: Bool {
        guard let segment = withLock({ segments.active }) else { return false }
        return outgoing.frameEnd(capacity: segment.size - segment.end, splitting: false) != nil
    }

    /// Fills in the records' CRCs and the frame header.
    private static func seal(
        _ frame: UnsafeMutableRawBufferPointer, in segment: LogSegment, salt: UInt64
    ) {
        let bytes = UnsafeRawBufferPointer(frame)
        var header = LogFrameHeader(
            bodyChecksum: 0, bodyBytes: frame.count - LogFrameHeader.bytes, records: 0,
            sequence: segment.sequence, salt: salt)
        var offset = LogFrameHeader.bytes
        while let record = LogRecordHeader(bytes, at: offset) {
            frame.store(record.checksum(bytes, at: offset), at: offset, as: UInt32.self)
            header.bodyChecksum = crc32c(header.bodyChecksum, bytes, from: offset, count: 4)
            header.records += 1
            offset += record.recordBytes
        }
        precondition(offset == frame.count, "records end at \(offset) of \(frame.count)")
        header.encode(to: frame, segmentOffset: segment.end)
    }

    /// Applies the records of a saved frame to the in-memory state, so that they can be read; `monitor` is held.
    private func publish(_ body: UnsafeRawBufferPointer, sequence: UInt64, offset start: Int) {
        var offset = 0
        while let record = LogRecordHeader(body, at: offset) {
            let payload = UnsafeRawBufferPointer(
                rebasing: body[offset + LogRecordHeader.bytes..<offset + record.recordBytes])
            switch record.type {
            case .entry:
                let location = LogLocation(sequence: sequence, offset: start + offset)
                table.append(index: record.index, term: record.term, location: location)
            case .hardState:
                savedHardState = LogHardState(record: record, payload: payload)
            case .checkpointIntent:
                savedIntent = Array(payload)
            case .truncation:
                table.truncate(after: record.index)
                submitted.finishTruncation()
            case .reset:
                table.reset(to: record.index, term: record.term)
                submitted.finishTruncation()
            }
            offset += record.recordBytes
        }
    }

    private func rollOver() throws(StorageError) -> LogSegment {
        var segment = try takeSpare()
        monitor.lock()
        let previousEnd = segments.active?.end ?? 0
        let header = LogSegmentHeader(
            sequence: segment.sequence, salt: salt, baseIndex: table.last,
            baseTerm: table.lastTerm, previousEnd: UInt64(previousEnd),
            fileBytes: UInt64(segment.size))
        segment.baseIndex = table.last
        let hardState = savedHardState
        let intent = savedIntent
        monitor.unlock()
        segment.end = LogLimits.sectorBytes
        let file = segment.file
        var sectors = [UInt8](repeating: 0, count: LogLimits.sectorBytes)
        sectors.withUnsafeMutableBytes { header.encode(to: $0) }
        let head = Self.headFrame(of: segment, salt: salt, hardState: hardState, intent: intent)
        sectors.append(contentsOf: head)
        let end = segment.end + Self.frameBytes(head.count - LogFrameHeader.bytes)
        try ensureBound(beyond: end, in: segment)
        try runWrite { () throws(DiskError) in try file.write(sectors, at: 0) }
        try runSync(file)
        segment.end = end
        monitor.lock()
        defer { monitor.unlock() }
        segments.activate(segment)
        requestHousekeeping()
        return segment
    }

    /// Builds a segment's first frame, to be written at `segment.end`.
    ///
    /// It repeats the hard state and the newest checkpoint's intent record, so deleting older segments loses neither.
    static func headFrame(
        of segment: LogSegment, salt: UInt64, hardState: LogHardState, intent: [UInt8]?
    ) -> [UInt8] {
        var head = LogQueue()
        head.append(hardState)
        if let intent { head.append(intent: intent) }
        head.withFrame(end: head.bytes.count) { seal($0, in: segment, salt: salt) }
        return head.bytes
    }

    /// Returns the next spare segment, preallocating one synchronously if none is ready.
    ///
    /// The segment stays in `spares` until the rollover succeeds, so that a full disk leaves the state unchanged.
    private func takeSpare() throws(StorageError) -> LogSegment {
        if let spare = withLock({ segments.spares.first }) { return spare }
        housekeeping.lock()
        defer { housekeeping.unlock() }
        // The housekeeping thread may have preallocated one while this thread waited for the lock.
        if let spare = withLock({ segments.spares.first }) { return spare }
        return try prepareSpare()
    }

    /// Runs a write; a disk-full error is retryable, because the next frame overwrites any partial data.
    private func runWrite(_ body: () throws(DiskError) -> Void) throws(StorageError) {
        do throws(DiskError) {
            try body()
        } catch {
            guard case .full = error else { throw failPermanently(error) }
            withLock { segments.recordWriteFull() }
            throw .disk(error)
        }
    }

    /// Syncs a file; any failure is permanent, because the file's contents on disk are then unknown.
    func runSync(_ file: any DiskFile) throws(StorageError) {
        #if SIMULATION
            if StorageBug.logNotSynced.isPlanted { return }
        #endif
        do throws(DiskError) {
            try file.sync()
        } catch {
            throw failPermanently(error)
        }
    }
}

extension LogHardState {
    init(record: LogRecordHeader, payload: UnsafeRawBufferPointer) {
        precondition(payload.count == Self.payloadBytes, "hard state of \(payload.count) bytes")
        self.init(
            term: record.term, vote: payload.load(at: 0, as: UInt64.self), commit: record.index)
    }
}
