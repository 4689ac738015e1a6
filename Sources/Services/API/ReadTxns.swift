// ReadTxns.swift: executes read-only transactions on this member's state.
// Belongs here: queueing the expensive ones. Never here: transactions that write (Executor+Txn.swift), single ranges
// (KVService.swift). Source: Rules.md T4.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// Executes the read-only transactions of one event loop.
final class ReadTxns {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private var queue: ReadTxnQueue
    private let allowance: ProcessorAllowance

    init(context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
        queue = ReadTxnQueue(context.memory)
        let environment = context.environment
        allowance = ProcessorAllowance(
            clock: { environment.processorMilliseconds },
            elapsedClock: { environment.now.milliseconds })
    }

    func abandon() { queue = ReadTxnQueue(context.memory) }

    /// Runs a read-only transaction immediately, or in a later step if it may take long.
    ///
    /// Between steps the event loop serves its other connections. Without that, a client that pipelines a thousand
    /// transactions, each of which can take as long as a whole step, would block the loop.
    func begin(
        _ call: any ServiceCall, _ request: TxnRequest, _ byteCount: Int
    ) throws(CallFailure) {
        guard request.mayTakeLong else {
            _ = try read(call, request)
            return
        }
        guard queue.add(call, request, byteCount) else {
            throw context.refusal(.requestRefused, of: call)
        }
        if queue.waiting.count == 1 { schedule() }
    }

    /// Runs as many queued transactions as fit into one step; long range reads run between these steps.
    private func schedule() {
        context.environment.step { [self] in
            var done = 0
            var work = 0
            let startTime = context.environment.now
            while done < queue.waiting.count, work < RangeLimits.workPerStep,
                context.environment.now.since(startTime) < ReadPacer.stepMilliseconds
            {
                let (call, request, _) = queue.waiting[done]
                done += 1
                work += Self.workPerTxn
                guard call.isOpen else { continue }
                do throws(CallFailure) {
                    work += try read(call, request)
                } catch {
                    replicaClient.end(call, error.status)
                }
            }
            queue.remove(first: done)
            if !queue.waiting.isEmpty { schedule() }
        }
    }

    /// The fixed cost of a transaction, in the unit by which `KeyReader.work` measures the effort of reading.
    private static let workPerTxn = 1_000

    /// Runs a read-only transaction on local state (Rules.md T4); returns its cost in units of `KeyReader.work`.
    private func read(
        _ call: any ServiceCall, _ request: TxnRequest, cold: ColdRead? = nil
    ) throws(CallFailure) -> Int {
        var refusal: EtcdError?
        var failure: CallFailure?
        var work = 0
        // If memory is short, allow only a smaller response. If it turns out larger, retry when there is memory.
        let responseBytesMax = context.limits.responseBytesMax
        let bytesMax = min(responseBytesMax, context.memory.responseBytesMax(for: call.readSpeed))
        let attempt = try context.reading {
            (reader, state) throws(StorageError) -> ReadAttempt<[UInt8]> in
            do throws(CallFailure) {
                try auth.authorize(call, reading: state) { (access) throws(EtcdError) in
                    try access.checkReads(request)
                }
            } catch {
                failure = error
                return .done([])
            }
            let before = reader.work
            let loads = reader.connection.pageLoads
            defer {
                let load = RangeLimits.workPerStep / RangeLimits.pageLoadsPerStep
                work = reader.work - before + (reader.connection.pageLoads - loads) * load
            }
            allowance.begin()
            let view = TxnView(
                reader: reader, revision: state.revision, compacted: state.compacted,
                responseBytesMax: bytesMax, allowance: allowance)
            return try reader.connection.attempt(waits: cold?.waits ?? false) {
                () throws(StorageError) in
                try execute(request, in: view, refusal: &refusal)
            }
        }
        if let failure { throw failure }
        let message: [UInt8]
        switch attempt {
        case .done(let response): message = response
        case .uncached(let page):
            retry(call, request, after: page, cold ?? ColdRead())
            return work
        }
        let exceededReducedLimit = refusal == .responseTooLarge && bytesMax < responseBytesMax
        if exceededReducedLimit
            || message.count <= ClientMemory.smallBytesMax
                && !context.memory.admits(response: message.count)
        {
            let bytes = exceededReducedLimit ? 2 * bytesMax : message.count
            replicaClient.whenMemoryAdmits(response: bytes, to: call) {
                [self] () throws(CallFailure) in
                try begin(call, request, 0)
            }
            return work
        }
        if refusal == .responseTooLarge { context.note(.tooLarge, of: call) }
        if let refusal { throw CallFailure(refusal) }
        replicaClient.complete(call, message)
        return work
    }

