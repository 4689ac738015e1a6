// SegmentScan.swift: reads one file of the log up to its first invalid frame (the records of one synced write).
// Belongs here: parsing and verification. Never here: recovery decisions (LogStore+Recovery.swift).
// Source: LogFormat.swift; Docs.docc/WAL.md explains how a torn write is distinguished from corruption.

/// A buffered reader of one segment file, used during recovery.
struct SegmentScan {
    let file: any DiskFile
    let path: String
    let sequence: UInt64
    let size: Int
    /// Nil if the file has no valid header for its current name, as with a spare (a file kept ready for use).
    let header: LogSegmentHeader?
    /// The offsets of unreadable blocks, which appear as zeros in `window`.
    private(set) var unreadable: [Int] = []
    /// The header's sector and the last valid frame, exactly as they were verified.
    ///
    /// A second read may return other bytes: after a failed sync, the kernel can evict pages that it never wrote.
    let headerSector: [UInt8]
    private(set) var lastFrameBytes: [UInt8] = []
    /// The error of the most recent unreadable block.
    private var failure: DiskError?
    private var window: [UInt8] = []
    private var windowStart = 0
    /// The offset that no frame passes according to the log's bound; nil if frames may be anywhere.
    private var boundEnd: Int?

    /// Where the search for frames ends; a file with one unreadable block is examined for more.
    private var searchEnd: Int { unreadable.isEmpty ? boundEnd ?? size : size }

    init(file: any DiskFile, sequence: UInt64) throws(StorageError) {
        self.file = file
        self.sequence = sequence
        path = file.path
        size = Int(clamping: try onDisk { () throws(DiskError) in try file.size() })
        var first = [UInt8](repeating: 0, count: LogLimits.sectorBytes)
        try onDisk { () throws(DiskError) in try file.read(into: &first, at: 0) }
        headerSector = first
        switch first.withUnsafeBytes({ LogSegmentHeader.read($0) }) {
        case .header(let header): self.header = header.sequence == sequence ? header : nil
        case .version(let version):
            throw .incompatible(file: path, found: "log format \(version)")
        case .none: header = nil
        }
    }

    /// Skips the part of the file that is beyond `bound`.
    mutating func limitSearch(to bound: LogBound) {
        boundEnd = bound.bytes(ofSegment: sequence, size: size)
    }

    /// Throws the disk's error if this range, which `fill` must have loaded, overlaps an unreadable block.
    private func checkReadable(_ offset: Int, _ count: Int) throws(StorageError) {
        guard let failure else { return }
        let wanted = offset..<offset + count
        let isHit = unreadable.contains { wanted.overlaps($0..<$0 + LogLimits.blockBytes) }
        if isHit { throw .disk(failure) }
    }

    /// Replays frames into `found` until `end` or the first invalid frame.
    ///
    /// - Returns: the offset at which the scan stopped, and the offset of the last valid frame.
    mutating func readFrames(
        end: Int?, into found: inout RecoveredState
    ) throws(StorageError) -> (stop: Int, lastFrame: Int?) {
        var offset = LogLimits.sectorBytes
        var lastFrame: Int?
        while offset < end ?? size, let bytes = try readFrame(offset, into: &found) {
            lastFrame = offset
            offset += bytes
        }
        return (offset, lastFrame)
    }

