// Executor+Deletion.swift: deleting a range of keys, alone or inside a transaction.
// Belongs here: its limits, its response, its events. Never here: revisions (KeyWriter).
// Source: Rules.md D1-D4. A large deletion is measured first, so that an oversized one is refused before it writes. It
// is then executed in chunks, so that it never holds a list of all its keys.

internal import Etcd
internal import Storage

/// Keys that are deleted together.
struct DeletionChunk {
    private(set) var keys: [(key: Bytes, record: KeyRecord)] = []
    private var byteCount = 0

    /// Whether the chunk has reached its size limit, so that the range may have more keys.
    var isFull: Bool { keys.count >= 1000 || hasLongKeys }
    var hasLongKeys: Bool { byteCount >= 256 << 10 }

    mutating func add(_ key: UnsafeRawBufferPointer, _ record: KeyRecord) {
        keys.append((Bytes(Array(key)), record))
        byteCount += key.count
    }
}

extension Executor {
    func deleteRange(_ request: DeleteRangeRequest) throws(RequestFailure) -> [UInt8] {
        try refuseIfCorrupt()
        #if SIMULATION
            if ServerBug.deletionNeedsSpace.isPlanted { try admit(cost: 0) }
        #endif
        var writer = ProtoWriter()
        try deleteRange(request, into: &writer) { header(revision: $0) }
        return writer.take()
    }

    /// Deletes a range and writes the whole DeleteRangeResponse.
    func deleteRange(
        _ request: DeleteRangeRequest, into writer: inout ProtoWriter,
        header: (_ revision: Int64) -> ResponseHeader
    ) throws(RequestFailure) {
        var chunk = try firstKeys(in: request.bounds)
        let keysMax = min(
            limits.deletionsMax - deletionCount, settings.changesPerRequestMax - keys.changeCount)
        guard chunk.keys.count <= keysMax else { throw .refused(.requestTooLarge) }
        if chunk.isFull {
            try refuseIfTooLarge(
                request, startingWith: chunk, keysMax: keysMax, responseBytesSoFar: writer.count)
        }
        let start = writer.count
        var count = 0
        while let last = chunk.keys.last?.key {
            if request.prevKV { try appendDeleted(chunk, in: &writer) }
            for (key, record) in chunk.keys {
                try allowance.check()
                try storing { () throws(StorageError) in try delete(key, record) }
            }
            count += chunk.keys.count
            guard chunk.isFull else { break }
            // Continue from the last key itself: it is deleted by now, so the cursor skips it.
            chunk = try firstKeys(in: KeyBounds(start: last, end: request.bounds.end))
        }
        batch.countDeletions()
        writer.endDeleteRangeResponse(from: start, header(visibleRevision), deleted: Int64(count))
    }

    /// Appends the previous key-value pairs to the response, before they are deleted.
    private func appendDeleted(_ chunk: DeletionChunk, in writer: inout ProtoWriter)
        throws(RequestFailure)
    {
        for (_, record) in chunk.keys {
            sendHeartbeatsIfDue()
            try storing { () throws(StorageError) in
                _ = try keys.reader.withChange(at: record.revision) { key, record, value in
                    writer.appendDeletedKV(KeyValueView(key: key, record: record, value: value))
                }
            }
            guard writer.count <= limits.responseBytesMax else { throw .refused(.responseTooLarge) }
        }
    }

    private func firstKeys(in bounds: KeyBounds) throws(RequestFailure) -> DeletionChunk {
        var chunk = DeletionChunk()
        try scan(bounds, values: .none) { cursor in
            chunk.add(cursor.key, cursor.record)
            return !chunk.isFull
        }
        return chunk
    }

    /// Refuses a deletion that exceeds the limits of a request.
    private func refuseIfTooLarge(
        _ request: DeleteRangeRequest, startingWith chunk: DeletionChunk, keysMax: Int,
        responseBytesSoFar: Int
    ) throws(RequestFailure) {
        // All other writes wait for this check, so try counting first, which is several times faster than scanning.
        // Skip that shortcut for long keys: they reach the byte limit first, and only the scan can stop there.
        if !chunk.hasLongKeys, keysMax > ReplicaLimits.changesPerBatchMax,
            try hasMoreKeys(than: keysMax, in: request.bounds)
        {
            throw .refused(.requestTooLarge)
        }
        var count = 0
        var keyBytes = 0
        var responseBytes = responseBytesSoFar
        try scan(request.bounds, values: request.prevKV ? .length : .none) { cursor in
            count += 1
            keyBytes += cursor.key.count + RequestLimits.rowBytes
            if request.prevKV { responseBytes += cursor.key.count + cursor.valueCount }
            return count <= keysMax && keyBytes <= limits.deletedBytesMax
                && responseBytes <= limits.responseBytesMax
        }
        guard responseBytes <= limits.responseBytesMax else { throw .refused(.responseTooLarge) }
        guard count <= keysMax, keyBytes <= limits.deletedBytesMax else {
            throw .refused(.requestTooLarge)
        }
        allowance.noteMeasured(keys: count)
    }

    private func hasMoreKeys(than limit: Int, in bounds: KeyBounds) throws(RequestFailure) -> Bool {
        try storing { () throws(StorageError) in
            try bounds.withBounds { (start, end) throws(StorageError) in
                try keys.reader.hasMoreKeys(than: limit, from: start, to: end) {
                    sendHeartbeatsIfDue()
                }
            }
        }
    }

    /// Passes the live keys of a range to `body` until it returns false.
    private func scan(
        _ bounds: KeyBounds, values: ValueNeed, _ body: (RangeCursor) -> Bool
    ) throws(RequestFailure) {
        try storing { () throws(StorageError) in
            let cursor = try RangeCursor.make(
                reader: keys.reader, bounds: bounds, at: nil, values: values)
            defer { cursor.close() }
            let sendingHeartbeats = { () -> Bool in
                self.sendHeartbeatsIfDue()
                return true
            }
            while try cursor.next(while: sendingHeartbeats), body(cursor) {}
        }
    }

    /// Deletes a live key and records the event.
    func delete(_ key: Bytes, _ record: KeyRecord) throws(StorageError) {
        let revision = try key.withUnsafeBytes { (bytes) throws(StorageError) in
            try keys.delete(bytes, replacing: record)
        }
        if quotas.hasRules {
            try countForRules(key, valueBytes: nil, at: revision, replacing: record)
        }
        let weight = Self.changes(deleting: key)
        noteChanges(weight)
        allowance.noteChange(weight: weight)
        deletionCount += 1
        try checkPageMemory()
        var tombstone = record
        tombstone.revision = revision
        tombstone.version = 0
        tombstone.lease = 0
        batch.add(
            ChangeEvent(
                key: key.detached, value: Bytes(), record: tombstone, previous: record.revision))
    }

    /// The work of deleting `key`, in units of one key change; a long key costs more.
    static func changes(deleting key: Bytes) -> Int {
        1 + key.count / ReplicaLimits.keyBytesPerChange
    }
}
