// KeyQueue.swift: the wait queue of a lock or election; the owner of the oldest key holds the lock, or leads.
// Belongs here: entering, waiting, leaving. Never here: the response on acquisition (CoordinationService.swift).
// Source: Rules.md X1, X2, X4. Each caller creates the key NAME/LEASE if absent. Create revisions order the queue.
//
//   entering --(the caller's key is the oldest)--> acquired
//      \--(an older key exists)--> waiting --(no older key is left, and the caller's key still exists)--> acquired
//   waiting --(cancel or failure)--> the caller's key is deleted, except as below
//
// Invariant: calls with the same lease share a key. Once that key is the oldest, another of those calls may already
// hold the lock, so a call that fails or is canceled must not delete the key.

internal import Calls
internal import Etcd
internal import Member

/// One caller's position in a queue; confined to its event loop.
package final class KeyQueue {
    /// The result of an acquisition.
    struct Entry {
        let key: Bytes
        let createRevision: Int64
        let lease: Int64
        /// The header of the transaction that entered the queue.
        let enqueueHeader: ResponseHeader
        /// The header of the last read after waiting; equal to `enqueueHeader` if the caller did not wait.
        let acquireHeader: ResponseHeader
    }

    private let router: RequestRouter
    private let call: any ServiceCall
    private let prefix: Bytes
    private let value: Bytes?
    private let onAcquired: (Entry) -> Void
    private let expiredMessage: String

    private var lease: Int64
    /// Whether the server granted the lease for this call alone, in which case no other call shares the key.
    private let hasServerLease: Bool
    private var key = Bytes()
    private var createRevision: Int64 = 0
    private var enqueueHeader = ResponseHeader.empty
    /// The user who entered the queue; nil if auth is disabled.
    private var user: String?
    private var watch: InnerWatch?
    private var isFinished = false

    /// - Parameters:
    ///   - lease: the caller's lease; 0 makes the server grant one (Rules.md X2).
    ///   - value: a candidate's value, which replaces that of an existing key; nil for a lock.
    ///   - expiredMessage: the error text if the caller's key is deleted while it waits.
    ///   - onAcquired: called once, when the caller's key is the oldest.
    init(
        router: RequestRouter, call: any ServiceCall, name: Bytes, lease: Int64, value: Bytes?,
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
            [self] (result: Result<ReceivedLeaseResponse, RPCStatus>) in
            guard !isFinished else { return }
            switch result {
            case .success(let granted):
                lease = granted.id
                enter()
            case .failure(let status): fail(status)
            }
        }
    }

    /// The TTL of a lease that the server grants; such a lease is never renewed (Rules.md X2).
    private static let leaseSeconds: Int64 = 60

    // MARK: entering

    private func enter() {
        // A negative lease ID is written with a minus sign, as in etcd.
        key = Bytes(prefix.array + Array(String(lease, radix: 16).utf8))
        let own = RangeRequest.with {
            $0.key = key
            $0.keysOnly = true
        }
        let put = PutRequest.with {
            $0.key = key
            $0.value = value ?? Bytes()
            $0.lease = lease
        }
        let oldest = RequestOp.range(KeyQueue.oldest(under: prefix, keysOnly: true))
        var request = TxnRequest.with {
            $0.compare = [KeyQueue.compare(key, createRevision: 0)]
            $0.success = [.put(put), oldest]
            $0.failure = [.range(own), oldest]
        }
        if let value {
            // Update an existing value in this transaction, or observers could see the old value first (Rules.md X4).
            let isSame = Compare.with {
                $0.target = .value
                $0.key = key
                $0.operand = .value(value)
            }
            request.failure.append(
                .txn(
                    .with {
                        $0.compare = [isSame]
                        $0.failure = [.put(put)]
                    }))
        }
        router.callInternally(.txn, request, for: call) {
            [self] (result: Result<ReceivedTxnResponse, RPCStatus>) in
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
        if !response.succeeded, let existing = response.responses.first?.kvs.first {
            createRevision = existing.createRevision
        }
        // The client canceled while the transaction ran. If the client supplied the lease, keep the key: a retry with
        // that lease shares the key, and may already be waiting or holding the lock.
        guard !isFinished else {
            if hasServerLease { leave() }
            return
        }
        guard let first = response.responses.dropFirst().first?.kvs.first,
            first.createRevision < createRevision
        else { return finish(response.header) }
        waitForOlder()
    }

    // MARK: waiting

    /// Finds the key just ahead of the caller's in the queue, and waits for its deletion.
    private func waitForOlder() {
        var request = KeyQueue.oldest(under: prefix, keysOnly: true)
        request.sortOrder = .descend
        request.maxCreateRevision = createRevision - 1
        router.callInternally(.range, request, for: call) {
            [self] (result: Result<ReceivedRangeResponse, RPCStatus>) in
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
            $0.key = older
            $0.startRevision = revision
            $0.filters = [WatchCreateRequest.filterNoPut]
        }
        watch = router.observe(request, for: call) { [self] result in
            guard !isFinished else { return }
            switch result {
            case .success(let response) where response.canceled && response.compactRevision == 0:
                fail(RPCStatus(.unknown, response.cancelReason))
            case .success(let response):
                guard response.canceled || response.events.contains(where: \.isDelete) else {
                    return
                }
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

    /// Checks that the caller's key still exists: its lease may have expired during the wait.
    private func verifyOwnKey() {
        let request = RangeRequest.with {
            $0.key = key
            $0.keysOnly = true
        }
        router.callInternally(.range, request, for: call) {
            [self] (result: Result<ReceivedRangeResponse, RPCStatus>) in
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

    // MARK: finishing

    private func finish(_ acquireHeader: ResponseHeader) {
        isFinished = true
        onAcquired(
            Entry(
                key: key, createRevision: createRevision, lease: lease,
                enqueueHeader: enqueueHeader,
                acquireHeader: acquireHeader))
    }

    /// Leaves the queue and fails the call; the status is Unknown with the original text, as in etcd (Rules.md X3).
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

    /// Deletes the caller's key; if every attempt fails, the key lasts as long as its lease.
    ///
    /// If the client supplied the lease and the key is the oldest, the key is kept: another call with that lease may
    /// already hold the lock. The deletion runs as `user`, because the caller's token may have expired.
    private func leave(attempt: UInt64 = 1) {
        guard createRevision != 0 else { return }
        var deletion = KeyQueue.deletion(of: key, createRevision)
        if !hasServerLease {
            let isFirst = Compare.with {
                $0.key = prefix
                $0.rangeEnd = KeyQueue.end(of: prefix)
                $0.target = .create
                $0.result = .greater
                $0.operand = .createRevision(createRevision - 1)
            }
            deletion = .with { [deletion] in
                $0.compare = [isFirst]
                $0.failure = [.txn(deletion)]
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

    /// A deletion can fail during a Raft election or under overload; retrying is safe, because it checks the revision.
    private static let leaveAttemptsMax: UInt64 = 8

    // MARK: requests

    /// A request for the key with the lowest create revision under a prefix.
    static func oldest(under prefix: Bytes, keysOnly: Bool = false) -> RangeRequest {
        .with {
            $0.key = prefix
            $0.rangeEnd = end(of: prefix)
            $0.limit = 1
            $0.sortTarget = .create
            $0.sortOrder = .ascend
            $0.keysOnly = keysOnly
        }
    }

    /// The range end for a prefix that ends with a slash.
    static func end(of prefix: Bytes) -> Bytes {
        Bytes(prefix.array.dropLast() + [UInt8(ascii: "/") + 1])
    }

    static func compare(_ key: Bytes, createRevision: Int64) -> Compare {
        .with {
            $0.key = key
            $0.target = .create
            $0.operand = .createRevision(createRevision)
        }
    }

    /// A transaction that deletes a key only if its create revision is unchanged.
    static func deletion(of key: Bytes, _ createRevision: Int64) -> TxnRequest {
        .with {
            $0.compare = [compare(key, createRevision: createRevision)]
            $0.success = [.deleteRange(.with { $0.key = key })]
        }
    }
}
