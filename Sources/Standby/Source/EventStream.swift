// EventStream.swift: a watch of all keys of the source, which is read as fast as the source sends.
// Belongs here: queueing responses, and when a watch is given up. Never here: applying events (FollowSession.swift).
// Source: etcd's mvcc/watchable_store.go.
//
// For every 1,000 revisions that it sends to a watch that is behind, etcd reads the whole remaining backlog, and
// applies no write meanwhile. So a watch starts only with a small backlog, and its responses queue here, on disk if
// necessary, while the standby is busy. It asks for no fragments, which etcd takes quadratic time to split.

internal import Calls
internal import Etcd
internal import Member
internal import Offline
internal import Storage

/// Yields whole, consecutive revisions; a failure of the watch is thrown only after the revisions before it.
final class EventStream {
    /// A larger backlog is taken from a snapshot.
    static let backlogRevisionsMax: Int64 = 2000
    /// A watch that was not read for this long, as in a paused process, may have any backlog.
    private static let unreadMillisecondsMax: UInt64 = 10_000

    private unowned let store: StandbyStore
    private let clusterID: UInt64
    private let queue: SpooledQueue
    private var state: Result<any SourceConnection, StandbyFailure>
    private var lastDrain: Tick
    private var revisions: RevisionBuffer
    /// Counts the responses that were decoded, so that a stalled watch can be told from a busy one.
    private(set) var responseCount = 0
    /// The source's compacted revision, if that has ended the watch.
    private(set) var compactRevision: Int64 = 0

    init(
        after revision: Int64, of clusterID: UInt64, from client: SourceClient,
        for store: StandbyStore
    ) {
        self.store = store
        self.clusterID = clusterID
        revisions = RevisionBuffer(after: revision)
        queue = SpooledQueue(
            of: "the source's queued changes", beside: store.options.spoolPath,
            memoryBytesMax: 8 * store.commandBytes,
            diskBytesMax: UInt64(store.options.quotaBytes ?? .max))
        state = .success(client.watch(after: revision))
        lastDrain = store.host.now
    }

    /// Moves the responses that have arrived to the queue; must be called often, also during other work.
    func drain() {
        guard case .success(let connection) = state else { return }
        do throws(StandbyFailure) {
            guard store.host.now.since(lastDrain) < Self.unreadMillisecondsMax else {
                throw .failed("the standby was paused, and has closed its watch")
            }
            for (_, outcome) in try connection.receive() {
                if case .failure(let status) = outcome, status.code == .ok {
                    throw .failed("the source has ended the watch")
                }
                let message = try outcome.get()
                store.cost.bytes += message.count
                try spooling { () throws(CommandError) in try queue.append(message) }
            }
            lastDrain = store.host.now
        } catch {
            state = .failure(error)
        }
    }

    /// Returns the whole revisions that have arrived, up to the one that exceeds `bytes`.
    func next(bytes: Int) throws(StandbyFailure) -> [SourceChange] {
        drain()
        do throws(StandbyFailure) {
            while revisions.byteCount < bytes, let message = try spooling(queue.popFirst) {
                try add(try SourceClient.decode(message))
            }
            if revisions.isEmpty { _ = try state.get() }
        } catch .tooLarge {
            store.needsSnapshot = true
            throw .tooLarge
        }
        return revisions.take(bytes: bytes)
    }

    private func add(_ response: ReceivedWatchResponse) throws(StandbyFailure) {
        responseCount += 1
        compactRevision = response.compactRevision
        guard response.cancelReason != EtcdError.responseTooLarge.rawValue else { throw .tooLarge }
        guard !response.canceled, compactRevision == 0 else {
            let reason = compactRevision > 0 ? EtcdError.compacted.rawValue : response.cancelReason
            throw .failed("the source has canceled the watch: \(reason)")
        }
        // grpc-proxy makes up the header of a response without events.
        guard let last = response.events.last?.kv.modRevision else { return }
        guard response.header.clusterID == clusterID else {
            throw .failed("the endpoint leads to several clusters")
        }
        if response.header.revision - last > 2
            * max(Self.backlogRevisionsMax, store.backlogRevisionsMax), case .success = state
        {
            state = .failure(.failed("the watch has fallen behind the source"))
        }
        for event in response.events {
            let kv = event.isDelete ? .with { $0.key = event.kv.key } : event.kv
            guard try revisions.add(kv, at: event.kv.modRevision) else {
                // grpc-proxy can skip events when it merges two watches.
                store.needsSnapshot = true
                throw .failed("the watch has sent revision \(event.kv.modRevision) out of order")
            }
        }
    }
}
