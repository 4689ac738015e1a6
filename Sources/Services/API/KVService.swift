// KVService.swift: the KV service.
// Belongs here: which path a request takes: local read, or the log.
// Never here: reading in steps (LongReads.swift, ReadTxns.swift).
// Source: Rules.md G7, R1-R14, T4.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// Serves reads locally, and submits writes to the leader.
final class KVService {
    let context: ServiceContext
    let replicaClient: ReplicaClient
    let leaderRequirement: LeaderRequirement
    private let auth: LoopAuth
    private let reads: LongReads
    private let txns: ReadTxns
    private let pacer: ReadPacer
    private let barrier: SourceBarrier

    init(
        context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth,
        reads: LongReads,
        leaderRequirement: LeaderRequirement, barrier: SourceBarrier
    ) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
        self.reads = reads
        self.leaderRequirement = leaderRequirement
        txns = ReadTxns(context: context, replicaClient: replicaClient, auth: auth)
        pacer = reads.pacer
        self.barrier = barrier
    }

    func abandon() { txns.abandon() }

    var handlers: [Method: MethodHandler] {
        [
            .range: MethodHandler(range), .rangeStream: MethodHandler(rangeStream),
            .put: MethodHandler(put), .deleteRange: MethodHandler(deleteRange),
            .txn: MethodHandler(txn), .compact: MethodHandler(compact),
        ]
    }

    // MARK: reads

    /// Whether the local state has every acknowledged write, so that a linearizable read need not wait.
    private var isAlwaysCurrent: Bool {
        context.status.raft.leadsAsSoleVoter && context.status.published.access == .readWrite
    }

    private func range(_ call: any ServiceCall, _ request: RangeRequest) throws(CallFailure) {
        try validated { () throws(EtcdError) in try request.validate() }
        if request.serializable || isAlwaysCurrent {
            let hasRun = try pacer.runNow { () throws(CallFailure) in
                try localRange(call, request)
            }
            guard !hasRun else { return }
            return try pacer.postpone(call) { [self] () throws(CallFailure) in
                try localRange(call, request)
            }
        }
        let read = LongRead(call: call, work: .range(request))
        call.work = .read(read)
        try replicaClient.whenLinearizable(call) { [self] () throws(CallFailure) in
            guard context.status.published.access == .readWrite else {
                return try barrier.run(call) { [self] () throws(CallFailure) in
                    try localRange(call, request)
                }
            }
            if try rangeSingle(call, request) { return }
            try reads.begin(read)
        }
    }

    private func localRange(_ call: any ServiceCall, _ request: RangeRequest, cold: ColdRead? = nil)
        throws(CallFailure)
    {
        if try rangeSingle(call, request, cold: cold) { return }
        let read = LongRead(call: call, work: .range(request))
        call.work = .read(read)
        try reads.begin(read)
    }

    /// Runs a read once the local state is recent enough for it.
    private func whenReadable(
        _ call: any ServiceCall, isSerializable: Bool, _ read: @escaping ReadPacer.Read
    ) throws(CallFailure) {
        guard isSerializable || isAlwaysCurrent else {
            return try replicaClient.whenLinearizable(call) { [barrier] () throws(CallFailure) in
                try barrier.run(call, read)
            }
        }
        try pacer.run(call, read)
    }

    /// Streams a range at a single revision (Rules.md R15).
    private func rangeStream(_ call: any ServiceCall, _ request: RangeRequest) throws(CallFailure) {
        try validated { () throws(EtcdError) in
            try request.validate()
            // etcd accepts a sort target without an order. It sorts each message, whereas this sorts as Range does.
            guard request.isInKeyOrder || request.sortOrder == .none else {
                throw .rangeStreamSortOrder
            }
            guard !request.hasFilters else { throw .rangeStreamFilter }
        }
        let read = LongRead(call: call, work: .rangeStream(request))
        call.work = .read(read)
        try whenReadable(call, isSerializable: request.serializable) {
            [self] () throws(CallFailure) in try reads.begin(read)
        }
    }

    /// The fast path for the current value of one key; returns false if the request needs the general path.
    private func rangeSingle(
        _ call: any ServiceCall, _ request: RangeRequest, cold: ColdRead? = nil
    ) throws(CallFailure) -> Bool {
        guard request.rangeEnd.isEmpty, request.revision <= 0, request.isPlain, !request.countOnly
        else { return false }
        try auth.authorize(call) { (access) throws(EtcdError) in try access.check(request) }
        let startTime = context.environment.nowNanoseconds
        let attempt: ReadAttempt<[UInt8]??>
        do throws(StorageError) {
            attempt = try request.key.withUnsafeBytes { (key) throws(StorageError) in
                try context.store.readLiveKey(key, waits: cold?.waits ?? false) {
                    state, record, value -> [UInt8]? in
                    // If users or roles have changed since the check above, use the general path, which checks again.
                    guard auth.isCurrent(state) else { return nil }
                    let returnedValue =
                        request.keysOnly ? UnsafeRawBufferPointer(rebasing: value[..<0]) : value
                    // Without memory for the response, use the general path, which can wait for it.
                    let bytes = key.count + returnedValue.count
                    guard context.memory.admits(response: bytes, for: call.readSpeed) else {
                        return nil
                    }
                    return Self.singleKeyResponse(
                        context.header(revision: state.revision),
                        KeyValueView(key: key, record: record, value: returnedValue))
                }
            }
        } catch {
            context.store.report(error)
            throw CallFailure(error)
        }
        let found: [UInt8]?
        switch attempt {
        case .done(let message?): found = message
        case .done(.none): found = try missingKeyResponse(request.key)
        case .uncached(let page):
            retry(call, request, after: page, cold ?? ColdRead())
            return true
        }
        guard let found else { return false }
        context.status.counts.ranges.add(1)
        context.status.counts.addRange(since: startTime, now: context.environment.nowNanoseconds)
        replicaClient.complete(call, found)
        return true
    }

    /// Reads a key again once a page is cached; the state is then at least as new, so no second read index is needed.
    private func retry(
        _ call: any ServiceCall, _ request: RangeRequest, after page: UInt32, _ cold: ColdRead
    ) {
        cold.fetch(page, of: context.pages, on: context.environment) { [self] in
            replicaClient.attemptIfOpen(call) { () throws(CallFailure) in
                try pacer.run(call) { [self] () throws(CallFailure) in
                    try localRange(call, request, cold: cold)
                }
            }
        }
    }

    /// The response for a key that the fast path did not find; nil if the request needs the general path after all.
    ///
    /// The lookup is repeated in a transaction to learn the revision at which the key is missing. The general path is
    /// needed only if the key was just created, or users or roles just changed. That path can queue behind long reads,
    /// which would delay kube-apiserver: it reads missing keys as a health check and to get the newest revision.
    private func missingKeyResponse(_ key: Bytes) throws(CallFailure) -> [UInt8]? {
        return try context.reading { (reader, state) throws(StorageError) in
            guard auth.isCurrent(state) else { return nil }
            let exists = try key.withUnsafeBytes { (key) throws(StorageError) in
                try reader.record(of: key)?.isLive ?? false
            }
            if exists { return nil }
            let header = context.header(revision: state.revision)
            var writer = ProtoWriter(capacity: header.fieldSize + 2)
            writer.beginRangeResponse(header)
            writer.endRangeResponse(more: false, count: 0)
            return writer.take()
        }
    }

    private static func singleKeyResponse(_ header: ResponseHeader, _ kv: KeyValueView) -> [UInt8] {
        var writer = ProtoWriter(capacity: header.fieldSize + kv.fieldSize(2) + 2)
        writer.beginRangeResponse(header)
        writer.appendRangeKV(kv)
        writer.endRangeResponse(more: false, count: 1)
        return writer.take()
    }

    // MARK: writes

    private func put(
        _ call: any ServiceCall, _ request: PutRequest, _ message: [UInt8]
    ) throws(CallFailure) {
        if !isOverQuota(Executor.cost(of: request)) {
            try validated { () throws(EtcdError) in try request.validate() }
        }
        try replicaClient.submit(call, .put(request), message)
    }

    // A put over the quota skips validation: etcd checks the quota first, so even an invalid put raises the alarm (P6).
    private func isOverQuota(_ cost: Int64) -> Bool {
        guard let quota = context.quotaBytes.map(QuotaThresholds.limit) else { return false }
        return context.status.published.bytesInUse + cost > quota
    }

    private func deleteRange(
        _ call: any ServiceCall, _ request: DeleteRangeRequest, _ message: [UInt8]
    ) throws(CallFailure) {
        try validated { () throws(EtcdError) in try request.validate() }
        try replicaClient.submit(call, .deleteRange(request), message)
    }

    private func txn(
        _ call: any ServiceCall, _ request: TxnRequest, _ message: [UInt8]
    ) throws(CallFailure) {
        let operationsMax = context.limits.operationsMax
        try validated { () throws(EtcdError) in try request.validate(operationsMax: operationsMax) }
        try context.admit(call, bytes: request.decodedBytes)
        guard request.isReadOnly else {
            return try replicaClient.submit(call, .txn(request), message)
        }
        try whenReadable(call, isSerializable: request.isSerializable) {
            [self] () throws(CallFailure) in
            try txns.begin(call, request, message.count)
        }
    }

    private func validated(_ check: () throws(EtcdError) -> Void) throws(CallFailure) {
        do throws(EtcdError) {
            try check()
        } catch {
            throw CallFailure(error)
        }
    }
}
