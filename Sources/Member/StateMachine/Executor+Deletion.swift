// Executor+Deletion.swift: deleting a range of keys, alone or inside a transaction.
// Belongs here: its limits, its response, its events. Never here: revisions (KeyWriter).
// Source: Rules.md D1-D4.

internal import Etcd
internal import Storage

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
        let doomed = try liveKeys(in: request.bounds)
        let start = writer.count
        if request.prevKV { try show(doomed, in: &writer) }
        try storing { () throws(StorageError) in
            for (key, record) in doomed { try delete(key, record) }
            batch.countDeletions()
        }
        writer.endDeleteRangeResponse(
            from: start, header(visibleRevision), deleted: Int64(doomed.count))
    }

    /// Writes what is about to be deleted into the answer.
    private func show(
        _ doomed: [(Bytes, KeyRecord)], in writer: inout ProtoWriter
    ) throws(RequestFailure) {
        for (_, record) in doomed {
            showLifeIfDue()
            try storing { () throws(StorageError) in
                _ = try keys.reader.withChange(at: record.revision) { key, record, value in
                    writer.appendDeletedKV(KeyValueView(key, record, value))
                }
            }
            guard writer.count <= RangeLimits.wholeAnswerBytesMax else {
                throw .refused(.answerTooLarge)
            }
        }
    }

    /// Lists the keys of a range, and refuses more than one request may delete.
    private func liveKeys(in bounds: KeyBounds) throws(RequestFailure) -> [(Bytes, KeyRecord)] {
        let limit = settings.changesPerRequestMax - keys.changeCount
        let found = try storing { () throws(StorageError) -> [(Bytes, KeyRecord)]? in
            let cursor = try RangeCursor.make(
                reader: keys.reader, bounds: bounds, at: nil, values: .none)
            defer { cursor.close() }
            var found: [(Bytes, KeyRecord)] = []
            var keyBytes = 0
            let showingLife = { () -> Bool in
                self.showLifeIfDue()
                return true
            }
            while try cursor.next(while: showingLife) {
                found.append((Bytes(Array(cursor.key)), cursor.record))
                keyBytes += cursor.key.count
                guard found.count <= limit, keyBytes <= ReplicaLimits.deletedKeyBytesMax else {
                    return nil
                }
                // Counting is several times faster than listing, and all writes wait meanwhile.
                guard found.count == ReplicaLimits.changesPerBatchMax else { continue }
                if try hasMoreKeys(than: limit, in: bounds) { return nil }
            }
            return found
        }
        guard let found else { throw .refused(.requestTooLarge) }
        return found
    }

    private func hasMoreKeys(than limit: Int, in bounds: KeyBounds) throws(StorageError) -> Bool {
        try bounds.withBounds { (start, end) throws(StorageError) in
            try keys.reader.hasMoreKeys(than: limit, from: start, to: end) { showLifeIfDue() }
        }
    }

    /// Deletes a live key and notes the event.
    func delete(_ key: Bytes, _ record: KeyRecord) throws(StorageError) {
        let place = try key.withUnsafeBytes { (bytes) throws(StorageError) in
            try keys.delete(bytes, replacing: record)
        }
        noteChanges(Self.changes(deleting: key))
        var tombstone = record
        tombstone.revision = place
        tombstone.version = 0
        tombstone.lease = 0
        batch.add(
            ChangeEvent(key: key, value: Bytes(), record: tombstone, previous: record.revision))
    }

    /// How many changes the deletion of a key counts as.
    static func changes(deleting key: Bytes) -> Int {
        1 + key.count / ReplicaLimits.keyBytesPerChange
    }
}
