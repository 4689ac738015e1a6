// RangeOperation.swift: one Range request, in steps of bounded work.
// Belongs here: order, limits, filters, counting, encoding. Never here: transactions, threads, sending.
// Source: Rules.md R1-R14. A large response (a list) is sent in parts. gRPC needs its length first, so rows beyond the
// first megabytes are read twice, to measure and then to send them. A list in key order thus needs bounded memory.

package import Etcd
package import Storage

/// Where one page of a paginated list ended, and how many keys follow it.
package struct RangeContinuation: Sendable {
    let lastKey: [UInt8]
    let nextKey: [UInt8]
    let count: Int64
}

/// A Range request in progress on one reader, whose transaction stays open until `step` returns a final result.
///
/// An unfiltered list in key order is encoded as its rows are read (phase `direct`). Any other list first collects the
/// revisions that identify its rows (phase `collecting`), then sorts them and applies the limit. A direct list also
/// switches to collecting once the budget for encoded parts is full.
///
/// Collected rows are read again by revision to encode them. Any transaction can do that, because history rows never
/// change. If compaction has removed a row meanwhile, the response fails with the compaction error.
package final class RangeOperation {
    package enum Progress {
        case more
        /// The complete response.
        case message([UInt8])
        /// The response has been measured; `nextPart` returns its parts.
        case parts(totalBytes: Int)
        /// The response, or the memory needed to sort it, exceeds its limit.
        case tooLarge
    }

    private enum Phase {
        case direct(RangeCursor)
        case counting(TotalCounter)
        case collecting(RangeCursor)
        /// Counts the keys after the collected rows.
        case countingRest(TotalCounter)
        /// Encodes the collected rows into the response.
        case writing
        case finished
    }

    package let request: RangeRequest
    /// The reader for `step`; released once a multi-part response has been measured, because any reader can continue.
    private var reader: KeyReader?
    private let header: ResponseHeader
    // The revision to read at; nil for the newest state.
    private let revision: Int64?
    private let splits: Bool
    private let streams: Bool
    private let unsplitBytesMax: Int
    private var phase: Phase
    private var writer: ProtoWriter
    private var emitted: Int64 = 0
    private var seen: Int64 = 0
    private let heldBytesMax: Int
    /// Whether the caller has memory for a large response now; otherwise rows are only measured.
    package var hasMemory = true
    /// The leading parts of a response that is sent in parts.
    private let encoded: EncodedParts
    /// The rows that follow `encoded`, in response order.
    private var rows: ListedRows
    private var count: Int64 = 0

    private var partsHeaderSent = false
    /// Where the next page would begin, once known.
    package private(set) var continuation: RangeContinuation?
    private var lastKey: [UInt8] = []
    private var nextKey: [UInt8] = []
    private let knownCount: KnownCount?

    /// - Parameters:
    ///   - revision: The main revision to read at, checked by the caller; nil for the newest.
    ///   - splits: Whether a large response may be sent in parts.
    ///   - streams: Whether the response is a stream of messages, which `nextChunk` returns.
    ///   - unsplitBytesMax: The maximum size of a response that cannot be sent in parts.
    ///   - heldBytesMax: The memory limit for sorting the rows.
    ///   - partsBudget: Limits the encoded parts that wait to be sent; rows beyond it are read twice.
    ///   - knownCount: The number of keys in the range, as derived from an earlier page.
    package init(
        request: RangeRequest, reader: KeyReader, revision: Int64?, header: ResponseHeader,
        splits: Bool, streams: Bool = false,
        unsplitBytesMax: Int = RangeLimits.unsplitResponseBytesMax, heldBytesMax: Int = .max,
        partsBudget: PartsBudget? = nil,
        knownCount: KnownCount?,
        writer: ProtoWriter = ProtoWriter()
    ) throws(StorageError) {
        self.request = request
        self.reader = reader
        self.revision = revision
        self.header = header
        self.splits = splits
        self.streams = streams
        self.unsplitBytesMax = unsplitBytesMax
        encoded = EncodedParts(in: partsBudget)
        self.heldBytesMax = heldBytesMax
        // Allow 64 bytes per revision, although it takes 8: arrays grow by doubling, and lists share the memory.
        rows = ListedRows(request, revisionsMax: splits ? max(1, heldBytesMax / 64) : .max)
        self.knownCount = knownCount
        self.writer = writer
        phase = .finished
        if request.countOnly {
            phase = .counting(try startCounter(from: request.key, seen: 0))
        } else if request.isPlain, !streams {
            let values: ValueNeed = request.keysOnly ? .none : .full
            self.writer.beginRangeResponse(header)
            phase = .direct(try startCursor(request.bounds, values))
        } else {
            phase = .collecting(try startCursor(request.bounds, collectedValues))
        }
    }

    // Full values are needed only to sort by value; otherwise their length suffices to measure the response.
    private var collectedValues: ValueNeed {
        if request.sortTarget == .value { return .full }
        return request.keysOnly ? .none : .length
    }

    private var openReader: KeyReader {
        guard let reader else { preconditionFailure("a list that is gathered reads no more rows") }
        return reader
    }

    private func startCursor(
        _ bounds: KeyBounds, _ values: ValueNeed
    ) throws(StorageError) -> RangeCursor {
        try RangeCursor.make(reader: openReader, bounds: bounds, at: revision, values: values)
    }

    private func startCounter(
        from start: Bytes, seen: Int64
    ) throws(StorageError) -> TotalCounter {
        try TotalCounter(
            reader: openReader, revision: revision, seen: seen,
            remainder: KeyBounds(start: start, end: request.bounds.end), known: knownCount)
    }

    /// The number of keys in the range; nil unless it is known without counting.
    private var exactCount: Int64? {
        guard let knownCount, knownCount.gap == nil else { return nil }
        return knownCount.count
    }

    package func step() throws(StorageError) -> Progress {
        switch phase {
        case .direct(let cursor): return try stepDirect(cursor)
        case .counting(let counter):
            if request.countOnly, let exactCount {
                return finishDirect(more: false, count: exactCount)
            }
            guard let total = try counter.step() else { return .more }
            return finishDirect(more: !request.countOnly, count: total)
        case .collecting(let cursor): return try stepCollecting(cursor)
        case .countingRest(let counter):
            guard let total = try counter.step() else { return .more }
            count = total
            return try finishCollecting()
        case .writing: return try stepWriting()
        case .finished: preconditionFailure("a finished range was stepped")
        }
    }

    /// Resets the SQL statement between steps; the next step must run in the same transaction.
    package func suspend() {
        switch phase {
        case .direct(let cursor), .collecting(let cursor): cursor.suspend()
        case .counting(let counter), .countingRest(let counter): counter.suspend()
        case .writing, .finished: break
        }
    }

    /// Lets the operation continue after a step or a part has stopped at an uncached page; returns what it needs next.
    package func rewind() throws(StorageError) -> UpcomingRows {
        switch phase {
        case .direct(let cursor), .collecting(let cursor):
            let rest = KeyBounds(start: Bytes(try cursor.rewind()), end: request.bounds.end)
            let values = isCollecting ? collectedValues : request.keysOnly ? .none : .full
            // The cursor resumes at the last row that it has returned.
            let left = request.fetchLimit.map { $0 - max(seen, emitted, 1) + 1 }
            return .keys([
                UpcomingRows.Keys(
                    bounds: rest, revision: revision, values: values, count: left ?? .max)
            ])
        case .counting(let counter), .countingRest(let counter): return try counter.rewind()
        case .writing, .finished: return rows.upcoming(at: revision ?? header.revision)
        }
    }

    /// Releases the SQL statement of an abandoned operation.
    package func close() {
        switch phase {
        case .direct(let cursor), .collecting(let cursor): cursor.close()
        case .counting(let counter), .countingRest(let counter): counter.close()
        case .writing, .finished: break
        }
    }

    /// Runs to completion, for callers that cannot yield, such as transactions.
    ///
    /// - Parameter view: The enclosing transaction, which sends heartbeats between steps. Its work limit applies only
    ///   when reading an old revision or collecting rows, which can scan far more rows than the response may hold.
    func run(in view: TxnView? = nil) throws(RequestFailure) -> [UInt8] {
        precondition(!splits, "a range that may be split was run in one go")
        while true {
            switch try storing({ () throws(StorageError) in try step() }) {
            case .more:
                try view?.allowance.admitScan()
                if revision == nil, !isCollecting {
                    view?.sendHeartbeats()
                } else {
                    try view?.checkReadBudget()
                }
            case .message(let bytes): return bytes
            case .tooLarge: throw .refused(.responseTooLarge)
            case .parts: preconditionFailure("a range in one go came in parts")
            }
        }
    }

    private var isCollecting: Bool {
        if case .collecting = phase { true } else { false }
    }

    private func failAsTooLarge() -> Progress {
        close()
        phase = .finished
        return .tooLarge
    }

    private func finishDirect(more: Bool, count: Int64) -> Progress {
        if request.countOnly { writer.beginRangeResponse(header) }
        if more {
            continuation = RangeContinuation(
                lastKey: lastKey, nextKey: nextKey, count: count - emitted)
        }
        writer.endRangeResponse(more: more, count: count)
        phase = .finished
        guard !encoded.isEmpty else { return .message(writer.take()) }
        encoded.append(writer.take())
        return parts(totalBytes: encoded.byteCount)
    }

    private func parts(totalBytes: Int) -> Progress {
        reader = nil
        return totalBytes > RangeLimits.messageBytesMax && !streams
            ? .tooLarge : .parts(totalBytes: totalBytes)
    }

    private func stepDirect(_ cursor: RangeCursor) throws(StorageError) -> Progress {
        let bound = openReader.stepBudget
        while true {
            switch try cursor.move(until: bound) {
            case .key: break
            case .paused: return .more
            case .end: return finishDirect(more: false, count: emitted)
            }
            if request.limit > 0, emitted == request.limit { return try stopAtLimit(cursor) }
            if !hasMemory || !encoded.isEmpty && encoded.isFull {
                return try measureRest(cursor)
            }
            try cursor.withValue { value in
                writer.appendRangeKV(
                    KeyValueView(key: cursor.key, record: cursor.record, value: value))
            }
            emitted += 1
            guard splits || writer.count <= unsplitBytesMax else { return failAsTooLarge() }
            if emitted == request.limit { lastKey = Array(cursor.key) }
            if splits, writer.count > partBytesMax {
                encoded.append(writer.take())
                partsHeaderSent = true
                writer = RangeOperation.partWriter
            }
        }
    }

    /// The size at which a directly encoded response starts a new part.
    private var partBytesMax: Int {
        encoded.isEmpty ? singleMessageBytesMax : RangeLimits.partBytes
    }

    private var singleMessageBytesMax: Int { min(RangeLimits.singleMessageBytesMax, heldBytesMax) }

    /// A writer with capacity for one part, including a last row of up to 4 KiB.
    private static var partWriter: ProtoWriter {
        ProtoWriter(capacity: RangeLimits.partBytes + 4096)
    }

    /// Switches from direct encoding to collecting, starting at the cursor's row.
    private func measureRest(_ cursor: RangeCursor) throws(StorageError) -> Progress {
        if writer.count > 0 { encoded.append(writer.take()) }
        seen = emitted
        partsHeaderSent = true
        rows.rowsMax -= Int(emitted)
        let rest = KeyBounds(start: Bytes(Array(cursor.key)), end: request.bounds.end)
        cursor.close()
        phase = .collecting(try startCursor(rest, collectedValues))
        return .more
    }

    private func stopAtLimit(_ cursor: RangeCursor) throws(StorageError) -> Progress {
        nextKey = Array(cursor.key)
        cursor.close()
        if let exactCount { return finishDirect(more: true, count: exactCount) }
        phase = .counting(try startCounter(from: Bytes(nextKey), seen: emitted))
        return try step()
    }

    private func stepCollecting(_ cursor: RangeCursor) throws(StorageError) -> Progress {
        let fetchMax = request.fetchLimit
        let bound = openReader.stepBudget
        for _ in 0..<RangeLimits.rowsPerStep {
            switch try cursor.move(until: bound) {
            case .key: break
            case .paused: return .more
            case .end:
                count = seen
                return try finishCollecting()
            }
            if let fetchMax, seen == fetchMax {
                let start = Array(cursor.key)
                // Close before counting: at an old revision, the cursor and the counter use the same statement.
                cursor.close()
                if let exactCount {
                    count = exactCount
                    return try finishCollecting()
                }
                phase = .countingRest(try startCounter(from: Bytes(start), seen: seen))
                return .more
            }
            if request.keeps(cursor.record) { try rows.add(cursor) }
            seen += 1
            if seen == request.limit { lastKey = Array(cursor.key) }
            if seen == request.limit &+ 1 { nextKey = Array(cursor.key) }
            guard rows.valueBytes <= RangeLimits.heldBytesMax, rows.heldBytes <= heldBytesMax else {
                return failAsTooLarge()
            }
        }
        return .more
    }

    private func finishCollecting() throws(StorageError) -> Progress {
        rows.finish()
        if rows.isTruncated, request.isPlain {
            continuation = RangeContinuation(
                lastKey: lastKey, nextKey: nextKey, count: count - request.limit)
        }
        var size = encoded.isEmpty ? RangeResponseSize(header) : RangeResponseSize()
        size.end(more: rows.isTruncated, count: count)
        let total = size.bytes + encoded.byteCount + rows.byteCount
        phase = .finished
        let isWhole = hasMemory && encoded.isEmpty && total <= singleMessageBytesMax
        if streams || splits && !isWhole { return parts(totalBytes: total) }
        guard total <= unsplitBytesMax else { return .tooLarge }
        writer = ProtoWriter(capacity: total)
        phase = .writing
        return try stepWriting()
    }

    private func stepWriting() throws(StorageError) -> Progress {
        guard try appendItems(bytesMax: Int.max) else { throw RangeOperation.missingChangeError }
        guard !hasParts else { return .more }
        phase = .finished
        return .message(writer.take())
    }

    /// The next part of a response that is sent in parts; call this only while `hasParts` is true.
    ///
    /// - Parameter reader: any reader with an open transaction, not necessarily the one that `step` used.
    /// - Returns: nil if the rows have been compacted meanwhile.
    package func nextPart(reader: KeyReader) throws(StorageError) -> [UInt8]? {
        if let part = encoded.popFirst() { return part }
        // A part that stopped at an uncached page is continued.
        if writer.count == 0 { writer = RangeOperation.partWriter }
        guard try appendItems(bytesMax: RangeLimits.partBytes, reader: reader) else { return nil }
        return writer.take()
    }

    /// The next message of a streamed response (Rules.md R15); only the last one has the header, `more` and `count`.
    ///
    /// - Parameter reader: any reader with an open transaction, not necessarily the one that `step` used.
    /// - Returns: nil if the rows have been compacted meanwhile.
    package func nextChunk(reader: KeyReader) throws(StorageError) -> [UInt8]? {
        var chunk = ProtoWriter()
        let open = chunk.openMessage(1, expectedBytes: RangeLimits.partBytes)
        let start = chunk.count
        let itemsMax = emitted == 0 ? RangeLimits.firstChunkItems : Int.max
        let bound = reader.stepBudget
        var taken = 0
        while rows.hasMore, taken < itemsMax, !reader.isPast(bound),
            chunk.count - start < RangeLimits.partBytes
        {
            do throws(StorageError) {
                guard try appendNext(from: reader, to: &chunk) else { return nil }
            } catch {
                guard taken > 0, reader.connection.missedPage != nil else { throw error }
                break
            }
            emitted += 1
            taken += 1
        }
        if !rows.hasMore {
            partsHeaderSent = true
            chunk.insert(at: start) { $0.header(header) }
            chunk.endRangeResponse(more: rows.isTruncated, count: count)
        }
        chunk.close(open)
        return chunk.take()
    }

    /// Encodes the next row; false if it is compacted.
    private func appendNext(from source: KeyReader, to writer: inout ProtoWriter)
        throws(StorageError) -> Bool
    {
        guard let rowRevision = try rows.peek(on: source, at: revision ?? header.revision) else {
            return false
        }
        let found: Void?
        if request.keysOnly {
            found = try source.withRecord(at: rowRevision) { key, record, _ in
                let value = UnsafeRawBufferPointer(start: nil, count: 0)
                writer.appendRangeKV(KeyValueView(key: key, record: record, value: value))
            }
        } else {
            found = try source.withChange(at: rowRevision) { key, record, value in
                writer.appendRangeKV(KeyValueView(key: key, record: record, value: value))
            }
        }
        rows.advance()
        return found != nil
    }

    package var hasParts: Bool { !encoded.isEmpty || rows.hasMore || !partsHeaderSent }

    /// The operation's memory use without its encoded parts, which have their own budget.
    package var heldBytes: Int { rows.heldBytes }

    /// The operation's total memory use.
    package var chargedBytes: Int {
        heldBytes + encoded.heldBytes + writer.bytes.capacity + lastKey.count + nextKey.count
    }

    package var hasEncodedPart: Bool { !encoded.isEmpty }

    static let missingChangeError = StorageError.corrupt(
        file: "db", offset: 0, reason: "a row of the key index has no change")

    private func appendItems(
        bytesMax: Int, reader other: KeyReader? = nil
    ) throws(StorageError) -> Bool {
        if !partsHeaderSent {
            partsHeaderSent = true
            writer.beginRangeResponse(header)
        }
        let source = other ?? openReader
        let bound = source.stepBudget
        while rows.hasMore, writer.count < bytesMax, !source.isPast(bound) {
            guard try appendNext(from: source, to: &writer) else { return false }
        }
        #if SIMULATION
            if ServerBug.partLosesRow.isPlanted, other != nil, rows.hasMore {
                if try rows.peek(on: source, at: revision ?? header.revision) != nil {
                    rows.advance()
                }
            }
        #endif
        if !rows.hasMore { writer.endRangeResponse(more: rows.isTruncated, count: count) }
        return true
    }
}
