// KeyPage.swift: some of this cluster's keys, and the read that shows whether the source has the same.
// Belongs here: one page. Never here: which pages are compared, and when (Comparison.swift, HistoryProof.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// The keys in a range, at one revision.
struct KeyPage {
    /// The first key after the page; nil if the page extends to the end of all keys.
    private(set) var end: Bytes?
    private let start: Bytes
    private let revision: Int64
    private var keys: [WireKeyValue] = []
    private(set) var byteCount = 0

    /// Reads keys until one of the maximums is reached, or until `limit`.
    init(
        from start: Bytes, before limit: Bytes? = nil, at revision: Int64, keysMax: Int = .max,
        bytesMax: Int = .max, reader: KeyReader, view: StoreView
    ) throws(StorageError) {
        self.start = start
        end = limit
        self.revision = revision
        let cursor = try RangeCursor.make(
            reader: reader, bounds: KeyBounds(key: start, rangeEnd: limit ?? [0]),
            at: revision < view.revision ? revision : nil, values: .full)
        defer { cursor.close() }
        while try cursor.next() {
            let key = Bytes(Array(cursor.key))
            guard keys.count < keysMax, byteCount < bytesMax else {
                end = key
                return
            }
            let value = try cursor.withValue { Bytes(Array($0)) }
            keys.append(WireKeyValue(key: key, record: cursor.record, value: value))
            byteCount += key.count + value.count
        }
    }

    /// One key, or its absence.
    init(of key: [UInt8], at revision: Int64, reader: KeyReader, view: StoreView)
        throws(StorageError)
    {
        try self.init(
            from: Bytes(key), before: Bytes(key + [0]), at: revision, reader: reader, view: view)
    }

    /// etcd walks the whole range whatever the limit, so the range ends with the page.
    var request: RangeRequest {
        .with {
            $0.key = start
            $0.rangeEnd = end ?? [0]
            $0.limit = Int64(keys.count + 1)
            $0.revision = revision
        }
    }

    func matches(_ outcome: RequestOutcome) -> Bool {
        if case .message(let message) = outcome {
            ReceivedRangeResponse(valid: message)?.kvs == keys
        } else {
            false
        }
    }

    /// Returns false if the source has compacted the revision.
    ///
    /// - Throws: `diverged` if a key, its value, its revisions, its version or its lease differs.
    func compare(with source: SourceClient) throws(StandbyFailure) -> Bool {
        do throws(StandbyFailure) {
            if try source.range(request).kvs == keys { return true }
        } catch .refused(let status) where status.isAny(of: .compacted) {
            return false
        } catch .tooLarge where 2 * byteCount < source.store.options.budget.sourceMessageBytes {
            // The source's page is far larger than the standby's.
        }
        throw .diverged("the source's keys at revision \(revision) differ from the standby's")
    }
}

extension StandbyStore {
    func page(from key: Bytes, at revision: Int64, keysMax: Int, bytesMax: Int)
        throws(StandbyFailure) -> KeyPage
    {
        try read { (keys, view) throws(StorageError) in
            try KeyPage(
                from: key, at: revision, keysMax: keysMax, bytesMax: bytesMax, reader: keys,
                view: view)
        }
    }
}

extension WireKeyValue {
    init(key: Bytes, record: KeyRecord, value: Bytes) {
        self = .with {
            $0.key = key
            $0.value = value
            $0.lease = record.lease
            $0.version = record.version
            $0.createRevision = record.createRevision
            $0.modRevision = record.revision.main
        }
    }
}