    /// Returns the response, which is empty if `refusal` is set.
    private func execute(_ request: TxnRequest, in view: TxnView, refusal: inout EtcdError?)
        throws(StorageError) -> [UInt8]
    {
        do throws(RequestFailure) {
            let path = try view.path(of: request)
            try view.check(request, path) { _ in true }
            let response = try view.run(
                request, path, header: context.header(revision: view.revision))
            context.status.counts.add(path.reads(of: request))
            return response
        } catch {
            switch error {
            case .refused(let reason): refusal = reason
            case .store(let failure): throw failure
            }
            return []
        }
    }

    /// Runs a transaction again, from its beginning, once its rows are cached.
    private func retry(
        _ call: any ServiceCall, _ request: TxnRequest, after page: UInt32, _ cold: ColdRead
    ) {
        let rows = UpcomingRows(request, newest: context.status.published.revision)
        cold.fetch(page, ahead: rows, of: context.pages, on: context.environment) {
            [self] in
            context.environment.step { [self] in
                replicaClient.attemptIfOpen(call) { () throws(CallFailure) in
                    _ = try read(call, request, cold: cold)
                }
            }
        }
    }
}

extension TxnRequest {
    /// Whether a read-only transaction reads a range of keys or a past revision.
    fileprivate var mayTakeLong: Bool {
        compare.contains { !$0.rangeEnd.isEmpty }
            || (success + failure).contains {
                guard case .range(let request) = $0 else { return false }
                return !request.rangeEnd.isEmpty || request.revision > 0
            }
    }
}

extension TxnPath {
    /// The operation counts of a read-only transaction, for metrics.
    fileprivate func reads(of txn: TxnRequest) -> KeyOperations {
        let ranges = succeeded ? txn.success.count : txn.failure.count
        return KeyOperations(ranges: ranges, txns: ranges > 1 ? 1 : 0)
    }
}

extension TxnView {
    /// Executes the chosen branch of a read-only transaction.
    func run(
        _ txn: TxnRequest, _ path: TxnPath, header: ResponseHeader
    ) throws(RequestFailure) -> [UInt8] {
        var responses = DeferredLengths()
        for case .range(let request) in path.succeeded ? txn.success : txn.failure {
            try checkReadBudget()
            let bytes = try RangeOperation.inTxn(
                request, in: self, headerRevision: revision, newest: revision,
                responseBytes: responses.count)
            responses.responseOp(.range, encoded: bytes)
        }
        return responses.take { $0.beginTxnResponse(header, succeeded: path.succeeded) }
    }
}

/// Read-only transactions that wait for a step of their event loop, in FIFO order.
struct ReadTxnQueue {
    private(set) var waiting: [(call: any ServiceCall, request: TxnRequest, cost: Int)] = []
    private let size: QueueShare

    init(_ memory: MemoryAccount) { size = QueueShare(of: .readTxnBytes, in: memory) }

    /// The capacity of all loops' queues together; further requests are refused as "too many requests".
    private static let bytesMax = 64 << 20
    /// The memory that a queued request takes in addition to its encoded size.
    private static let overheadBytes = 1 << 10

    /// Appends a request whose encoded size is `bytes`; returns false if the queue is full.
    mutating func add(_ call: any ServiceCall, _ request: TxnRequest, _ bytes: Int) -> Bool {
        let cost = bytes + Self.overheadBytes
        guard size.total + cost <= Self.bytesMax else { return false }
        size.own += cost
        waiting.append((call, request, cost))
        return true
    }

    mutating func remove(first count: Int) {
        for txn in waiting.prefix(count) { size.own -= txn.cost }
        waiting.removeFirst(count)
    }
}
