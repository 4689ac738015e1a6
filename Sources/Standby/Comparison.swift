// Comparison.swift: proves that the source had the standby's keys at the standby's revision.
// Belongs here: hashes and lists. Never here: when to compare, or what a difference causes (FollowSession.swift).
// Source: etcd's mvcc/hash.go. HashKV depends on the source's compacted revision, which its response names. It is
// refused at that very revision, and can cover rows that no client sees, so only a list can show a difference.

internal import Calls
internal import Etcd
internal import Member
internal import Services
internal import Storage

/// One comparison; the standby's keys do not change while it runs.
struct Comparison {
    private static let keysPerPage = 1000
    private static let bytesPerPage = 1 << 20

    let store: StandbyStore
    let source: SourceClient

    /// Returns false if the source has compacted the standby's revision.
    ///
    /// - Throws: `diverged` if a key, its value, its revisions, its version or its lease differs.
    func run() throws(StandbyFailure) -> Bool {
        if try hashesAgree() { return true }
        do throws(StandbyFailure) {
            var start: Bytes? = [0]
            while let key = start { start = try comparePage(from: key) }
            return true
        } catch .refused(let status) where status.isAny(of: .compacted) {
            return false
        }
    }

    private func hashesAgree() throws(StandbyFailure) -> Bool {
        let theirs: SourceHash
        do throws(StandbyFailure) {
            let request = HashKVRequest.with { $0.revision = store.revision }
            theirs = try source.call(
                .hashKV, request.encoded(), milliseconds: SourceClient.scanMilliseconds)
        } catch .refused(let status) where status.isAny(of: .compacted) {
            return false
        }
        return try store.read { (keys, view) throws(StorageError) in
            guard view.compacted <= max(0, theirs.compactRevision),
                theirs.compactRevision <= view.revision
            else {
                return false
            }
            var view = view
            view.compacted = theirs.compactRevision
            let ours = try HashOperation(reader: keys, state: view, revision: store.revision)
            defer { ours.close() }
            while try !ours.step() {
                if store.host.isStopping { return false }
            }
            return UInt64(ours.checksum.value) == theirs.hash
        }
    }

    /// Returns the first key of the next page; nil after the last page.
    private func comparePage(from start: Bytes) throws(StandbyFailure) -> Bytes? {
        var ours: [WireKeyValue] = []
        var bytes = 0
        let end = try store.read { (keys, _) throws(StorageError) -> Bytes? in
            let bounds = KeyBounds(start: start, end: .unbounded)
            let cursor = try RangeCursor.make(reader: keys, bounds: bounds, at: nil, values: .full)
            defer { cursor.close() }
            while try cursor.next() {
                let (key, record) = (Bytes(Array(cursor.key)), cursor.record)
                guard ours.count < Self.keysPerPage, bytes < Self.bytesPerPage else { return key }
                let value = try cursor.withValue { Bytes(Array($0)) }
                ours.append(
                    .with {
                        ($0.key, $0.value, $0.lease, $0.version) = (
                            key, value, record.lease, record.version
                        )
                        ($0.createRevision, $0.modRevision) = (
                            record.createRevision, record.revision.main
                        )
                    })
                bytes += key.count + value.count
            }
            return nil
        }
        // etcd counts all keys of a range whatever the limit, so the range ends with the page.
        let request = RangeRequest.with {
            ($0.key, $0.rangeEnd, $0.limit) = (start, end ?? [0], Int64(ours.count + 1))
            ($0.revision, $0.serializable) = (store.revision, true)
        }
        do throws(StandbyFailure) {
            let theirs: ReceivedRangeResponse = try source.call(
                .range, request.encoded(), milliseconds: 15_000)
            if theirs.kvs == ours { return end }
        } catch .tooLarge where 2 * bytes < store.budget.sourceMessageBytes {
            // The source's page is far larger than the standby's.
        }
        throw .diverged("the source's keys at revision \(store.revision) differ from the standby's")
    }
}
