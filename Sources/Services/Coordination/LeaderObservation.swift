// LeaderObservation.swift: streams the current leader of an election, and every change.
// Belongs here: reading the oldest key, then watching it. Never here: the queue (KeyQueue.swift).
// Source: Rules.md X6.
//
//   read the oldest key --(found)--> send its value and each update --(the key is deleted)--> read again
//   read the oldest key --(none)--> wait until a candidate creates a key --> read again

internal import Calls
internal import Etcd

/// One Observe call; confined to its event loop.
package final class LeaderObservation {
    private let router: RequestRouter
    private let call: any ServiceCall
    private let prefix: Bytes
    private var watch: InnerWatch?
    private var isFinished = false

    init(router: RequestRouter, call: any ServiceCall, name: Bytes) {
        self.router = router
        self.call = call
        prefix = Bytes(name.array + [UInt8(ascii: "/")])
    }

    func begin() { readLeader() }

    private func readLeader() {
        router.callInternally(.range, KeyQueue.oldest(under: prefix), for: call) {
            [self] (result: Result<ReceivedRangeResponse, RPCStatus>) in
            guard !isFinished else { return }
            switch result {
            case .success(let response):
                guard let first = response.kvs.first else {
                    return waitForFirst(from: response.header.revision + 1)
                }
                send(response.header, first)
                follow(first.key, from: response.header.revision + 1)
            case .failure(let status): fail(status)
            }
        }
    }

    /// Waits until the election has a candidate.
    private func waitForFirst(from revision: Int64) {
        let request = WatchCreateRequest.with {
            $0.key = prefix
            $0.rangeEnd = KeyQueue.end(of: prefix)
            $0.filters = [WatchCreateRequest.filterNoDelete]
        }
        watch(request, from: revision) { [self] response in
            guard !response.events.isEmpty else { return }
            stopWatching()
            readLeader()
        }
    }

    /// Sends each value that the leader proclaims, until its key is deleted.
    private func follow(_ key: Bytes, from revision: Int64) {
        watch(.with { $0.key = key }, from: revision) { [self] response in
            for event in response.events {
                guard !event.isDelete else {
                    stopWatching()
                    return readLeader()
                }
                var header = response.header
                header.revision = event.kv.modRevision
                send(header, event.kv)
            }
        }
    }

    private func watch(
        _ request: WatchCreateRequest, from revision: Int64,
        _ then: @escaping (ReceivedWatchResponse) -> Void
    ) {
        var request = request
        request.startRevision = revision
        watch = router.observe(request, for: call) { [self] result in
            guard !isFinished else { return }
            switch result {
            case .success(let response) where response.canceled:
                stopWatching()
                guard response.compactRevision != 0 else {
                    return fail(RPCStatus(.unknown, response.cancelReason))
                }
                // The watch's start revision was compacted: restart from the current leader.
                readLeader()
            case .success(let response): then(response)
            case .failure(let status): fail(status)
            }
        }
    }

    private func send(_ header: ResponseHeader, _ kv: WireKeyValue) {
        guard call.isOpen else { return }
        var writer = ProtoWriter()
        writer.leaderResponse(header, kv)
        call.send(writer.take())
    }

    private func stopWatching() {
        guard let watch else { return }
        self.watch = nil
        router.stop(watch)
    }

    private func fail(_ status: RPCStatus) {
        isFinished = true
        stopWatching()
        guard call.isOpen else { return }
        call.finish(RPCStatus(.unknown, status.message))
    }

    func cancel() {
        isFinished = true
        stopWatching()
    }

    func drained() {
        guard let watch else { return }
        router.drained(watch.work)
    }
}
