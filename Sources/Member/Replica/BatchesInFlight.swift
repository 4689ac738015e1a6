// BatchesInFlight.swift: batches without a commit, and the answers that leave with theirs.
// Belongs here: which answers may leave, and whether another batch may begin. Never here: what a batch does
// (Replica+Batch.swift), publishing it (Replica+Apply.swift).
// Source: Architecture.md, "Invariants", 3. Invariant: answers come out only with their batch, the oldest first.
//
//   add --> in flight --(its commit)----------------------------> takeCommitted --> answers
//              \--(leadership lost)--> orphan --(the log decides)-> takeOrphans --> answers, or retries

internal import Raft
internal import Storage

/// A batch that waits for its commit.
struct ProposedBatch {
    /// An answer that leaves with the commit.
    struct Response {
        let origin: RequestOrigin
        let content: Content
        /// Whether its request must not be executed again.
        var mayHaveChangedState = false

        enum Content {
            case outcome(RequestOutcome)
            /// A keep-alive of this lease succeeded; said as it leaves, for the client counts from then on.
            case renewed(Int64)
        }

        init(to origin: RequestOrigin, _ outcome: RequestOutcome, mayHaveChangedState: Bool = false)
        {
            (self.origin, content) = (origin, .outcome(outcome))
            self.mayHaveChangedState = mayHaveChangedState
        }

        init(to origin: RequestOrigin, renewing lease: Int64) {
            (self.origin, content) = (origin, .renewed(lease))
        }

        var byteCount: Int {
            if case .outcome(.message(let bytes)) = content { bytes.count } else { 0 }
        }
    }

    let index: UInt64
    let term: UInt64
    /// The entry's size.
    let byteCount: Int
    fileprivate(set) var responses: [Response]
    /// Nil if no loop wanted them when the batch was executed, or if they were too many.
    let events: [ChangeEvent]?
    let header: StateHeader
    let changesMembers: Bool
    /// Counted once it is published.
    var operations = KeyOperations()
    /// Told once it is published.
    var expiries: [LeaseExpiry] = []
    /// Their time begins once it is published.
    var grants: [Int64] = []
    /// Requests in it of this member's own clients.
    var callCount = 0
    /// Bytes of the pages that it changes.
    var pageBytes = 0
    /// Bytes of its responses.
    var responseBytes = 0
}

/// The batches whose fate is open.
struct BatchesInFlight {
    /// Of this leadership, oldest first.
    private var batches: [ProposedBatch] = []
    /// Of a leadership that ended, whose fate the log will show; oldest first.
    private var orphans: [ProposedBatch] = []
    /// When the last batch was begun.
    private(set) var lastBegun = Tick(milliseconds: 0)

    var count: Int { batches.count }
    var isEmpty: Bool { batches.isEmpty }
    /// The first and the last entry that waits for its commit here.
    var indexes: ClosedRange<UInt64>? {
        guard let first = batches.first, let last = batches.last else { return nil }
        return first.index...last.index
    }
    /// Bytes of the entries.
    var byteCount: Int { batches.reduce(0) { $0 + $1.byteCount } }
    /// Bytes of the pages that they change, which a follower needs when it applies them.
    var pageBytes: Int { batches.reduce(0) { $0 + $1.pageBytes } }
    var responseBytes: Int { batches.reduce(0) { $0 + $1.responseBytes } }

    /// Requests in them of this member's own clients.
    var callCount: Int { batches.reduce(0) { $0 + $1.callCount } }
    /// How many answers wait for each.
    var responseCounts: [Int] { batches.map(\.responses.count) }

    // MARK: room for another

    /// Whether those that wait for their commit leave room for another batch.
    ///
    /// - Parameter isSoleVoter: this member's own disk is all that they wait for.
    func hasWindow(isSoleVoter: Bool, now: Tick) -> Bool {
        if isSoleVoter { return count < ReplicaLimits.batchesInFlightSoleVoterMax }
        return count < ReplicaLimits.batchesInFlightMax || nextWindow.map { $0 <= now } ?? false
    }

    /// When there is room for another, where others vote and none of these is committed before; nil for never.
    var nextWindow: Tick? {
        guard count < ReplicaLimits.batchesInFlightHighLatencyMax else { return nil }
        return lastBegun.advanced(milliseconds: ReplicaLimits.extraBatchDelayMilliseconds)
    }

    /// A batch is begun, whatever comes of it.
    mutating func begin(now: Tick) { lastBegun = now }

    // MARK: answers

    /// Adds a batch whose entry was proposed.
    mutating func add(_ batch: ProposedBatch) {
        precondition(
            batches.last.map { $0.index < batch.index } ?? true,
            "batch \(batch.index) comes after \(batches.last?.index ?? 0)")
        batches.append(batch)
        batches[count - 1].responseBytes = batch.responses.reduce(0) { $0 + $1.byteCount }
    }

    /// Has answers leave with the first batch that reaches an entry; false if none here does.
    mutating func hold(_ responses: [ProposedBatch.Response], until index: UInt64) -> Bool {
        guard let position = batches.firstIndex(where: { $0.index >= index }) else { return false }
        batches[position].responses += responses
        batches[position].responseBytes += responses.reduce(0) { $0 + $1.byteCount }
        return true
    }

    /// Takes the oldest batch if its entry is committed.
    ///
    /// - Parameter index: what is committed.
    mutating func takeCommitted(through index: UInt64) -> ProposedBatch? {
        guard let first = batches.first, first.index <= index else { return nil }
        return batches.removeFirst()
    }

    // MARK: a leadership that ended

    /// Another member leads, or nobody: the log will show what becomes of these.
    mutating func orphan() {
        orphans += batches
        batches = []
    }

    var hasOrphans: Bool { !orphans.isEmpty }

    /// Takes the orphans that are committed, or never will be, once `last` is; oldest first.
    ///
    /// No entry of an earlier term can follow `last`.
    mutating func takeOrphans(decidedBy last: EntryID) -> [ProposedBatch] {
        let isDecided = { (batch: ProposedBatch) in
            batch.index <= last.index.rawValue || batch.term < last.term.rawValue
        }
        defer { orphans.removeAll(where: isDecided) }
        return orphans.filter(isDecided)
    }

    /// Takes the answers of all, which will not come.
    mutating func takeResponses() -> [ProposedBatch.Response] {
        defer { (orphans, batches) = ([], []) }
        return (orphans + batches).flatMap(\.responses)
    }

    #if SIMULATION
        /// Takes the answers of the newest batch before its commit, for `ServerBug.answeredBeforeCommit`.
        mutating func takeNewestResponses() -> [ProposedBatch.Response] {
            let position = batches.count - 1
            defer { batches[position].responses = [] }
            return batches[position].responses
        }
    #endif
}
