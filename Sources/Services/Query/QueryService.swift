// QueryService.swift: runs SQL queries on this member's state, each in a separate worker process.
// Belongs here: permissions, the deadline, flow control, the status. Never here: what SQL may read (Query/).

internal import Calls
internal import Etcd
internal import Member
internal import Query
internal import Storage

/// An SQL query in progress; confined to its event loop.
package final class QueryOperation {
    let call: any ServiceCall
    let query: Query
    /// Whether a background thread is waiting for the next part of the result.
    var isReading = false
    /// Reserves memory for the worker process, which counts against this member's cgroup limit.
    let charge: MemoryCharge

    init(call: any ServiceCall, query: Query, charge: MemoryCharge) {
        self.call = call
        self.query = query
        self.charge = charge
    }
}

/// Serves the SQL queries of one event loop; confined to that loop.
final class QueryService {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth

    init(context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
    }

    var handlers: [Method: MethodHandler] { [.query: MethodHandler(execute)] }

    /// The time limit of a query; a client's deadline may be shorter.
    private static let queryMilliseconds: UInt64 = 60_000

    private func execute(_ call: any ServiceCall, _ request: QueryRequest) throws(CallFailure) {
        guard !request.isLocal else { return try begin(call, request.sql) }
        try replicaClient.whenLinearizable(call) { [self] () throws(CallFailure) in
            try begin(call, request.sql)
        }
    }

    private func begin(_ call: any ServiceCall, _ sql: String) throws(CallFailure) {
        let sqliteBytes = context.queries.memoryBytesMax
        // Estimate: 2 MiB for the worker process, SQLite's limit, and one row on each side of the worker's socket.
        let bytes = min(3 * sqliteBytes + (2 << 20), context.memory.shared.capacity / 3)
        guard context.memory.admitsLarge(bytes),
            context.queries.isIdle
                || context.memory.admits(longLived: bytes, isLightlyLoaded: false)
        else {
            context.note(.queryRefused, of: call)
            throw CallFailure(status(of: .tooMany))
        }
        let query: Query
        do throws(QueryFailure) {
            query = try Query(
                sql, on: context.pages, in: context.queries, memoryBytesMax: sqliteBytes)
        } catch {
            throw CallFailure(status(of: error))
        }
        // Check the permission again, because the check on arrival may have used an older state. `Query` has now pinned
        // the state that it reads, so this check sees every auth change up to that state.
        let view = try context.reading { _, view in view }
        try view.checkComplete()
        if try auth.isEnabled(reading: view) { try auth.check(.query, call) }
        let operation = QueryOperation(
            call: call, query: query,
            charge: MemoryCharge(bytes, to: context.memory.shared, isLongLived: true))
        call.work = .query(operation)
        context.environment.after(milliseconds: Self.queryMilliseconds) { [self, weak operation] in
            guard let operation, operation.call.isOpen else { return }
            replicaClient.end(
                operation.call,
                RPCStatus(.deadlineExceeded, "the query took too long: narrow it down"))
        }
        monitor(operation)
        advance(operation)
    }

    /// Periodically checks the query, and fails it if its pinned state keeps too many old page versions in memory.
    private func monitor(_ operation: QueryOperation) {
        context.environment.after(milliseconds: LongReadQueue.checkMilliseconds) {
            [self, weak operation] in
            guard let operation, operation.call.isOpen else { return }
            guard !operation.query.pinsTooMuchMemory() else {
                context.note(.oldState, of: operation.call)
                return replicaClient.end(
                    operation.call,
                    RPCStatus(
                        .resourceExhausted,
                        "the query took too long for the database's write rate"))
            }
            monitor(operation)
        }
    }

    /// Fetches the next part of the result on a background thread, unless the client's buffer is full.
    func advance(_ operation: QueryOperation) {
        let call = operation.call
        let query = operation.query
        guard !operation.isReading, call.isOpen, call.bufferedBytes < LongReads.partsBufferedMax
        else {
            return
        }
        operation.isReading = true
        let isAccepted = context.environment.background({ query.next() }) { [self] part in
            operation.isReading = false
            guard call.isOpen else { return cancel(operation) }
            guard let part else { return replicaClient.end(call, query.failure.map(status) ?? .ok) }
            call.send(part)
            advance(operation)
        }
        guard !isAccepted else { return }
        operation.isReading = false
        replicaClient.end(call, status(of: .tooMany))
    }

    /// Kills the worker of a finished call, and waits for its exit on a background thread.
    func cancel(_ operation: QueryOperation) {
        let query = operation.query
        query.stop()
        guard !operation.isReading, !query.isFinished else { return }
        operation.isReading = true
        // If the background queue is full, the query reaps its worker on deinitialization.
        _ = context.environment.background({ query.next() }) { _ in }
    }

    private func status(of failure: QueryFailure) -> RPCStatus {
        switch failure {
        case .refused(let reason): return RPCStatus(.invalidArgument, reason)
        case .limitExceeded(let reason): return RPCStatus(.resourceExhausted, reason)
        case .tooMany:
            return RPCStatus(
                .resourceExhausted,
                "too many queries are running on this member: try again, or use another member")
        case .stopped: return .deadlineExceeded
        case .crashed(let reason): return RPCStatus(.internal, reason)
        case .unavailable(let reason): return RPCStatus(.unavailable, reason)
        case .store(let error):
            context.store.report(error)
            return CallFailure(error).status
        }
    }
}
