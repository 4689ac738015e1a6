// BatchWork.swift: how long the open batch has taken, counted in changes of keys.
// Belongs here: the sum, and when the other members have to hear of their leader. Never here: telling them (Executor).
// Source: Architecture.md, "The write path", 4: a batch ends by its work, whether that is changes, reading or answers.

/// The work in the open batch.
struct BatchWork {
    /// What the writer's connection has read since it was opened.
    struct Reading {
        /// Steps of its statements (`KeyReader.work`).
        var steps = 0
        /// Pages from the database file.
        var pageLoads = 0
    }

    /// Changes of keys; deletions of long keys count several times.
    private(set) var changeCount = 0
    /// Bytes of responses, and of stored values that were written again.
    private(set) var answerBytes = 0
    /// What reading had cost when the batch began.
    private var before = Reading()
    /// What each page counts for.
    private var pageLoadCost: PageLoadCost
    /// The work at which the other members have to hear of their leader.
    private var nextSignOfLife = 0

    /// - Parameter pageLoads: pages that have been read so far.
    init(pageLoads: Int) { pageLoadCost = PageLoadCost(loads: pageLoads) }

    /// A batch begins.
    mutating func begin(at reading: Reading) {
        before = reading
        (changeCount, answerBytes) = (0, 0)
        nextSignOfLife = ReplicaLimits.changesPerHeartbeat
    }

    /// Counts changes of keys.
    mutating func add(changes: Int) { changeCount += changes }

    /// Counts an answer.
    mutating func add(answerBytes: Int) { self.answerBytes += answerBytes }

    /// How long the batch has taken: its changes, and as many more as take as long as what it has read.
    func total(at reading: Reading) -> Int {
        changeCount
            + (reading.steps - before.steps) / ReplicaLimits.readStepsPerChange
            + answerBytes / ReplicaLimits.answerBytesPerChange
            + (reading.pageLoads - before.pageLoads) * pageLoadCost.changesPerLoad
    }

    /// Whether the batch has taken long since the other members last heard of their leader; then they do now.
    mutating func takeSignOfLife(at reading: Reading) -> Bool {
        let total = total(at: reading)
        guard total >= nextSignOfLife else { return false }
        nextSignOfLife = total + ReplicaLimits.changesPerHeartbeat
        return true
    }

    /// Takes the length of the turn that ends now, in milliseconds.
    mutating func turnEnded(after milliseconds: UInt64, at reading: Reading) {
        pageLoadCost.turnEnded(after: milliseconds, loads: reading.pageLoads)
    }
}
