// OpenBatch.swift: what a batch goes by, and what is told of it once it is committed.
// Belongs here: what begins and ends with the batch. Never here: how long it takes (BatchWork.swift), the batch once it
// is proposed (BatchesInFlight.swift).

/// The batch that is being carried out, or was last.
struct OpenBatch {
    /// One time for all of its requests.
    let now: Tick
    let term: UInt64
    /// The log index that it will have.
    let logIndex: UInt64
    /// Bytes of the database that hold data, as published.
    let bytesInUse: Int64
    let isDiskFull: Bool
    /// Changes in order; nil where no loop wants them.
    private var events: [ChangeEvent]?
    /// What further events may take; watches read a batch with more from the store.
    private var eventBytesLeft: Int
    /// The smallest budget among the members.
    let budget: MemoryBudget
    /// What was done to keys.
    private var operations = KeyOperations()
    /// Leases that it has ended, as they were before.
    private var endedLeases: [Lease] = []
    /// What it has deleted because the time of leases was over.
    private(set) var expiries: [LeaseExpiry] = []
    /// Leases that it has granted.
    private(set) var grants: [Int64] = []

    init(
        now: Tick, term: UInt64, logIndex: UInt64, bytesInUse: Int64, isDiskFull: Bool,
        recordsEvents: Bool, budget: MemoryBudget = MemoryBudget()
    ) {
        (self.budget, eventBytesLeft) = (budget, budget.eventBytes)
        (self.now, self.term, self.logIndex) = (now, term, logIndex)
        (self.bytesInUse, self.isDiskFull) = (bytesInUse, isDiskFull)
        events = recordsEvents ? [] : nil
    }

    /// What there is before the first batch.
    static var none: OpenBatch {
        OpenBatch(
            now: Tick(milliseconds: 0), term: 0, logIndex: 0, bytesInUse: 0, isDiskFull: false,
            recordsEvents: true)
    }

    // MARK: keys

    /// Notes a change, which is not even made where nobody wants it.
    mutating func add(_ event: @autoclosure () -> ChangeEvent) {
        guard events != nil else { return }
        let event = event()
        eventBytesLeft -= event.byteCount
        if eventBytesLeft < 0 { events = nil } else { events?.append(event) }
    }

    /// Hands over the changes.
    mutating func takeEvents() -> [ChangeEvent]? {
        defer { events = [] }
        return events
    }

    /// Operations on keys so far, without the transactions.
    var operationCount: Int { operations.total }

    /// Counts a put of so many bytes.
    mutating func countPut(bytes: Int) {
        operations.puts += 1
        operations.putBytes += bytes
    }

    /// Counts deletions: one for a range, however many keys are in it.
    mutating func countDeletions(_ count: Int = 1) { operations.deletes += count }

    /// Counts a list inside a transaction.
    mutating func countRange() { operations.ranges += 1 }

    /// Counts a transaction if it had more than one operation.
    ///
    /// - Parameter before: `operationCount` as it began.
    mutating func countTxn(since before: Int) {
        if operations.total > before + 1 { operations.txns += 1 }
    }

    /// Hands over what was done to keys.
    mutating func takeOperations() -> KeyOperations {
        defer { operations = KeyOperations() }
        return operations
    }

    // MARK: leases

    /// Notes a lease that was granted: its time begins once that is committed.
    mutating func granted(_ lease: Int64) { grants.append(lease) }

    /// Notes a lease that was ended, as it was before.
    mutating func ended(_ lease: Lease) { endedLeases.append(lease) }

    /// Notes what was deleted because the time of a lease was over.
    mutating func expired(_ expiry: LeaseExpiry) { expiries.append(expiry) }

    /// Hands over the leases that it has ended, the last one first, for it is void.
    ///
    /// What a lease was first counts, should one of the same id have been granted since: so it comes last.
    mutating func takeEndedLeases() -> [Lease] {
        defer { endedLeases = [] }
        return endedLeases.reversed()
    }
}
