// BatchPipeline.swift: the state of a batch from its start until it is published, and the callers that wait for it.
// Belongs here: which responses may be sent, and whether another batch may start. Never here: executing a batch
// (Replica+Batch.swift), publishing it (Replica+Apply.swift).
// Source: Architecture.md, "Invariants", 3.
//
//   add --> in flight --(its commit)----------------------------> takeCommitted --> responses
//              \--(leadership lost)--> orphan --(the log decides)-> takeOrphans --> responses, or retries

internal import Etcd
internal import Raft
internal import Storage

/// A group of requests that was executed as one SQLite transaction and proposed to Raft, and waits for its commit.
struct ProposedBatch {
    /// A response that is sent when the batch commits.
    struct Response {
        let origin: RequestOrigin
        let content: Content
        /// Whether executing the request may have changed the store, so that it must not be executed again.
        var mayHaveChangedState = false

        enum Content {
            case outcome(RequestOutcome)
            /// A successful keepalive of this lease; its TTL restarts when the response is sent, as the client assumes.
            case renewed(Int64)
        }

        init(to origin: RequestOrigin, _ outcome: RequestOutcome, mayHaveChangedState: Bool = false)
        {
            self.origin = origin
            content = .outcome(outcome)
            self.mayHaveChangedState = mayHaveChangedState
        }

        init(to origin: RequestOrigin, renewing lease: Int64) {
            self.origin = origin
            content = .renewed(lease)
        }

        var byteCount: Int {
            if case .outcome(.message(let bytes)) = content { bytes.count } else { 0 }
        }
    }

    let index: LogIndex
    let term: Term
    /// The size of the batch's log entries.
    let byteCount: Int
    fileprivate(set) var responses: [Response]
    /// The events for watches; nil if there were too many, or if no event loop was subscribed during execution.
    let events: [ChangeEvent]?
    let header: StateHeader
    let changesMembers: Bool
    /// Added to the statistics when the batch is published.
    var operations = KeyOperations()
    /// The lease expiries to report when the batch is published.
    var expiries: [LeaseExpiry] = []
    /// The IDs of granted leases, whose TTL starts when the batch is published.
    var grants: [Int64] = []
    /// The size of the changed pages, which is the memory that a follower needs to apply the batch.
    var pageBytes = 0
    /// Reported when the batch is published.
    var report: ReplicaEvent?
    fileprivate(set) var callCount = 0
    fileprivate(set) var responseBytes = 0
    /// The number of responses that were attached later, because they depend on the batch.
    fileprivate(set) var dependentCount = 0
}

/// The batches whose outcome is not yet known.
///
/// A batch is in flight while the member that proposed it still leads. If that member loses leadership, the batch
/// becomes an orphan: the next leader may commit it or overwrite it.
///
/// Invariants:
/// - The batches in flight are of the current term and in log order. An orphan never becomes in flight again.
/// - A response is handed out once, with its batch: at the commit (oldest first), as an orphan, or on a fatal error.
/// - `takeWholeBatches` never returns a range that ends inside a batch that is split over several log entries.
struct BatchPipeline {
    /// The batches of the current leadership term, oldest first.
    private var batches: [ProposedBatch] = []
    /// The batches of earlier leadership terms, oldest first; the committed log will determine their outcome.
    private var orphans: [ProposedBatch] = []
    /// The first committed entry of a batch whose last part is not committed yet.
    private var firstHeldPart: LogIndex?
    /// The corrupt cached pages that have caused a batch to be repeated since the last successful batch.
    private var repeatedPages: [UInt32] = []
    private(set) var lastBegun = Tick(milliseconds: 0)
    /// The time at which the batch being executed should stop taking requests, in milliseconds since the turn began.
    private(set) var deadline: UInt64 = 0
    private(set) var pause = SlowBatchPause.none

    var count: Int { batches.count }
    var isEmpty: Bool { batches.isEmpty }
    /// The log indexes of the first and the last batch in flight.
    var indexes: ClosedRange<LogIndex>? {
        guard let first = batches.first, let last = batches.last else { return nil }
        return first.index...last.index
    }
    var byteCount: Int { batches.reduce(0) { $0 + $1.byteCount } }
    var responseBytes: Int { batches.reduce(0) { $0 + $1.responseBytes } }
    var dependentCount: Int { batches.reduce(0) { $0 + $1.dependentCount } }

    /// The number of requests from this member's own clients.
    var callCount: Int { batches.reduce(0) { $0 + $1.callCount } }
    /// The number of waiting responses per batch.
    var responseCounts: [Int] { batches.map(\.responses.count) }

    // MARK: the batch window

    /// Whether the limit on uncommitted batches allows another batch.
    ///
    /// - Parameter isSoleVoter: whether commits depend only on this member's disk.
    func canStartBatch(isSoleVoter: Bool, now: Tick) -> Bool {
        // After the pause that follows a slow batch, the light requests must commit before another slow one starts.
        if pause.hasElapsed(now: now) { return isEmpty }
        if isSoleVoter { return count < ReplicaLimits.batchesInFlightSoleVoterMax }
        return count < ReplicaLimits.batchesInFlightMax
            || nextExtraBatchAt.map { $0 <= now } ?? false
    }

