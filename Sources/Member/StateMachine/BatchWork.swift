// BatchWork.swift: how long the open batch has taken, counted in changes of keys.
// Belongs here: the sum, and when the other members have to hear of their leader. Never here: telling them (Executor).
// Source: Architecture.md, "The write path", 4: a batch ends by its work, whether that is changes, reading or answers.

/// The work in the open batch.
struct BatchWork {
    /// What the writer's connection has read since it was opened.
    struct ReadCounters {
        /// Steps of its statements (`KeyReader.work`).
        var steps = 0
        /// Pages from the database file.
        var pageLoads = 0
    }

    /// Changes of keys; deletions of long keys count several times.
    private(set) var changeCount = 0
    /// Bytes of responses, and of stored values that were written again.
    private(set) var responseBytes = 0
    /// What reading had cost when the batch began.
    private var before = ReadCounters()
    /// What each page counts for.
    private var pageLoadCost: PageLoadCost
    /// The work at which the other members have to hear of their leader.
    private var nextHeartbeat = 0

    /// - Parameter pageLoads: pages that have been read so far.
    init(pageLoads: Int) { pageLoadCost = PageLoadCost(loads: pageLoads) }

    /// A batch begins.
    mutating func begin(at counters: ReadCounters) {
        before = counters
        (changeCount, responseBytes) = (0, 0)
        nextHeartbeat = ReplicaLimits.changesPerHeartbeat
    }

    /// Counts changes of keys.
    mutating func add(changes: Int) { changeCount += changes }

    /// Counts an answer.
    mutating func add(responseBytes: Int) { self.responseBytes += responseBytes }

    /// How long the batch has taken: its changes, and as many more as take as long as what it has read.
    func total(at counters: ReadCounters) -> Int {
        changeCount
            + (counters.steps - before.steps) / ReplicaLimits.readStepsPerChange
            + responseBytes / ReplicaLimits.responseBytesPerChange
            + (counters.pageLoads - before.pageLoads) * pageLoadCost.changesPerLoad
    }

    /// Whether the batch has taken long since the other members last heard of their leader; then they do now.
    mutating func takeHeartbeatDue(at counters: ReadCounters) -> Bool {
        let total = total(at: counters)
        guard total >= nextHeartbeat else { return false }
        nextHeartbeat = total + ReplicaLimits.changesPerHeartbeat
        return true
    }

    /// Takes the length of the turn that ends now, in milliseconds.
    mutating func turnEnded(after milliseconds: UInt64, at counters: ReadCounters) {
        pageLoadCost.turnEnded(after: milliseconds, loads: counters.pageLoads)
    }
}
