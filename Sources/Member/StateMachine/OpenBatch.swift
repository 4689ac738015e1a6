// OpenBatch.swift: the executing batch's inputs, and the events, metrics and lease changes that it collects.
// Belongs here: per-batch state. Never here: its duration (BatchWork.swift), proposed batches (BatchPipeline.swift).

internal import Etcd
internal import Raft

/// The batch that is being executed, or was executed last.
struct OpenBatch {
    /// The time that all requests of the batch use.
    let now: Tick
    let term: Term
    /// The log index of the batch's first entry.
    let logIndex: LogIndex
    /// The bytes in use in the published state of the database, for the quota check.
    let bytesInUse: Int64
    let isDiskFull: Bool
    /// The changes in order; nil if no event loop has watches, or the events exceeded `eventBytesLeft`.
    private var events: [ChangeEvent]?
    /// The remaining memory budget for events; beyond it, watches read the batch from the store.
    private var eventBytesLeft: Int
    /// The memory budget of the member with the least memory, because every member must be able to apply the batch.
    let budget: MemoryBudget
    private var operations = KeyOperations()
    /// The leases that the batch has removed, in their previous state.
    private var endedLeases: [Lease] = []
    /// The deletions caused by lease expiry.
    private(set) var expiries: [LeaseExpiry] = []
    private(set) var grants: [Int64] = []
    /// What to report once the batch is committed.
    var report: ReplicaEvent?
    /// Whether even a sole voter must log the batch if it changes nothing.
    var needsEntry = false
    /// The first revision whose time is recorded, if a standby's batch has revisions of unknown age.
    var firstTimedRevision: Int64?

    init(
        now: Tick, term: Term, logIndex: LogIndex, bytesInUse: Int64, isDiskFull: Bool,
        recordsEvents: Bool, budget: MemoryBudget = MemoryBudget()
    ) {
        self.budget = budget
        eventBytesLeft = budget.eventBytes
        self.now = now
        self.term = term
        self.logIndex = logIndex
        self.bytesInUse = bytesInUse
        self.isDiskFull = isDiskFull
        events = recordsEvents ? [] : nil
    }

    /// A placeholder for the time before the first batch.
    static var none: OpenBatch {
        OpenBatch(
            now: Tick(milliseconds: 0), term: .zero, logIndex: .zero, bytesInUse: 0,
            isDiskFull: false,
            recordsEvents: true)
    }

    // MARK: keys

    /// Records an event, which is not even constructed unless events are being recorded.
    mutating func add(_ event: @autoclosure () -> ChangeEvent) {
        guard events != nil else { return }
        let event = event()
        eventBytesLeft -= event.byteCount
        if eventBytesLeft < 0 { events = nil } else { events?.append(event) }
    }

    /// Makes watches read this batch from the store.
    mutating func dropEvents() { events = nil }

    mutating func takeEvents() -> [ChangeEvent]? {
        defer { events = [] }
        return events
    }

    /// The number of puts, deletions and ranges so far; an enclosing transaction does not count as another operation.
    var operationCount: Int { operations.total }

    mutating func countPut(bytes: Int) {
        operations.puts += 1
        operations.putBytes += bytes
    }

    /// Counts deletions for the metrics; a DeleteRange counts once, whatever its size.
    mutating func countDeletions(_ count: Int = 1) { operations.deletes += count }

    mutating func countRange() { operations.ranges += 1 }

    /// Counts a transaction if it had more than one operation.
    ///
    /// - Parameter before: `operationCount` when the transaction began.
    mutating func countTxn(since before: Int) {
        if operations.total > before + 1 { operations.txns += 1 }
    }

    mutating func takeOperations() -> KeyOperations {
        defer { operations = KeyOperations() }
        return operations
    }

    // MARK: leases

    /// Records a granted lease, whose TTL starts when the batch commits.
    mutating func granted(_ lease: Int64) { grants.append(lease) }

    mutating func ended(_ lease: Lease) { endedLeases.append(lease) }

    mutating func expired(_ expiry: LeaseExpiry) { expiries.append(expiry) }

    /// Takes the removed leases, newest first, to restore them after the batch is discarded.
    ///
    /// If the batch removed a lease, granted its id again and removed it again, the original is restored last and wins.
    mutating func takeEndedLeases() -> [Lease] {
        defer { endedLeases = [] }
        return endedLeases.reversed()
    }
}
