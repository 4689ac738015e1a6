// Executor+KV.swift: puts, alone or inside a transaction.
// Belongs here: checks against the store, responses, events. Never here: revisions (KeyWriter).
// Source: Rules.md P1-P6.

internal import Etcd
internal import Storage

extension Executor {
    func put(_ request: PutRequest) throws(RequestFailure) -> [UInt8] {
        try admit(cost: Executor.cost(of: request))
        // The event loop skips validation if the put seems to exceed the quota, because etcd reports the quota error
        // first (P6). So validate here too.
        do throws(EtcdError) {
            try request.validate()
        } catch {
            throw .refused(error)
        }
        if quotas.hasRules { try admitByRules(CollectionOfOne(request)) }
        var writer = ProtoWriter(capacity: Executor.responseBytesExpected)
        try put(request, header: header(revision: keys.nextRevision), into: &writer)
        return writer.take()
    }

    /// Stores a value and writes the whole PutResponse.
    func put(
        _ request: PutRequest, header: ResponseHeader, into writer: inout ProtoWriter
    ) throws(RequestFailure) {
        // Earlier deletions in the same transaction may already have reached the request's limit on key changes.
        guard keys.changeCount < settings.changesPerRequestMax else {
            throw .refused(.requestTooLarge)
        }
        let live = try request.needsCurrentRecord ? liveRecord(of: request.key) : nil
        if request.lease != 0, leases[request.lease] == nil { throw .refused(.leaseNotFound) }
        if request.ignoreValue || request.ignoreLease, live == nil { throw .refused(.keyNotFound) }
        let lease = request.ignoreLease ? live?.lease ?? 0 : request.lease
        let value = try request.ignoreValue ? currentValue(live) : request.value
        try storing { () throws(StorageError) in
            if request.prevKV, let live {
                _ = try keys.reader.withChange(at: live.revision) { key, record, value in
                    writer.putResponse(
                        header, previous: KeyValueView(key: key, record: record, value: value))
                }
            } else {
                writer.putResponse(header, previous: nil)
            }
            let prepared = precompressed.take(value)
            let baseCount = keys.baseCount
            let (record, former) = try request.key.withUnsafeBytes { (key) throws(StorageError) in
                try value.withUnsafeBytes { (value) throws(StorageError) in
                    try keys.put(key, value: value, prepared: prepared, lease: lease)
                }
            }
            precompressed.stored(byteCount: value.count, asBase: keys.baseCount > baseCount)
            if quotas.hasRules {
                try countForRules(
                    request.key, valueBytes: value.count, at: record.revision, replacing: former)
            }
            authRegistry.attached(request.key, to: lease)
            if request.ignoreValue { noteResponse(byteCount: value.count) }
            noteChanges(1)
            allowance.noteChange()
            try checkPageMemory()
            batch.countPut(bytes: request.key.count + value.count)
            let previous = former.flatMap { $0.isLive ? $0.revision : nil }
            batch.add(
                ChangeEvent(
                    key: request.key.detached, value: value.detached, record: record,
                    previous: previous ?? PackedRevision(rawValue: 0)))
        }
    }

    func liveRecord(of key: Bytes) throws(RequestFailure) -> KeyRecord? {
        let record = try storing { () throws(StorageError) in
            try key.withUnsafeBytes { (key) throws(StorageError) in
                try keys.reader.record(of: key)
            }
        }
        return record?.isLive == true ? record : nil
    }

    private func currentValue(_ live: KeyRecord?) throws(RequestFailure) -> Bytes {
        guard let live else { return Bytes() }
        return try storing { () throws(StorageError) in
            try keys.reader.withChange(at: live.revision) { _, _, value in Bytes(Array(value)) }
                ?? Bytes()
        }
    }

    /// The typical size of a response: a header and a few numbers.
    package static let responseBytesExpected = 64
}

extension PutRequest {
    /// Whether the put depends on the key's current record, or returns it.
    fileprivate var needsCurrentRecord: Bool { prevKV || ignoreValue || ignoreLease }
}