    /// Replays the frame at `offset` and returns its size on disk; returns nil without changes if it is invalid.
    ///
    /// - Throws: `disk` if any part of the frame is unreadable, because it may have been acknowledged; `incompatible`
    ///   if the frame is intact but has a record that only a newer version knows.
    private mutating func readFrame(
        _ offset: Int, into found: inout RecoveredState
    ) throws(StorageError) -> Int? {
        let begun = try frameHeader(at: offset)
        try checkReadable(offset, LogFrameHeader.bytes)
        let bodyOffset = offset + LogFrameHeader.bytes
        guard let frame = begun, frame.salt == header?.salt, frame.bodyBytes <= size - bodyOffset
        else {
            return nil
        }
        let headerBytes = Array(window[try fill(offset, LogFrameHeader.bytes)])
        let frameBytes = LogStore.frameBytes(frame.bodyBytes)
        let padded = try fill(bodyOffset, frameBytes - LogFrameHeader.bytes)
        let span = padded.prefix(frame.bodyBytes)
        try checkReadable(bodyOffset, frame.bodyBytes)
        guard span.count == frame.bodyBytes, isIntact(frame, span) else { return nil }
        try window.withUnsafeBufferPointer { (all) throws(StorageError) in
            let body = UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(all)[span])
            var position = 0
            while position < body.count {
                guard let record = LogRecordHeader(body, at: position) else {
                    let type = body[position + 8]
                    let version = body[position + 10]
                    throw .incompatible(
                        file: path, found: "a record of type \(type), version \(version)")
                }
                let payload = body[position + LogRecordHeader.bytes..<position + record.recordBytes]
                try found.take(
                    record, UnsafeRawBufferPointer(rebasing: payload), sequence: sequence,
                    offset: bodyOffset + position, path: path)
                position += record.recordBytes
            }
        }
        lastFrameBytes = headerBytes + window[padded]
        return frameBytes
    }

    /// Whether a frame's record count and checksums match, including records of unknown types.
    private func isIntact(_ frame: LogFrameHeader, _ span: Range<Int>) -> Bool {
        window.withUnsafeBytes { all in
            let body = UnsafeRawBufferPointer(rebasing: all[span])
            var position = 0
            var records = 0
            var checksum: UInt32 = 0
            while let count = LogRecordHeader.recordBytes(body, at: position) {
                guard count <= body.count - position,
                    crc32c(0, body, from: position + 4, count: count - 4)
                        == body.load(at: position, as: UInt32.self)
                else { return false }
                checksum = crc32c(checksum, body, from: position, count: 4)
                position += count
                records += 1
            }
            return position == body.count && records == frame.records
                && checksum == frame.bodyChecksum
        }
    }

    /// Verifies that no frame follows the invalid one at `stop`, which can therefore be treated as a torn write.
    ///
    /// Unreadable blocks are assumed to hold no frame, except at the offset where the next frame would start. Frames
    /// are contiguous, so a later frame would be exactly there, and that offset must be readable.
    mutating func checkNothingFollows(_ stop: Int) throws(StorageError) {
        try checkBound(stop)
        var offset = stop + LogLimits.sectorBytes
        while offset + LogFrameHeader.bytes <= searchEnd {
            if let later = try frameHeader(at: offset), header == nil || later.salt == header?.salt
            {
                throw .corrupt(
                    file: path, offset: UInt64(stop),
                    reason: "bad frame, but a later one at \(offset)")
            }
            offset += LogLimits.sectorBytes
        }
        guard !unreadable.isEmpty, stop + LogFrameHeader.bytes <= size else { return }
        let bad = try frameHeader(at: stop)
        let next = bad.map { stop + LogStore.frameBytes($0.bodyBytes) } ?? stop
        try checkReadable(next, LogFrameHeader.bytes)
    }

    /// Verifies that the frames before `stop`, and a torn one there, are within the bound.
    private mutating func checkBound(_ stop: Int) throws(StorageError) {
        guard let boundEnd else { return }
        let tornBytes = Int(try tornTail(at: stop)?.bytes ?? 0)
        guard header != nil || tornBytes > 0, stop + tornBytes > boundEnd else { return }
        throw .corrupt(file: path, offset: UInt64(stop), reason: "a frame beyond the bound")
    }

    /// Verifies that a file without a header was never in use, by checking that it has no second frame.
    ///
    /// A first frame proves nothing: it is written with the header, and a crash may have persisted only the frame.
    mutating func checkUnused() throws(StorageError) {
        do {
            try checkNothingFollows(LogLimits.sectorBytes)
        } catch {
            guard case .corrupt(let file, _, _) = error else { throw error }
            throw .corrupt(file: file, offset: 0, reason: "segment header")
        }
    }

    /// Whether an unused file can serve as a spare: no read failed, and it has no first frame left by a crash.
    func isUsableAsSpare() throws(StorageError) -> Bool {
        var scan = self
        return try scan.frameHeader(at: LogLimits.sectorBytes) == nil && scan.unreadable.isEmpty
    }

    /// Describes the torn frame at `stop`; nil if there is no valid frame header there.
    mutating func tornTail(at stop: Int) throws(StorageError) -> TornTail? {
        guard stop + LogLimits.sectorBytes <= size, let frame = try frameHeader(at: stop) else {
            return nil
        }
        return TornTail(
            file: path, offset: UInt64(stop), bytes: UInt64(LogStore.frameBytes(frame.bodyBytes)))
    }

    private mutating func frameHeader(at offset: Int) throws(StorageError) -> LogFrameHeader? {
        let span = try fill(offset, LogFrameHeader.bytes)
        return window.withUnsafeBytes { all in
            LogFrameHeader(
                UnsafeRawBufferPointer(rebasing: all[span]), at: 0, segmentOffset: offset,
                sequence: sequence)
        }
    }

    /// Loads bytes into `window` and returns their range in it, which is shorter at the end of the file.
    private mutating func fill(_ offset: Int, _ count: Int) throws(StorageError) -> Range<Int> {
        let wanted = min(count, max(0, size - offset))
        if offset < windowStart || offset + wanted > windowStart + window.count {
            let length = max(wanted, min(LogLimits.chunkBytes, searchEnd - offset))
            if window.count != length { window = [UInt8](repeating: 0, count: length) }
            let file = file
            do throws(DiskError) {
                try file.read(into: &window, at: UInt64(offset))
            } catch {
                guard error.isMediaError else { throw .disk(error) }
                window = try readBlocks(offset, length)
            }
            windowStart = offset
        }
        let from = offset - windowStart
        return from..<min(from + wanted, window.count)
    }

    /// Reads a range block by block after a media error, recording the unreadable blocks.
    private mutating func readBlocks(
        _ offset: Int, _ count: Int
    ) throws(StorageError) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(count)
        var position = offset
        while position < offset + count {
            let block = position / LogLimits.blockBytes * LogLimits.blockBytes
            let end = min(block + LogLimits.blockBytes, offset + count)
            var part = [UInt8](repeating: 0, count: end - position)
            do throws(DiskError) {
                try file.read(into: &part, at: UInt64(position))
            } catch {
                let isKnown = unreadable.contains(block)
                guard error.isMediaError,
                    isKnown || unreadable.count < LogLimits.unreadableBlocksMax
                else { throw .disk(error) }
                if !isKnown { unreadable.append(block) }
                failure = error
                part = [UInt8](repeating: 0, count: end - position)
            }
            bytes += part
            position = end
        }
        return bytes
    }
}

