// RevisionReplay.swift: replays a history revision by revision, backtracking after a wrong guess.
// Belongs here: the replay loop, comparing responses. Never here: guesses (RevisionReplay+Gaps.swift).
// Why: a response "claims" a revision if it shows that its call created that revision. A revision that no response
// claims is a gap, and its writer must be guessed. After a contradiction, the search jumps back to the last guess that
// involves the conflicting keys (backjumping), skipping unrelated guesses.

/// The search for the cause of every revision, with the model store that results.
struct RevisionReplay {
    /// A mismatch that stops the replay, and the keys involved.
    struct Contradiction {
        let revision: Int64
        let violation: Violation
        let keys: Footprint
        /// True if no candidate explains a revision; false if a response is wrong.
        var isUnexplained = false
    }

    let history: History
    let keys: KeyTable
    let knowledge: RevisionKnowledge
    /// For each revision, the history index of the write whose response claims it.
    let owners: [Int?]
    let leaseTimeline: LeaseTimeline
    let evidence: GapEvidence
    /// Evidence from watches; nil if `trustsWatches` was false or there are no gaps.
    let watches: WatchEvidence?
    /// Whether the search may assume that a lease expired early.
    let allowsEarlyExpiry: Bool
    /// History indexes of completed calls that claim no revision, sorted by their header revision.
    private let readers: [Int]
    /// For each revision, the index of its first entry in `readers`.
    private let readerStarts: [Int]
    let candidateCalls: CandidateCalls
    /// Keys that any request attaches to a lease.
    let leasedKeys: Footprint

    var store: ModelStore
    private(set) var writers: [Linearization.Writer] = []
    var guesses: [Guess] = []
    var usedCalls: Set<Int> = []
    /// The number of writes and expiries tried so far, which is capped so that hopeless searches terminate.
    var trials = 0

    init(
        history: History, keys: KeyTable, knowledge: RevisionKnowledge, owners: [Int?],
        leaseTimeline: LeaseTimeline, trustsWatches: Bool, allowsEarlyExpiry: Bool
    ) {
        self.history = history
        self.keys = keys
        self.knowledge = knowledge
        self.owners = owners
        self.leaseTimeline = leaseTimeline
        let isGap = owners.enumerated().map { $0.offset > 1 && $0.element == nil }
        evidence = GapEvidence(
            history: history, keys: keys, isGap: isGap, trustsWatches: trustsWatches)
        let hasGaps = isGap.contains(true)
        watches = hasGaps && trustsWatches ? WatchEvidence(history: history, keys: keys) : nil
        self.allowsEarlyExpiry = allowsEarlyExpiry
        store = ModelStore(keys: keys)
        var readers: [Int] = []
        var leased: [Range<Int>] = []
        for (position, operation) in history.operations.enumerated() {
            if let completion = operation.completion {
                let revision = Int(completion.response.revision)
                if owners[revision] != position { readers.append(position) }
            }
            leased += Footprint(leased: operation.request, keys: keys).ranges
        }
        let operations = history.operations
        func revision(_ position: Int) -> Int64 {
            operations[position].completion?.response.revision ?? 0
        }
        readers.sort { (revision($0), $0) < (revision($1), $1) }
        var starts: [Int] = []
        for (index, position) in readers.enumerated() {
            while starts.count <= Int(revision(position)) { starts.append(index) }
        }
        while starts.count <= owners.count { starts.append(readers.count) }
        self.readers = readers
        readerStarts = starts
        candidateCalls = CandidateCalls(history: history, keys: keys)
        leasedKeys = Footprint(leased)
    }

    /// Replays the whole history; returns nil if every revision and response is explained.
    ///
    /// Otherwise returns `undecided` if the search was abandoned, or the contradiction at the highest revision reached.
    mutating func run() -> Violation? {
        let trialsMax = 20 * owners.count + 1_000_000
        var furthest: Contradiction?
        var contradiction = checkReaders(at: 1)
        var revision: Int64 = 2
        while true {
            if let met = contradiction {
                if met.revision > furthest?.revision ?? 0 { furthest = met }
                guard let resumed = backjump(from: met.keys, isUnexplained: met.isUnexplained)
                else { break }
                if trials > trialsMax {
                    return Violation(
                        .undecided,
                        "no valid order found in \(trials) attempts; the search ended at:"
                            + " \(furthest?.violation.description ?? "")")
                }
                contradiction = checkReaders(at: resumed)
                revision = resumed + 1
            } else if revision <= knowledge.maxRevision {
                contradiction = step(to: revision) ?? checkReaders(at: revision)
                revision += 1
            } else {
                return nil
            }
        }
        return furthest?.violation
    }

