// SourceClient+Writes.swift: tells a client's writes to the source from the expiry of its leases.
// Belongs here: what counts as a write. Never here: what a write prevents or reports.

internal import Calls
internal import Etcd
internal import Member
internal import Services
internal import Storage

extension SourceClient {
    private static let eventMilliseconds: UInt64 = 20_000
    private static let keysPerScan = 500

    /// Returns a revision after `start` that a client wrote; nil if only leases ended up to `header`'s revision.
    func write(after start: Int64, through header: ResponseHeader)
        throws(StandbyFailure) -> Int64?
    {
        guard start < header.revision else { return nil }
        guard header.revision - start <= EventStream.backlogRevisionsMax else {
            return try survivingWrite(after: start)
        }
        let events = EventStream(after: start, of: header.clusterID, from: self, for: store)
        do throws(StandbyFailure) {
            for revision in start + 1...header.revision {
                let deadline = store.host.now.advanced(milliseconds: Self.eventMilliseconds)
                var changes: [SourceChange] = []
                while changes.isEmpty {
                    guard store.host.now < deadline else {
                        throw .failed("the watch does not send revision \(revision)")
                    }
                    changes = try events.next(bytes: 1)
                    if changes.isEmpty { try store.wait() }
                }
                if changes.contains(where: \.record.isLive) { return revision }
                // A sample from both ends bounds the cost of a large lease.
                let sample = changes.prefix(16) + changes.dropFirst(16).suffix(16)
                if try !haveExpired(sample.map(\.key), at: revision) { return revision }
            }
            return nil
        } catch  where events.compactRevision > 0 || error == .tooLarge {
            return try survivingWrite(after: start)
        }
    }

    /// Of the writes that a watch cannot supply, only the keys that still exist can be found.
    ///
    /// etcd loads all values of a range that is filtered by revision, so the standby's own keys divide it into pages.
    private func survivingWrite(after start: Int64) throws(StandbyFailure)
        -> Int64?
    {
        var next: Bytes? = [0]
        while let key = next {
            next = try store.read { (keys, _) throws(StorageError) -> Bytes? in
                let cursor = try RangeCursor.make(
                    reader: keys, bounds: KeyBounds(start: key, end: .unbounded), at: nil,
                    values: .none)
                defer { cursor.close() }
                for _ in 0...Self.keysPerScan where try !cursor.next() { return nil }
                return Bytes(Array(cursor.key))
            }
            let request = RangeRequest.with {
                $0.key = key
                $0.rangeEnd = next ?? [0]
                $0.minModRevision = start + 1
                $0.keysOnly = true
                $0.limit = 1
            }
            if let found = try range(request).kvs.first { return found.modRevision }
            try store.pause(milliseconds: 10)
        }
        return nil
    }

    /// Whether deleted keys shared a lease that has ended; true if a compaction has removed the evidence.
    private func haveExpired(_ keys: [Bytes], at revision: Int64) throws(StandbyFailure) -> Bool {
        do throws(StandbyFailure) {
            var ids = Set<Int64>()
            for key in keys {
                let request = RangeRequest.with {
                    $0.key = key
                    $0.revision = revision - 1
                }
                ids.insert(
                    try range(request).kvs.first?.lease
                        ?? 0)
            }
            guard ids.count == 1, !ids.contains(0) else { return false }
            return try leases(Array(ids)).allSatisfy { $0.ttl <= 0 }
        } catch .refused(let status) where status.isAny(of: .compacted) {
            return true
        }
    }
}
