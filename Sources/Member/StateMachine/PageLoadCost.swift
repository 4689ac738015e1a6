// PageLoadCost.swift: what a page counts for that a batch reads from the database file, judged by the turns before.
// Belongs here: the estimate. Never here: measuring turns (Replica+Wake.swift), batches (BatchWork.swift).
// Why: the system may have the file in memory, or not. That makes a hundredfold difference, and only time tells.

/// How much of a batch it takes up to read a page.
struct PageLoadCost {
    /// Changes of keys that take as long as reading a page.
    private(set) var changesPerLoad = ReplicaLimits.changesPerPageLoad
    /// Pages that had been read when the last turn ended.
    private var loadsBefore: Int

    /// - Parameter loads: pages that have been read so far.
    init(loads: Int) { loadsBefore = loads }

    /// Notes how long a turn took, in milliseconds.
    ///
    /// - Parameter loads: pages that have been read by its end.
    mutating func turnEnded(after milliseconds: UInt64, loads: Int) {
        let count = loads - loadsBefore
        loadsBefore = loads
        guard count >= ReplicaLimits.sampledPageLoadsMin else { return }
        let isQuick = milliseconds * ReplicaLimits.quickPageLoadsPerMillisecond <= UInt64(count)
        changesPerLoad =
            isQuick ? ReplicaLimits.changesPerQuickPageLoad : ReplicaLimits.changesPerPageLoad
    }
}
