// Query.swift: one SQL query as the member sees it: a slot, a pinned state, and the messages of its response.
// Belongs here: its life cycle. Never here: SQLite's work (QueryEngine.swift), threads, clocks, permissions.

internal import CSQLite
package import Storage
internal import Synchronization

/// Produces the response messages of one query.
protocol QueryExecution: AnyObject {
    /// The next message; nil after the last.
    func next() throws(QueryFailure) -> [UInt8]?
}

/// The concurrency slots and settings that a member's queries share.
package final class QuerySlots: Sendable {
    fileprivate let taken = Atomic<Int>(0)
    fileprivate let makeWorker: (@Sendable () -> any QueryWorker)?
    fileprivate let statistics: @Sendable () -> MemberStatistics
    /// The maximum memory that SQLite may allocate for one query.
    package let memoryBytesMax: Int

    /// - Parameters:
    ///   - makeWorker: returns a worker that is not started yet. Without it SQL runs unisolated on the calling thread,
    ///     which is meant for the simulator and for tests.
    ///   - statistics: called on the threads that run queries.
    package init(
        makeWorker: (@Sendable () -> any QueryWorker)? = nil,
        memoryBytesMax: Int = Query.memoryBytesMax,
        statistics: @escaping @Sendable () -> MemberStatistics = { MemberStatistics() }
    ) {
        self.memoryBytesMax = memoryBytesMax
        self.makeWorker = makeWorker
        self.statistics = statistics
    }

    /// Whether no query is running.
    package var isIdle: Bool { taken.load(ordering: .relaxed) == 0 }
}

/// A query in progress.
///
/// Its messages may be requested on any thread, on one at a time.
package final class Query: @unchecked Sendable {
    // @unchecked Sendable: its owner requests one message at a time; `stop` and `pinsTooMuchMemory` use only constants.

    /// The maximum number of concurrent queries per member.
    package static let openMax = 4
    /// The default SQLite memory limit for one query; sorting and grouping happen in memory.
    package static let memoryBytesMax = 64 << 20
    /// The maximum size of a response message, which holds whole rows.
    static let partBytesMax = 64 << 20

    private let sql: String
    private let memoryBytesMax: Int
    private let pages: PinnedPages
    private let slots: QuerySlots
    private let worker: (any QueryWorker)?
    private let isStopped = Atomic<Bool>(false)
    private var execution: (any QueryExecution)?
    /// Whether `next` has returned nil; the worker and the slot are released by then.
    package private(set) var isFinished = false
    /// The error that ended the query; nil while it runs and after it succeeds.
    package private(set) var failure: QueryFailure?

    /// Takes a slot and pins the committed state, which is the state that the query will read.
    package init(
        _ sql: String, on store: PageStore, in slots: QuerySlots,
        memoryBytesMax: Int = memoryBytesMax
    ) throws(QueryFailure) {
        pages = try Self.admit(to: slots, store)
        self.sql = sql
        self.slots = slots
        self.memoryBytesMax = memoryBytesMax
        worker = slots.makeWorker?()
    }

    private static func admit(
        to slots: QuerySlots, _ store: PageStore
    ) throws(QueryFailure) -> PinnedPages {
        let open = slots.taken.wrappingAdd(1, ordering: .relaxed).oldValue
        do throws(QueryFailure) {
            guard open < openMax else { throw .tooMany }
            return try PinnedPages(store)
        } catch {
            slots.taken.wrappingSubtract(1, ordering: .relaxed)
            throw error
        }
    }

    deinit {
        if !isFinished { finish() }
    }

    /// Cancels the query from any thread, without waiting; a running or later `next` returns nil.
    package func stop() {
        isStopped.store(true, ordering: .relaxed)
        worker?.kill()
    }

    /// Whether the pinned state keeps too many page versions in memory; callable from any thread.
    package func pinsTooMuchMemory() -> Bool {
        pages.isTooOld
    }

    /// Waits for the next response message; nil after the last, or on failure.
    package func next() -> [UInt8]? {
        guard !isFinished else { return nil }
        do throws(QueryFailure) {
            guard !isStopped.load(ordering: .relaxed) else { throw .stopped }
            if execution == nil { execution = try start() }
            if let part = try execution?.next() { return part }
        } catch {
            failure = error
        }
        finish()
        return nil
    }

    private func start() throws(QueryFailure) -> any QueryExecution {
        let job = QueryJob(
            sql: sql, pageCount: pages.pageCount, memoryBytesMax: memoryBytesMax,
            statistics: slots.statistics())
        if let worker { return try WorkerSession(job, on: pages, in: worker) }
        return QueryEngine(job, on: pages) { [unowned self] in !isStopped.load(ordering: .relaxed) }
    }

    private func finish() {
        isFinished = true
        execution = nil
        worker?.reap()
        slots.taken.wrappingSubtract(1, ordering: .relaxed)
    }
}

extension Query {
    /// The tables that queries may read, with descriptions for the help text.
    package static let tables: [(name: String, summary: String, columns: [String])] =
        View.all.map { ($0.name, $0.summary, $0.columns.map(\.name)) } + MemberStatistics.tables

    /// A SELECT that produces the rows of the view `kine` from a store in a plain SQLite file.
    package static let kineRows =
        "SELECT \(View.kine.columns.map(\.expression).joined(separator: ", ")) FROM \(View.kine.source)"

    /// Whether `sql` ends where a statement could, rather than inside a quoted name, a string or a comment.
    package static func endsAtStatementBoundary(_ sql: String) -> Bool {
        sqlite3_complete(sql + ";") != 0
    }

    /// Whether `sql` ends with a semicolon that terminates a statement.
    package static func isComplete(_ sql: String) -> Bool { sqlite3_complete(sql) != 0 }
}