extension RecoveredState {
    /// Replays one intact record; a record that contradicts earlier ones is reported as corruption.
    mutating func take(
        _ record: LogRecordHeader, _ payload: UnsafeRawBufferPointer, sequence: UInt64, offset: Int,
        path: String
    ) throws(StorageError) {
        func corrupt(_ reason: String) -> StorageError {
            .corrupt(file: path, offset: UInt64(offset), reason: reason)
        }
        switch record.type {
        case .entry:
            guard record.index == table.last + 1 && record.term >= table.lastTerm else {
                throw corrupt("entry \(record.index) after \(table.last)")
            }
            let location = LogLocation(sequence: sequence, offset: offset)
            table.append(index: record.index, term: record.term, location: location)
        case .hardState:
            guard payload.count == LogHardState.payloadBytes else { throw corrupt("hard state") }
            hardState = LogHardState(record: record, payload: payload)
        case .checkpointIntent:
            intent = Array(payload)
        case .truncation where record.index < table.base:
            // The entry at `record.index` was in a segment that has since been deleted, so no entry remains.
            table.reset(to: record.index, term: record.term)
        case .truncation:
            guard record.index <= table.last else { throw corrupt("cut after \(record.index)") }
            table.truncate(after: record.index)
        case .reset:
            table.reset(to: record.index, term: record.term)
        }
    }
}
