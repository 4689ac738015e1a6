// ReadIndex.swift: reads that wait for the leader to confirm its leadership.
// Belongs here: rounds, and assigning reads to them. Never here: sending (RaftNode+Reads.swift).
// Source: thesis §6.4. Invariant: a read is confirmed only by a round that began after the read arrived.

/// The unique ID of a read index request.
///
/// A member must never reuse a context, even for a retry or after a restart: a late response to the first request would
/// give the second a stale index.
public struct ReadContext: Hashable, Sendable {
    /// The ID, for example a counter whose high bits are chosen randomly at startup.
    public let rawValue: UInt64

    /// Makes a context.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// The number of a round of leadership confirmation, counted from 1 in each term.
///
/// A round begins with heartbeats, or is quiet: the leader piggybacks the number on its responses, and followers echo
/// it in their next requests. Either way, an acknowledgment was sent after the round began.
public struct ReadRound: Hashable, Comparable, Sendable {
    /// The number on the wire.
    public let rawValue: UInt64

    /// Before the first round.
    public static let zero = ReadRound(0)

    /// Creates a round from its number.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    /// The round after this one.
    public var next: ReadRound { ReadRound(rawValue + 1) }

    /// Orders rounds by the time they began.
    public static func < (left: ReadRound, right: ReadRound) -> Bool {
        left.rawValue < right.rawValue
    }
}

/// The newest read round that a member has received from the leader of a term.
struct HeardRound: Sendable {
    private var term = Term.zero
    private var newest = ReadRound.zero

    mutating func record(_ round: ReadRound, in term: Term) {
        newest = term == self.term ? max(newest, round) : round
        self.term = term
    }

    /// The round to echo to the leader of `term`; zero if that leader has sent none.
    func round(in term: Term) -> ReadRound { term == self.term ? newest : .zero }
}

/// The reads that a leader has received and not yet confirmed.
struct ReadQueue: Sendable {
    struct Request: Equatable, Sendable {
        var member: MemberID
        var context: ReadContext
    }

    /// A read with the commit index at the start of its round.
    struct InRound: Equatable, Sendable {
        var request: Request
        var round: ReadRound
        var index: LogIndex
    }

    private(set) var latestRound = ReadRound.zero

    /// Whether reads wait for the newest round, and no heartbeats were sent for it.
    private(set) var isQuiet = false

    /// Reads that are not yet assigned to a round.
    private var waiting: [Request] = []

    /// Reads that are assigned to a round, sorted by round.
    private var inRound: [InRound] = []

    var count: Int { waiting.count + inRound.count }
    var hasWaiting: Bool { !waiting.isEmpty }
    var hasRoundUnderway: Bool { !inRound.isEmpty }

    mutating func add(_ request: Request) {
        #if SIMULATION
            if RaftBug.readJoinsRound.isPlanted, let last = inRound.last {
                return inRound.append(
                    InRound(request: request, round: last.round, index: last.index))
            }
        #endif
        waiting.append(request)
    }

    /// Begins a round; with `takingWaiting`, all waiting reads join it.
    mutating func beginRound(
        commit: LogIndex, takingWaiting: Bool, isQuiet: Bool = false
    ) -> ReadRound {
        latestRound = latestRound.next
        self.isQuiet = isQuiet
        if takingWaiting {
            for request in waiting {
                inRound.append(InRound(request: request, round: latestRound, index: commit))
            }
            waiting.removeAll(keepingCapacity: true)
        }
        return latestRound
    }

    /// Removes and returns the reads of all rounds through `round`, which a quorum has acknowledged.
    mutating func confirm(through round: ReadRound) -> [InRound] {
        var confirmed = 0
        while confirmed < inRound.count, inRound[confirmed].round <= round { confirmed += 1 }
        guard confirmed > 0 else { return [] }
        let result = Array(inRound[..<confirmed])
        inRound.removeFirst(confirmed)
        if inRound.isEmpty { isQuiet = false }
        return result
    }

    /// Removes and returns all reads, oldest first.
    mutating func removeAll() -> [Request] {
        let all = inRound.map(\.request) + waiting
        isQuiet = false
        inRound.removeAll()
        waiting.removeAll()
        return all
    }
}