    /// When a batch beyond `batchesInFlightMax` may begin; nil if only a commit can allow another batch.
    ///
    /// On a high-latency link, this saves new requests from waiting a whole round trip for an earlier commit.
    var nextExtraBatchAt: Tick? {
        guard count < ReplicaLimits.batchesInFlightHighLatencyMax, pause == .none else {
            return nil
        }
        return lastBegun.advanced(milliseconds: ReplicaLimits.extraBatchDelayMilliseconds)
    }

    /// Whether a member with this budget has memory for another batch besides the uncommitted ones.
    func hasMemory(within budget: MemoryBudget) -> Bool {
        byteCount < budget.inFlightBytes
            && batches.reduce(0) { $0 + $1.pageBytes } < budget.batchPageBytes / 4
            && responseBytes < budget.heldResponseBytes
    }

    // MARK: the open batch

    /// Records the start of a batch, whether or not it is proposed later.
    mutating func begin(now: Tick) { lastBegun = now }

    /// Records the end of a batch, whether or not it was proposed; returns whether the turn must end for a pause.
    mutating func end(afterMilliseconds milliseconds: UInt64) -> Bool {
        pause.noteBatch(milliseconds: milliseconds)
        return pause == .due
    }

    /// Whether the next batch is limited to light (cheap) requests; call this only while `canStartBatch` is true.
    mutating func admitsOnlyLight(now: Tick) -> Bool { pause.admitsOnlyLight(now: now) }

    mutating func restartDeadline(turnMilliseconds: UInt64) {
        deadline = turnMilliseconds + ReplicaLimits.batchMillisecondsMax
    }

    /// Returns whether a batch that read a corrupt cached page may run again; only once per page, to prevent a loop.
    mutating func allowRepeat(for page: UInt32) -> Bool {
        guard !repeatedPages.contains(page) else { return false }
        repeatedPages.append(page)
        return true
    }

    mutating func resetRepeatedPages() { if !repeatedPages.isEmpty { repeatedPages = [] } }

    // MARK: responses

    mutating func add(_ batch: ProposedBatch) {
        precondition(
            batches.last.map { $0.index < batch.index } ?? true,
            "batch \(batch.index.rawValue) comes after \(batches.last?.index.rawValue ?? 0)")
        batches.append(batch)
        batches[count - 1].callCount = batch.responses.count(where: { $0.origin.isCall })
        batches[count - 1].responseBytes = batch.responses.reduce(0) { $0 + $1.byteCount }
    }

    /// Attaches responses to the first batch at or after `index`; returns false if there is none.
    mutating func hold(_ responses: [ProposedBatch.Response], until index: LogIndex) -> Bool {
        guard let position = batches.firstIndex(where: { $0.index >= index }) else { return false }
        batches[position].responses += responses
        batches[position].dependentCount += responses.count
        batches[position].responseBytes += responses.reduce(0) { $0 + $1.byteCount }
        return true
    }

    /// Removes and returns the oldest batch if it is at or before the commit index `index`.
    mutating func takeCommitted(through index: LogIndex) -> ProposedBatch? {
        guard let first = batches.first, first.index <= index else { return nil }
        return batches.removeFirst()
    }

    /// Returns the committed entries that can be published, holding back a split batch until its last part commits.
    ///
    /// The held parts stay in Raft's memory, and a later call returns them.
    mutating func takeWholeBatches(
        _ committed: Range<LogIndex>, isContinued: (LogIndex) -> Bool
    ) -> Range<LogIndex>? {
        let start = firstHeldPart ?? committed.lowerBound
        var end = committed.upperBound
        while end > start, isContinued(end.previous) { end = end.previous }
        firstHeldPart = end < committed.upperBound ? end : nil
        return end > start ? start..<end : nil
    }

    // MARK: after losing leadership

    /// Turns all batches in flight into orphans when this member stops leading.
    mutating func orphanAll() {
        orphans += batches
        batches = []
    }

    var hasOrphans: Bool { !orphans.isEmpty }

    /// Removes and returns, oldest first, the orphans whose outcome is final once `last` is committed.
    ///
    /// An orphan of an earlier term than `last` is decided even at a higher index: terms never decrease along the log,
    /// so that orphan can no longer commit.
    mutating func takeOrphans(decidedBy last: EntryID) -> [ProposedBatch] {
        let isDecided = { (batch: ProposedBatch) in
            batch.index <= last.index || batch.term < last.term
        }
        defer { orphans.removeAll(where: isDecided) }
        return orphans.filter(isDecided)
    }

    /// Drops all batches and orphans, and returns their pending responses so that the caller can fail them.
    mutating func takeResponses() -> [ProposedBatch.Response] {
        defer {
            orphans = []
            batches = []
        }
        return (orphans + batches).flatMap(\.responses)
    }

    #if SIMULATION
        /// Takes the responses of the newest batch before its commit, for `ServerBug.answeredBeforeCommit`.
        mutating func takeNewestResponses() -> [ProposedBatch.Response] {
            let position = batches.count - 1
            defer { batches[position].responses = [] }
            return batches[position].responses
        }
    #endif
}
