// KVService.swift: the KV service.
// Belongs here: which path a request takes: local read, or the log.
// Never here: reading in steps (LongReads.swift, ReadTxns.swift).
// Source: Rules.md G7, R1-R14, T4.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// Keys: reading them here, having the leader change them.
final class KVService {
    let context: LoopContext
    let replicaClient: ReplicaClient
    let leaderWatch: LeaderWatch
    private let auth: LoopAuth
    private let reads: LongReads
    private let txns: ReadTxns
    private let pacer: ReadPacer

    init(
        _ context: LoopContext, _ replicaClient: ReplicaClient, _ auth: LoopAuth, _ reads: LongReads,
        _ leaderWatch: LeaderWatch
    ) {
        (self.context, self.replicaClient, self.auth, self.reads) = (context, replicaClient, auth, reads)
        self.leaderWatch = leaderWatch
        txns = ReadTxns(context, replicaClient, auth)
        pacer = reads.pacer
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

    private func range(_ call: any ServiceCall, _ request: RangeRequest) throws(CallFailure) {
        try validated { () throws(EtcdError) in try request.validate() }
        if request.serializable || context.status.readsLocally {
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
            if try rangeSingle(call, request) { return }
            try reads.begin(read)
        }
    }

    private func localRange(_ call: any ServiceCall, _ request: RangeRequest) throws(CallFailure) {
        if try rangeSingle(call, request) { return }
        let read = LongRead(call: call, work: .range(request))
        call.work = .read(read)
        try reads.begin(read)
    }

    /// Runs a read once the local state may serve it.
    private func whenReadable(
        _ call: any ServiceCall, isSerializable: Bool, _ read: @escaping ReadPacer.Read
    ) throws(CallFailure) {
        guard isSerializable || context.status.readsLocally else {
            return try replicaClient.whenLinearizable(call, read)
        }
        try pacer.run(call, read)
    }

    /// Streams a list in the order of its keys, all of one revision (R15).
    private func rangeStream(_ call: any ServiceCall, _ request: RangeRequest) throws(CallFailure) {
        try validated { () throws(EtcdError) in
            try request.validate()
            guard request.isInKeyOrder else { throw .rangeStreamSortOrder }
            guard !request.hasFilters else { throw .rangeStreamFilter }
        }
        let read = LongRead(call: call, work: .rangeStream(request))
        call.work = .read(read)
        try whenReadable(call, isSerializable: request.serializable) {
            [self] () throws(CallFailure) in try reads.begin(read)
        }
    }

    /// Answers the commonest request, one key as it is now; false if it is not that.
    private func rangeSingle(
        _ call: any ServiceCall, _ request: RangeRequest
    ) throws(CallFailure) -> Bool {
        guard request.rangeEnd.isEmpty, request.revision <= 0, request.isPlain, !request.countOnly
        else { return false }
        try auth.authorize(call) { (access) throws(EtcdError) in try access.check(request) }
        let startTime = context.environment.nowNanoseconds
        let message: [UInt8]??
        do throws(StorageError) {
            message = try request.key.withUnsafeBytes { (key) throws(StorageError) in
                try context.store.readLiveKey(key) { state, record, value -> [UInt8]? in
                    // Users changed just now: the longer way looks at them again.
                    guard auth.isCurrent(state) else { return nil }
                    let returnedValue =
                        request.keysOnly ? UnsafeRawBufferPointer(rebasing: value[..<0]) : value
                    // A long read waits for memory.
                    guard context.memory.admits(response: key.count + returnedValue.count) else {
                        return nil
                    }
                    return Self.singleKeyResponse(
                        context.header(revision: state.revision), KeyValueView(key, record, returnedValue))
                }
            }
        } catch {
            context.store.report(error)
            throw CallFailure(error)
        }
        let found = if let message { message } else { try missingKeyResponse(request.key) }
        guard let found else { return false }
        context.status.counts.ranges.add(1)
        context.status.counts.addRange(since: startTime, now: context.environment.nowNanoseconds)
        replicaClient.complete(call, found)
        return true
    }

    /// The answer of a key that is not there; nil if it has come to be, or users changed just now.
    ///
    /// That needs a transaction, to tell at which revision it is so, but not to wait behind lists: kube-apiserver looks
    /// at such keys to learn whether the server lives, and which revision is the newest.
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

    // The quota, which raises an alarm, comes before the form of the request (P6).
    private func isOverQuota(_ cost: Int64) -> Bool {
        guard let quota = context.limits.quotaBytes.map(QuotaThresholds.limit) else { return false }
        return context.status.bytesInUse + cost > quota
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
        guard request.isReadOnly else { return try replicaClient.submit(call, .txn(request), message) }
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
