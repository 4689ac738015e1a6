// EventStream.swift: turns the responses of a watch into whole, consecutive revisions.
// Belongs here: fragments, and the order of events. Never here: applying them (FollowSession.swift).
// Source: etcd's v3rpc/watch.go: a fragment may end within a revision, and any other response ends with one.
//
// Fragments are requested only for a backlog, where one response has up to 1,000 revisions. A current watch gets one
// revision at a time, which is large only for a mass deletion. etcd takes quadratic time to split that, about a minute
// for 50,000 keys, and continues even if the watch is canceled.

internal import Etcd
internal import Formatting
internal import Member
internal import Storage

/// A watch of all keys of the source.
struct EventStream {
    private static let unfragmentedRevisionsMax: Int64 = 16

    let isFragmented: Bool
    private let connection: any SourceConnection
    private let clusterID: UInt64
    private let store: StandbyStore
    private var last: PackedRevision
    /// The changes that have arrived; the first `wholeCount` of them form whole revisions.
    private var pending: [SourceChange] = []
    private var wholeCount = 0
    private var pendingBytes = 0
    /// Counts the responses, so that a stalled watch can be told from one that sends a large revision.
    private(set) var responseCount = 0
    /// The source's compacted revision, if that has ended the watch.
    private(set) var compactRevision: Int64 = 0

    /// - Parameter header: the source's current header.
    init(
        after revision: Int64, at header: ResponseHeader, from client: SourceClient,
        for store: StandbyStore
    ) throws(StandbyFailure) {
        (self.store, clusterID, last) = (store, header.clusterID, .last(of: revision))
        isFragmented =
            store.needsFragments || header.revision - revision > Self.unfragmentedRevisionsMax
        connection = try client.watch(after: revision, fragments: isFragmented)
    }

    /// How long the source may owe events without sending a response.
    var stallMilliseconds: UInt64 { isFragmented ? 300_000 : 20_000 }

    private func wait(milliseconds: UInt64) throws(StandbyFailure) -> Bool {
        do throws(StandbyFailure) {
            return try connection.wait(milliseconds: milliseconds)
        } catch .tooLarge {
            store.needsFragments = true
            throw .tooLarge
        }
    }

    /// Returns the whole revisions that arrive in time, up to the one that exceeds `bytes`.
    mutating func next(within milliseconds: UInt64, bytes: Int) throws(StandbyFailure)
        -> [SourceChange]
    {
        while wholeCount == 0 || pendingBytes < bytes,
            try wait(milliseconds: wholeCount == 0 ? milliseconds : 0)
        {
            guard let message = try connection.next() else {
                throw .failed("the source has ended the watch")
            }
            try add(try SourceClient.decode(message))
        }
        var (count, taken) = (0, 0)
        while count < wholeCount, taken < bytes || pending[count].record.revision.sub > 0 {
            taken += pending[count].byteCount
            count += 1
        }
        defer { pending.removeFirst(count) }
        (wholeCount, pendingBytes) = (wholeCount - count, pendingBytes - taken)
        return Array(pending[..<count])
    }

    private mutating func add(_ response: SourceEvents) throws(StandbyFailure) {
        responseCount += 1
        compactRevision = response.compactRevision
        guard !response.isCanceled, compactRevision == 0 else {
            let reason = compactRevision > 0 ? EtcdError.compacted.rawValue : response.cancelReason
            throw .failed("the source has canceled the watch: \(reason)")
        }
        guard response.header.clusterID == clusterID else {
            throw .failed("the endpoint leads to several clusters")
        }
        for event in response.events {
            let revision = event.kv.modRevision
            if revision == last.main + 1 {
                (last, wholeCount) = (PackedRevision(main: revision), pending.count)
            } else if revision == last.main, wholeCount < pending.count {
                guard last < .last(of: revision) else {
                    throw .blocked("revision \(revision) has too many changes for Martlet")
                }
                last = PackedRevision(main: revision, sub: last.sub + 1)
            } else {
                throw .diverged("the source sent revision \(revision) after revision \(last.main)")
            }
            let change = SourceChange(
                event.isDelete ? .with { $0.key = event.kv.key } : event.kv, at: last)
            pending.append(change)
            pendingBytes += change.byteCount
        }
        if !response.isFragment, !response.events.isEmpty { wholeCount = pending.count }
        #if SIMULATION
            if StandbyBug.fragmentApplied.isPlanted { wholeCount = pending.count }
        #endif
        let revisionBytesMax = store.budget.sourceMessageBytes
        guard wholeCount > 0 || pendingBytes <= revisionBytesMax else {
            throw .blocked(
                "revision \(last.main) exceeds \(Units.size(revisionBytesMax)): raise the standby's memory limit"
            )
        }
    }
}