    private mutating func step(to revision: Int64) -> Contradiction? {
        guard let position = owners[Int(revision)] else { return guess(at: revision) }
        trials += 1
        let operation = history.operations[position]
        let body = store.perform(operation.request)
        if let body, store.revision == revision, body == operation.completion?.response.body {
            writers.append(.operation(position))
            return nil
        }
        store.undo(to: revision - 1)
        return contradiction(operation, expected: body, at: revision)
    }

    /// Compares the model with the watches, and with the responses that carry `revision` without claiming it.
    private mutating func checkReaders(at revision: Int64) -> Contradiction? {
        if let key = watches?.contradiction(store) {
            return Contradiction(
                revision: revision,
                violation: Violation(
                    .response,
                    "\(Describe.bytes(keys.keys[key])) at \(revision) differs from what watches received"
                ),
                keys: Footprint([key..<key + 1]))
        }
        for index in readerStarts[Int(revision)]..<readerStarts[Int(revision) + 1] {
            let operation = history.operations[readers[index]]
            guard let body = operation.completion?.response.body else { continue }
            switch operation.request {
            case .range, .deleteRange, .txn, .put:
                let expected = store.perform(operation.request)
                let changed = store.revision != revision
                if changed { store.undo(to: revision) }
                if changed || expected != body {
                    return contradiction(operation, expected: expected, at: revision)
                }
            case .leaseRevoke(let id):
                guard !store.keys(ofLease: id).isEmpty else { continue }
                let left = store.keys(ofLease: id).map { Describe.bytes(keys.keys[$0]) }
                return Contradiction(
                    revision: revision,
                    violation: Violation(
                        .response, operations: [operation.number],
                        "\(Describe.operation(operation)) completed at revision \(revision),"
                            + " where keys \(Describe.list(left)) are still attached to it"),
                    keys: leasedKeys)
            case .compact, .leaseGrant, .leaseKeepAlive, .leaseTimeToLive: continue
            }
        }
        return nil
    }

    private func contradiction(
        _ operation: Operation, expected: ResponseBody?, at revision: Int64
    ) -> Contradiction {
        let actual = operation.completion?.response.body
        return Contradiction(
            revision: revision,
            violation: Violation(
                .response, operations: [operation.number],
                "\(Describe.operation(operation)) completed at revision \(revision) with"
                    + " \(Describe.difference(actual, expected))"),
            keys: cause(operation.request, expected, actual))
    }

    /// The keys responsible for a mismatch; for a range, only the first key that differs.
    private func cause(
        _ request: Request, _ expected: ResponseBody?, _ actual: ResponseBody?
    ) -> Footprint {
        if case .range(let one)? = expected, case .range(let other)? = actual {
            for (left, right) in zip(one.keyValues, other.keyValues) where left != right {
                let isLeft = left.key.lexicographicallyPrecedes(right.key)
                return Footprint([keys.numbers(in: KeySpan(isLeft ? left.key : right.key))])
            }
            let (few, many) =
                one.keyValues.count < other.keyValues.count
                ? (one.keyValues, other.keyValues) : (other.keyValues, one.keyValues)
            if let extra = many.dropFirst(few.count).first {
                return Footprint([keys.numbers(in: KeySpan(extra.key))])
            }
        }
        return Footprint(request, keys: keys)
    }

    /// Records the cause of the newest revision.
    mutating func note(_ writer: Linearization.Writer) { writers.append(writer) }

    /// Undoes all revisions above `revision`.
    mutating func undo(to revision: Int64) {
        store.undo(to: revision)
        writers.removeLast(max(0, writers.count - Int(revision - 1)))
    }
}
