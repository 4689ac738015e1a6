// KeyQueue.swift: a place in the queue under a name: the oldest key's owner holds the lock, or leads.
// Belongs here: entering, waiting, leaving. Never here: what the first does then
// (CoordinationService.swift).
// Source: Rules.md X1, X2, X4. The key is NAME/LEASE, put only if it is not there; the queue's
// order is that of the keys' create revisions.
//
//   entering --(own key is the oldest)--> first
//      \--(an older key)--> waiting --(it was deleted: look again)--> first, once its key still stands
//   waiting --cancel, failure--> gone, and the own key with it
//
// Invariant: calls with the same lease share a key. Once it is the oldest any of them may be first by it: then none
// of them deletes it.

internal import Calls
internal import Etcd
internal import Member

/// One caller's place in a queue; confined to its event loop.
package final class KeyQueue {
    /// What the caller has once its key is the oldest.
    struct Entry {
        /// The caller's key.
        let key: Bytes
        let createRevision: Int64
        let lease: Int64
        /// Of the transaction that entered the queue.
        let enqueueHeader: ResponseHeader
        /// Of the read that found the own key first, after waiting; else as `entered`.
        let acquireHeader: ResponseHeader
    }

    private let router: RequestRouter
    private let call: any ServiceCall
    private let prefix: Bytes
    private let value: Bytes?
    private let onAcquired: (Entry) -> Void
    private let expiredMessage: String

    private var lease: Int64
    /// Whether the server made the lease: then no other call has it.
    private let hasServerLease: Bool
    private var key = Bytes()
    private var createRevision: Int64 = 0
    private var enqueueHeader = ResponseHeader.empty
    /// Who entered the queue; nil where calls are not checked.
    private var user: String?
    private var watch: InnerWatch?
    private var isFinished = false

    /// - Parameters:
    ///   - lease: the caller's lease; 0 for one that the server makes (X2).
    ///   - value: what a candidate says; it replaces what its key says already. Nil for a lock.
    ///   - expiredMessage: what the caller is told when its own key went while it waited.
    ///   - onAcquired: called once, when the caller's key is the oldest.
    init(
        _ router: RequestRouter, _ call: any ServiceCall, name: Bytes, lease: Int64, value: Bytes?,
        expiredMessage: String, onAcquired: @escaping (Entry) -> Void
    ) {
        self.router = router
        self.call = call
        self.lease = lease
        hasServerLease = lease == 0
        self.value = value
        self.expiredMessage = expiredMessage
        self.onAcquired = onAcquired
        prefix = Bytes(name.array + [UInt8(ascii: "/")])
    }

    func begin() {
        guard lease == 0 else { return enter() }
        let request = LeaseGrantRequest.with { $0.ttl = KeyQueue.leaseSeconds }
        router.callInternally(.leaseGrant, request, for: call) {
            [self] (result: Result<ReceivedLeaseGrantResponse, RPCStatus>) in
            guard !isFinished else { return }
            switch result {
            case .success(let granted):
                lease = granted.id
                enter()
            case .failure(let status): fail(status)
            }
        }
    }

    /// The life of a lease that the server makes; nobody keeps it alive (X2).
    private static let leaseSeconds: Int64 = 60

    // MARK: entering

    private func enter() {
        // With a sign where it is negative, as etcd writes it.
        key = Bytes(prefix.array + Array(String(lease, radix: 16).utf8))
        let own = RangeRequest.with { ($0.key, $0.keysOnly) = (key, true) }
        let put = PutRequest.with {
            ($0.key, $0.value, $0.lease) = (key, value ?? Bytes(), lease)
        }
        let oldest = RequestOp.range(KeyQueue.oldest(under: prefix, keysOnly: true))
        var request = TxnRequest.with {
            $0.compare = [KeyQueue.compare(key, createRevision: 0)]
            $0.success = [.put(put), oldest]
            $0.failure = [.range(own), oldest]
        }
        if let value {
            // The same lease again, with another value: at once, or the old one would be announced first (X4).
            let isSame = Compare.with {
                ($0.target, $0.key, $0.operand) = (.value, key, .value(value))
            }
            request.failure.append(
                .txn(.with { ($0.compare, $0.failure) = ([isSame], [.put(put)]) }))
        }
        router.callInternally(.txn, request, for: call) { [self] (result: Result<ReceivedTxnResponse, RPCStatus>) in
            switch result {
            case .success(let response): didEnter(response)
            case .failure(let status): fail(status)
            }
        }
    }

    private func didEnter(_ response: ReceivedTxnResponse) {
        enqueueHeader = response.header
        user = router.userName(of: call)
        createRevision = response.header.revision
        if !response.succeeded, let existing = response.operations.first?.kvs.first {
            createRevision = existing.createRevision
        }
        // The client left while the answer was on its way. It may have asked again with the same lease: that call has
        // found the key, and waits or holds by it.
        guard !isFinished else {
            if hasServerLease { leave() }
            return
        }
        guard let first = response.operations.dropFirst().first?.kvs.first,
            first.createRevision < createRevision
        else { return finish(response.header) }
        waitForOlder()
    }

    // MARK: waiting

    /// Looks for the key just before the own one, and waits until that is deleted.
    private func waitForOlder() {
        var request = KeyQueue.oldest(under: prefix, keysOnly: true)
        request.sortOrder = .descend
        request.maxCreateRevision = createRevision - 1
        router.callInternally(.range, request, for: call) { [self] (result: Result<ReceivedRangeResponse, RPCStatus>) in
            guard !isFinished else { return }
            switch result {
            case .success(let response):
                guard let older = response.kvs.first else { return verifyOwnKey() }
                watch(older.key, from: response.header.revision + 1)
            case .failure(let status): fail(status)
            }
        }
    }

    private func watch(_ older: Bytes, from revision: Int64) {
        let request = WatchCreateRequest.with {
            ($0.key, $0.startRevision) = (older, revision)
            $0.filters = [WatchCreateRequest.filterNoPut]
        }
        watch = router.observe(request, for: call) { [self] result in
            guard !isFinished else { return }
            switch result {
            case .success(let response) where response.isCanceled && response.compactRevision == 0:
                fail(RPCStatus(.unknown, response.cancelReason))
            case .success(let response):
                guard response.isCanceled || response.events.contains(where: \.isDelete) else { return }
                stopWatching()
                waitForOlder()
            case .failure(let status): fail(status)
            }
        }
    }

    private func stopWatching() {
        guard let watch else { return }
        self.watch = nil
        router.stop(watch)
    }

    /// Whether the own key still stands: its lease may have ended meanwhile.
    private func verifyOwnKey() {
        let request = RangeRequest.with { ($0.key, $0.keysOnly) = (key, true) }
        router.callInternally(.range, request, for: call) { [self] (result: Result<ReceivedRangeResponse, RPCStatus>) in
            guard !isFinished else { return }
            switch result {
            case .success(let response):
                guard response.kvs.first?.createRevision == createRevision else {
                    return fail(RPCStatus(.unknown, expiredMessage))
                }
                finish(response.header)
            case .failure(let status): fail(status)
            }
        }
    }

    // MARK: the end

    private func finish(_ acquireHeader: ResponseHeader) {
        isFinished = true
        onAcquired(
            Entry(
                key: key, createRevision: createRevision, lease: lease, enqueueHeader: enqueueHeader,
                acquireHeader: acquireHeader))
    }

    /// Errors of the calls made inside are Unknown with the same text, as etcd passes them on (X3).
    private func fail(_ status: RPCStatus) {
        guard !isFinished else { return }
        isFinished = true
        stopWatching()
        leave()
        guard call.isOpen else { return }
        call.finish(RPCStatus(.unknown, status.message))
    }

    func cancel() {
        guard !isFinished else { return }
        isFinished = true
        stopWatching()
        leave()
    }

    /// Deletes the own key; if every attempt fails, the key lasts as long as its lease.
    ///
    /// With a client's lease only as long as there is an older one: else another call with that lease may have been
    /// told that it is first.
    ///
    /// The token it was put with may have ended, perhaps that is why the caller leaves: others must not wait for that.
    private func leave(attempt: UInt64 = 1) {
        guard createRevision != 0 else { return }
        var deletion = KeyQueue.deletion(of: key, createRevision)
        if !hasServerLease {
            let isFirst = Compare.with {
                ($0.key, $0.rangeEnd) = (prefix, KeyQueue.end(of: prefix))
                ($0.target, $0.result) = (.create, .greater)
                $0.operand = .createRevision(createRevision - 1)
            }
            deletion = .with { [deletion] in
                ($0.compare, $0.failure) = ([isFirst], [.txn(deletion)])
            }
        }
        var credentials = call.credentials
        credentials.formerUser = user
        router.callInternally(.txn, deletion, for: call, with: credentials, isAwaited: false) {
            [self] (result: Result<ReceivedHeaderResponse, RPCStatus>) in
            guard case .failure(let status) = result, attempt < Self.leaveAttemptsMax,
                [.unavailable, .deadlineExceeded].contains(status.code)
                    || status == EtcdError.tooManyRequests.status
            else { return }
            router.context.environment.after(milliseconds: 100 << attempt) { [self] in
                leave(attempt: attempt + 1)
            }
        }
    }

    /// Requests fail during an election or under overload; the deletion is guarded, so it can be repeated.
    private static let leaveAttemptsMax: UInt64 = 8

    // MARK: requests

    /// The key under a prefix that was made first.
    static func oldest(under prefix: Bytes, keysOnly: Bool = false) -> RangeRequest {
        .with {
            ($0.key, $0.rangeEnd, $0.limit) = (prefix, end(of: prefix), 1)
            ($0.sortTarget, $0.sortOrder, $0.keysOnly) = (.create, .ascend, keysOnly)
        }
    }

    /// Where the keys under a prefix, which ends with a slash, end.
    static func end(of prefix: Bytes) -> Bytes {
        Bytes(prefix.array.dropLast() + [UInt8(ascii: "/") + 1])
    }

    static func compare(_ key: Bytes, createRevision: Int64) -> Compare {
        .with {
            ($0.key, $0.target) = (key, .create)
            $0.operand = .createRevision(createRevision)
        }
    }

    /// Deletes a key if it is still the one made at a revision.
    static func deletion(of key: Bytes, _ createRevision: Int64) -> TxnRequest {
        .with {
            $0.compare = [compare(key, createRevision: createRevision)]
            $0.success = [.deleteRange(.with { $0.key = key })]
        }
    }
}
