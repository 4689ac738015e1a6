// RangeOperation.swift: one Range request, in steps of bounded work.
// Belongs here: order, limits, filters, counting, encoding. Never here: transactions, threads, sending.
// Source: Rules.md R1-R14. A list is encoded straight from the rows. What follows the first megabytes is measured
// first and then sent in parts, so that its size in memory does not grow with its length.

package import Etcd
package import Storage

/// Where a page ended, and how many keys follow it.
package struct RangeContinuation: Sendable {
    let lastKey: [UInt8]
    let nextKey: [UInt8]
    let count: Int64
}

/// A Range request under way on one reader, whose transaction is open until `releasesReader`.
///
/// A key-ordered, unfiltered list goes straight from the rows into the message (`direct`). All others, and what is
/// left of such a list once the room for encoded parts is full, first gather the places of their rows (`gathering`),
/// sort and cut them; the rows are then read by place, which needs no transaction of its own: rows of the history do
/// not change, they can only be compacted away, which ends the answer with the error for that.
package final class RangeOperation {
    /// What a step achieved.
    package enum Progress {
        /// There is more to do.
        case more
        /// The answer is complete, in one message.
        case message([UInt8])
        /// The answer is measured: it has this many bytes, and `nextPart` gives them.
        case parts(totalBytes: Int)
        /// The answer, or what has to be held to sort it, is larger than it may be.
        case tooLarge
    }

    private enum Phase {
        case direct(RangeCursor)
        case counting(TotalCounter)
        case gathering(RangeCursor)
        /// Counts what follows the rows that were gathered.
        case countingRest(TotalCounter)
        /// Reads the rows that were gathered into the message.
        case writing
        case gathered
    }

    private struct Item {
        let place: PackedRevision
        let sortKey: Int64
        let size: Int32
        let ordinal: Int32
    }

    package let request: RangeRequest
    /// Nil once all rows are gathered: an answer in parts is read by any reader, and must not keep this one open.
    private var reader: KeyReader?
    private let header: ResponseHeader
    // nil reads the newest state.
    private let revision: Int64?
    private let splits: Bool
    private let streams: Bool
    private let wholeBytesMax: Int
    private var phase: Phase
    private var writer: ProtoWriter
    private var emitted: Int64 = 0
    private var seen: Int64 = 0
    private var items: [Item] = []
    private var sortValues: [[UInt8]] = []
    private var sortValueBytes = 0
    /// The first parts of an answer that is sent in parts.
    private let encoded: EncodedParts
    /// The rows that follow them, in the answer's order.
    private var places: [PackedRevision] = []
    private var more = false
    private var count: Int64 = 0
    private var nextItem = 0
    private var partsHeaderSent = false
    /// Where the next page would begin, once known.
    package private(set) var continuation: RangeContinuation?
    private var lastKey: [UInt8] = []
    private var nextKey: [UInt8] = []
    /// What a former page told of the count from the request's key on.
    private let knownCount: KnownCount?

    /// Begins an operation.
    ///
    /// - Parameters:
    ///   - revision: The main revision to read at, checked by the caller; nil for the newest.
    ///   - splits: Whether a large answer may be sent in parts.
    ///   - streams: Whether the answer is a stream of messages, which `nextChunk` gives.
    ///   - wholeBytesMax: The greatest answer, if it can't be sent in parts.
    ///   - room: For what is held of an answer in parts until it is sent; the rest is read twice.
    ///   - knownCount: What the caller knows of the number of keys in the range.
    package init(
        request: RangeRequest, reader: KeyReader, revision: Int64?, header: ResponseHeader,
        splits: Bool, streams: Bool = false,
        wholeBytesMax: Int = RangeLimits.wholeAnswerBytesMax, room: PartsBudget? = nil,
        knownCount: KnownCount?,
        writer: ProtoWriter = ProtoWriter()
    ) throws(StorageError) {
        self.request = request
        self.reader = reader
        self.revision = revision
        self.header = header
        self.splits = splits
        self.streams = streams
        self.wholeBytesMax = wholeBytesMax
        encoded = EncodedParts(in: room)
        self.knownCount = knownCount
        self.writer = writer
        phase = .gathered
        if request.countOnly {
            phase = .counting(try startCounter(from: request.key, seen: 0))
        } else if request.isPlain, !streams {
            let values: ValueNeed = request.keysOnly ? .none : .full
            self.writer.beginRangeResponse(header)
            phase = .direct(try startCursor(request.bounds, values))
        } else {
            phase = .gathering(try startCursor(request.bounds, gatheredValues))
        }
    }

    // Values are needed whole only to sort by them; else their length, to measure the answer.
    private var gatheredValues: ValueNeed {
        if request.sortTarget == .value { return .full }
        return request.keysOnly ? .none : .length
    }

    private var gathering: KeyReader {
        guard let reader else { preconditionFailure("a list that is gathered reads no more rows") }
        return reader
    }

    private func startCursor(
        _ bounds: KeyBounds, _ values: ValueNeed
    ) throws(StorageError) -> RangeCursor {
        try RangeCursor.make(reader: gathering, bounds: bounds, at: revision, values: values)
    }

    private func startCounter(
        from start: Bytes, seen: Int64
    ) throws(StorageError) -> TotalCounter {
        try TotalCounter(
            reader: gathering, revision: revision, seen: seen,
            behind: KeyBounds(start: start, end: request.bounds.end), known: knownCount)
    }

    /// The number of keys in the range, where it is known without counting.
    private var exactCount: Int64? {
        guard let knownCount, knownCount.gap == nil else { return nil }
        return knownCount.count
    }

    /// Does the next bounded piece of work.
    package func step() throws(StorageError) -> Progress {
        switch phase {
        case .direct(let cursor): return try stepDirect(cursor)
        case .counting(let counter):
            if request.countOnly, let exactCount {
                return finishDirect(more: false, count: exactCount)
            }
            guard let total = try counter.step() else { return .more }
            return finishDirect(more: !request.countOnly, count: total)
        case .gathering(let cursor): return try stepGathering(cursor)
        case .countingRest(let counter):
            guard let total = try counter.step() else { return .more }
            count = total
            return try finishGathering()
        case .writing: return try stepWriting()
        case .gathered: preconditionFailure("a finished range was stepped")
        }
    }

    /// Ends the statement between two steps, of which the next has to follow in the same transaction.
    package func rest() {
        switch phase {
        case .direct(let cursor), .gathering(let cursor): cursor.rest()
        case .counting(let counter), .countingRest(let counter): counter.rest()
        case .writing, .gathered: break
        }
    }

    /// Frees the statement of an operation that is given up.
    package func close() {
        switch phase {
        case .direct(let cursor), .gathering(let cursor): cursor.close()
        case .counting(let counter), .countingRest(let counter): counter.close()
        case .writing, .gathered: break
        }
    }

    /// Runs to the end; for callers that can't wait, such as transactions.
    ///
    /// - Parameter view: The transaction's, which shows life meanwhile. It may refuse to go on through the history, and
    ///   with gathering rows: there may be far more of them than in the answer, which has a bound.
    func run(in view: TxnView? = nil) throws(RequestFailure) -> [UInt8] {
        precondition(!splits, "a range that may be split was run in one go")
        while true {
            switch try storing({ () throws(StorageError) in try step() }) {
            case .more:
                if revision == nil, !isGathering {
                    view?.showLife()
                } else {
                    try view?.admitRange()
                }
            case .message(let bytes): return bytes
            case .tooLarge: throw .refused(.answerTooLarge)
            case .parts: preconditionFailure("a range in one go came in parts")
            }
        }
    }

    private var isGathering: Bool {
        if case .gathering = phase { true } else { false }
    }

    private func giveUp() -> Progress {
        close()
        phase = .gathered
        return .tooLarge
    }

    private func finishDirect(more: Bool, count: Int64) -> Progress {
        if request.countOnly { writer.beginRangeResponse(header) }
        if more {
            continuation = RangeContinuation(
                lastKey: lastKey, nextKey: nextKey, count: count - emitted)
        }
        writer.endRangeResponse(more: more, count: count)
        phase = .gathered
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
        let bound = gathering.stepBound
        while true {
            switch try cursor.move(until: bound) {
            case .key: break
            case .paused: return .more
            case .end: return finishDirect(more: false, count: emitted)
            }
            if request.limit > 0, emitted == request.limit { return try stopAtLimit(cursor) }
            if !encoded.isEmpty, encoded.isFull {
                return try measureRest(cursor)
            }
            try cursor.withValue { value in
                writer.appendRangeKV(KeyValueView(cursor.key, cursor.record, value))
            }
            emitted += 1
            guard splits || writer.count <= wholeBytesMax else { return giveUp() }
            if emitted == request.limit { lastKey = Array(cursor.key) }
            if splits, writer.count > partBytesMax {
                encoded.append(writer.take())
                partsHeaderSent = true
                writer = RangeOperation.partWriter
            }
        }
    }

    /// Up to where a direct answer goes on in the same message, or in the same part of it.
    private var partBytesMax: Int {
        encoded.isEmpty ? RangeLimits.singleMessageBytesMax : RangeLimits.partBytes
    }

    /// Room for a part with the row that fills it, if that is not a long one.
    private static var partWriter: ProtoWriter {
        ProtoWriter(capacity: RangeLimits.partBytes + 4096)
    }

    /// Gathers the rows from the cursor's on.
    private func measureRest(_ cursor: RangeCursor) throws(StorageError) -> Progress {
        if writer.count > 0 { encoded.append(writer.take()) }
        seen = emitted
        let rest = KeyBounds(start: Bytes(Array(cursor.key)), end: request.bounds.end)
        cursor.close()
        phase = .gathering(try startCursor(rest, gatheredValues))
        return .more
    }

    private func stopAtLimit(_ cursor: RangeCursor) throws(StorageError) -> Progress {
        nextKey = Array(cursor.key)
        cursor.close()
        if let exactCount { return finishDirect(more: true, count: exactCount) }
        phase = .counting(try startCounter(from: Bytes(nextKey), seen: emitted))
        return try step()
    }

    private func stepGathering(_ cursor: RangeCursor) throws(StorageError) -> Progress {
        let fetchMax = request.fetchLimit
        let bound = gathering.stepBound
        for _ in 0..<RangeLimits.rowsPerStep {
            switch try cursor.move(until: bound) {
            case .key: break
            case .paused: return .more
            case .end:
                count = seen
                return try finishGathering()
            }
            if let fetchMax, seen == fetchMax {
                let start = Array(cursor.key)
                // Before counting: at an old revision both walk the same statement.
                cursor.close()
                if let exactCount {
                    count = exactCount
                    return try finishGathering()
                }
                phase = .countingRest(try startCounter(from: Bytes(start), seen: seen))
                return .more
            }
            seen += 1
            if seen == request.limit { lastKey = Array(cursor.key) }
            if seen == request.limit &+ 1 { nextKey = Array(cursor.key) }
            if request.keeps(cursor.record) { try gather(cursor) }
            guard sortValueBytes <= RangeLimits.heldBytesMax else { return giveUp() }
        }
        return .more
    }

    private func gather(_ cursor: RangeCursor) throws(StorageError) {
        let record = cursor.record
        let valueCount = request.keysOnly ? 0 : cursor.valueCount
        if request.sortTarget == .value {
            let value = try cursor.withValue { Array($0) }
            sortValueBytes += value.count
            sortValues.append(value)
        }
        let empty = UnsafeRawBufferPointer(start: nil, count: 0)
        let body =
            KeyValueView(cursor.key, record, empty).bodySize + WireSize.bytes(5, valueCount)
        items.append(
            Item(
                place: record.revision, sortKey: request.sortKey(of: record),
                size: Int32(WireSize.lengthDelimited(2, body)), ordinal: Int32(items.count)))
    }

    private func finishGathering() throws(StorageError) -> Progress {
        sort()
        sortValues = []
        if request.limit > 0, emitted + Int64(items.count) > request.limit {
            items.removeSubrange(Int(request.limit - emitted)...)
            more = true
            if request.isPlain {
                continuation = RangeContinuation(
                    lastKey: lastKey, nextKey: nextKey, count: count - request.limit)
            }
        }
        var size = encoded.isEmpty ? RangeResponseSize(header) : RangeResponseSize()
        size.end(more: more, count: count)
        let total = items.reduce(size.bytes + encoded.byteCount) { $0 + Int($1.size) }
        phase = .gathered
        places = items.map(\.place)
        items = []
        if streams || splits && total > RangeLimits.singleMessageBytesMax {
            return parts(totalBytes: total)
        }
        guard total <= wholeBytesMax else { return .tooLarge }
        writer = ProtoWriter(capacity: total)
        phase = .writing
        return try stepWriting()
    }

    private func stepWriting() throws(StorageError) -> Progress {
        guard try appendItems(bytesMax: Int.max) else { throw RangeOperation.vanished }
        guard !hasParts else { return .more }
        phase = .gathered
        return .message(writer.take())
    }

    private func sort() {
        guard !request.isInKeyOrder else { return }
        let descending = request.sortOrder == .descend
        switch request.sortTarget {
        case .key: items.reverse()
        case .value:
            items.sort { left, right in
                let (a, b) = (sortValues[Int(left.ordinal)], sortValues[Int(right.ordinal)])
                if a == b { return left.ordinal < right.ordinal }
                return Bytes(a) < Bytes(b) ? !descending : descending
            }
        default:
            items.sort { left, right in
                if left.sortKey == right.sortKey { return left.ordinal < right.ordinal }
                return (left.sortKey < right.sortKey) != descending
            }
        }
    }

    /// The next part of an answer that is sent in parts; empty after the last.
    ///
    /// - Parameter reader: any reader inside a transaction; it need not be the one of `step`.
    /// - Returns: nil if the history was compacted away meanwhile.
    package func nextPart(reader: KeyReader) throws(StorageError) -> [UInt8]? {
        if let part = encoded.popFirst() { return part }
        writer = RangeOperation.partWriter
        guard try appendItems(bytesMax: RangeLimits.partBytes, reader: reader) else { return nil }
        return writer.take()
    }

    /// The next message of a streamed answer (R15): keys, and in the last one all else.
    ///
    /// - Parameter reader: any reader inside a transaction; it need not be the one of `step`.
    /// - Returns: nil if the history was compacted away meanwhile.
    package func nextChunk(reader: KeyReader) throws(StorageError) -> [UInt8]? {
        var chunk = ProtoWriter()
        let open = chunk.openMessage(1, expectedBytes: RangeLimits.partBytes)
        let start = chunk.count
        let itemsMax = nextItem == 0 ? RangeLimits.firstChunkItems : Int.max
        let bound = reader.stepBound
        var taken = 0
        while nextItem < places.count, taken < itemsMax, !reader.isPast(bound),
            chunk.count - start < RangeLimits.partBytes
        {
            guard try append(places[nextItem], from: reader, to: &chunk) else { return nil }
            nextItem += 1
            taken += 1
        }
        if nextItem == places.count {
            partsHeaderSent = true
            chunk.insert(at: start) { $0.header(header) }
            chunk.endRangeResponse(more: more, count: count)
        }
        chunk.close(open)
        return chunk.take()
    }

    private func append(
        _ place: PackedRevision, from source: KeyReader, to writer: inout ProtoWriter
    ) throws(StorageError) -> Bool {
        let found: Void?
        if request.keysOnly {
            found = try source.withRecord(at: place) { key, record, _ in
                let value = UnsafeRawBufferPointer(start: nil, count: 0)
                writer.appendRangeKV(KeyValueView(key, record, value))
            }
        } else {
            found = try source.withChange(at: place) { key, record, value in
                writer.appendRangeKV(KeyValueView(key, record, value))
            }
        }
        return found != nil
    }

    /// Whether parts are left.
    package var hasParts: Bool { !encoded.isEmpty || nextItem < places.count || !partsHeaderSent }

    /// What an answer that is sent in parts takes in memory until then.
    ///
    /// Beside its encoded parts, which have a room of their own.
    package var heldBytes: Int { places.count * MemoryLayout<PackedRevision>.stride }

    static let vanished = StorageError.corrupt(
        file: "db", offset: 0, reason: "a row of the key index has no change")

    private func appendItems(
        bytesMax: Int, reader other: KeyReader? = nil
    ) throws(StorageError) -> Bool {
        if !partsHeaderSent {
            partsHeaderSent = true
            writer.beginRangeResponse(header)
        }
        let source = other ?? gathering
        let bound = source.stepBound
        while nextItem < places.count, writer.count < bytesMax, !source.isPast(bound) {
            guard try append(places[nextItem], from: source, to: &writer) else { return false }
            nextItem += 1
        }
        #if SIMULATION
            if ServerBug.partLosesRow.isPlanted, other != nil, hasParts { nextItem += 1 }
        #endif
        if nextItem == places.count { writer.endRangeResponse(more: more, count: count) }
        return true
    }
}
