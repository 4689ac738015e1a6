// SourceClient+Writes.swift: tells a client's writes to the source from the expiry of its leases.
// Belongs here: what counts as a write. Never here: what a write prevents or reports.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

extension SourceClient {
    private static let eventMilliseconds: UInt64 = 20_000

    /// Returns a revision after `start` that a client wrote; nil if only leases ended up to `header`'s revision.
    func write(after start: Int64, through header: ResponseHeader, for store: StandbyStore)
        throws(StandbyFailure) -> Int64?
    {
        guard start < header.revision else { return nil }
        guard header.revision - start <= EventStream.backlogRevisionsMax else {
            return try survivingWrite(after: start)
        }
        let events = try EventStream(after: start, of: header.clusterID, from: self, for: store)
        do throws(StandbyFailure) {
            for revision in start + 1...header.revision {
                let deadline = store.host.now.advanced(milliseconds: Self.eventMilliseconds)
                var changes: [SourceChange] = []
                while changes.isEmpty {
                    guard store.host.now < deadline else {
                        throw .failed("the watch does not send revision \(revision)")
                    }
                    try store.pause(milliseconds: 0)
                    changes = try events.next(within: 100, bytes: 1)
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
    private func survivingWrite(after start: Int64) throws(StandbyFailure) -> Int64? {
        let request = RangeRequest.with {
            ($0.key, $0.rangeEnd, $0.minModRevision, $0.keysOnly, $0.limit) = (
                [0], [0], start + 1, true, 1
            )
        }
        let found: ReceivedRangeResponse = try call(
            .range, request.encoded(), milliseconds: Self.scanMilliseconds)
        return found.kvs.first?.modRevision
    }

    /// Whether deleted keys shared a lease that has ended; true if a compaction has removed the evidence.
    private func haveExpired(_ keys: [Bytes], at revision: Int64) throws(StandbyFailure) -> Bool {
        do throws(StandbyFailure) {
            var ids = Set<Int64>()
            for key in keys {
                let request = RangeRequest.with {
                    ($0.key, $0.revision) = (key, revision - 1)
                }
                ids.insert(
                    try range(request).kvs.first?.lease
                        ?? 0)
            }
            guard ids.count == 1, !ids.contains(0) else { return false }
            return try leases(Array(ids)).allSatisfy { $0.remaining <= 0 }
        } catch .refused(let status) where status.isAny(of: .compacted) {
            return true
        }
    }
}
