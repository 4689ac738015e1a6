// BatchWork.swift: estimates how long the executing batch has run, in units of the time that one key change takes.
// Belongs here: the estimate, and when heartbeats are due. Never here: sending them (Executor).
// Source: Architecture.md, "The write path", 3: changes, reads and responses all count toward a batch's limit.

struct BatchWork {
    /// The writer connection's cumulative read counters.
    struct ReadCounters {
        /// SQLite statement steps (`KeyReader.work`).
        var steps = 0
        /// Pages read from the database file.
        var pageLoads = 0
    }

    /// The number of key changes; the deletion of a long key counts as several.
    private(set) var changeCount = 0
    /// Bytes of responses, plus bytes of stored values that puts with `ignoreValue` copied.
    private(set) var responseBytes = 0
    /// The counters when the batch began.
    private var before = ReadCounters()
    private var pageLoadCost: PageLoadCost
    /// The amount of work at which the next heartbeats are due.
    private var nextHeartbeat = 0

    /// - Parameter pageLoads: the number of pages read so far.
    init(pageLoads: Int) { pageLoadCost = PageLoadCost(loads: pageLoads) }

    mutating func begin(at counters: ReadCounters) {
        before = counters
        changeCount = 0
        responseBytes = 0
        nextHeartbeat = ReplicaLimits.changesPerHeartbeat
    }

    mutating func add(changes: Int) { changeCount += changes }

    mutating func add(responseBytes: Int) { self.responseBytes += responseBytes }

    /// Returns the batch's key changes, plus its reads and responses converted to equivalent key changes.
    func total(at counters: ReadCounters) -> Int {
        changeCount
            + (counters.steps - before.steps) / ReplicaLimits.readStepsPerChange
            + responseBytes / ReplicaLimits.responseBytesPerChange
            + (counters.pageLoads - before.pageLoads) * pageLoadCost.changesPerLoad
    }

    /// Returns whether heartbeats are due, and if so schedules the next ones.
    mutating func takeHeartbeatDue(at counters: ReadCounters) -> Bool {
        let total = total(at: counters)
        guard total >= nextHeartbeat else { return false }
        nextHeartbeat = total + ReplicaLimits.changesPerHeartbeat
        return true
    }

    /// Updates the estimated cost of a page load from the duration of the finished turn.
    mutating func turnEnded(after milliseconds: UInt64, at counters: ReadCounters) {
        pageLoadCost.turnEnded(after: milliseconds, loads: counters.pageLoads)
    }
}
