// PageLoadCost.swift: estimates, from earlier turns, the cost of reading a page from the database file.
// Belongs here: the estimate. Never here: measuring turns (Replica.swift), batches (BatchWork.swift).
// Why: a page is a hundred times cheaper if the operating system has cached it, and only timing reveals that.

struct PageLoadCost {
    /// The number of key changes that take as long as reading one page.
    private(set) var changesPerLoad = ReplicaLimits.changesPerPageLoad
    /// The total number of page loads at the end of the last turn.
    private var loadsBefore: Int

    /// - Parameter loads: the total number of page loads so far.
    init(loads: Int) { loadsBefore = loads }

    /// Updates the estimate from a turn's duration and the total number of page loads at its end.
    mutating func turnEnded(after milliseconds: UInt64, loads: Int) {
        let count = loads - loadsBefore
        loadsBefore = loads
        guard count >= ReplicaLimits.sampledPageLoadsMin else { return }
        let isQuick = milliseconds * ReplicaLimits.cachedPageLoadsPerMillisecond <= UInt64(count)
        changesPerLoad =
            isQuick ? ReplicaLimits.changesPerCachedPageLoad : ReplicaLimits.changesPerPageLoad
    }
}
