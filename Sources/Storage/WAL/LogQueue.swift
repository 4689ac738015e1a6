// LogQueue.swift: encoded records that wait to be written, with the tickets that number the submitted writes.
// Belongs here: the bytes in memory. Never here: locks (LogStore), files (LogStore+Flush.swift).
// Invariant: bytes[start...] holds whole records, and a frame header may overwrite the bytes just before `start`.

/// Records in submission order, which are written in frames: a header followed by the records of one disk write.
///
/// There is always space for that header before the first unwritten record, so a frame is written without a copy.
struct LogQueue {
    /// The records, after a gap for the first frame's header.
    private(set) var bytes: [UInt8] = []
    /// The offset of the first unwritten record.
    private(set) var start = LogFrameHeader.bytes
    /// One mark per ticket, oldest first: where its records `end`, and its `charge` against the queue's size limit.
    private var marks: [Mark] = []
    private var marksDone = 0
    /// Zeros for padding; prebuilt because a debug build appends `repeatElement` one byte at a time.
    private static let zeroes = [UInt8](repeating: 0, count: LogLimits.blockBytes)

    struct Mark {
        var ticket: LogTicket
        var end: Int
        var charge: Int
    }

    var isEmpty: Bool { start >= bytes.count }

    mutating func append(_ header: LogRecordHeader, payload: UnsafeRawBufferPointer) {
        if bytes.isEmpty { bytes.append(contentsOf: repeatElement(0, count: LogFrameHeader.bytes)) }
        header.encode(payload: payload, to: &bytes)
    }

    mutating func append(_ hardState: LogHardState) {
        let header = LogRecordHeader(
            type: .hardState, index: hardState.commit, term: hardState.term,
            length: LogHardState.payloadBytes)
        withUnsafeBytes(of: hardState.vote.littleEndian) { append(header, payload: $0) }
    }

    mutating func append(intent: [UInt8]) {
        let header = LogRecordHeader(
            type: .checkpointIntent, index: 0, term: 0, length: intent.count)
        intent.withUnsafeBytes { append(header, payload: $0) }
    }

    /// Assigns `ticket` to the records appended since the previous `close`.
    mutating func close(ticket: LogTicket, charge: Int) {
        marks.append(Mark(ticket: ticket, end: bytes.count, charge: charge))
    }

    /// The end offset of the largest frame that fits into `capacity` bytes of a segment; nil if nothing fits.
    ///
    /// A frame ends after a ticket's last record. If not even the first ticket fits, `splitting` lets the frame end
    /// after an earlier record.
    func frameEnd(capacity: Int, splitting: Bool) -> Int? {
        var end = start
        for mark in marks[marksDone...] {
            guard LogStore.frameBytes(mark.end - start) <= capacity else { break }
            end = mark.end
        }
        guard end == start && splitting else { return end == start ? nil : end }
        bytes.withUnsafeBytes { all in
            while let header = LogRecordHeader(all, at: end),
                LogStore.frameBytes(end + header.recordBytes - start) <= capacity
            { end += header.recordBytes }
        }
        return end == start ? nil : end
    }

    /// Records that everything before `end` is durable; returns the marks that this completes.
    mutating func advance(to end: Int) -> ArraySlice<Mark> {
        precondition(
            end > start && end <= bytes.count, "\(end) is not in \(start)...\(bytes.count)")
        start = end
        let first = marksDone
        while marksDone < marks.count && marks[marksDone].end <= end { marksDone += 1 }
        return marks[first..<marksDone]
    }

    /// Calls `body` with the unwritten bytes up to `end`, preceded by space for the frame header.
    ///
    /// - Parameter padding: the number of zeros to append (less than a block); ignored if more records follow `end`.
    mutating func withFrame<R, E: Error>(
        end: Int, padding: Int = 0, _ body: (UnsafeMutableRawBufferPointer) throws(E) -> R
    ) throws(E) -> R {
        let from = start - LogFrameHeader.bytes
        let added = end == bytes.count ? padding : 0
        bytes.append(contentsOf: Self.zeroes[..<added])
        defer { bytes.removeLast(added) }
        return try bytes.withUnsafeMutableBufferPointer { (all) throws(E) -> R in
            try body(
                UnsafeMutableRawBufferPointer(
                    rebasing: UnsafeMutableRawBufferPointer(all)[from..<end + added]))
        }
    }

    /// Empties a fully written queue, keeping its buffer for reuse unless it is oversized.
    mutating func clear() {
        precondition(isEmpty, "\(bytes.count - start) bytes are not written")
        bytes.removeAll(keepingCapacity: bytes.capacity <= LogLimits.queueBytesKept)
        marks.removeAll(keepingCapacity: true)
        marksDone = 0
        start = LogFrameHeader.bytes
    }
}
