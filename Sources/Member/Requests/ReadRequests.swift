// ReadRequests.swift: reads that wait for a read index, and then for that index to be applied.
// Belongs here: the waiters of each round. Never here: sending requests (Replica+Reads.swift), Raft's own rounds.
// Source: thesis §6.4; Rules.md G7. A round is one read index request, shared by many reads and identified by its
// context. Invariant: a read joins only a round that began after the read arrived.

internal import Etcd
internal import Raft

/// A read or a response that waits for a read index.
enum ReadWaiter {
    /// A caller that wants to read the published state.
    case reader(RequestOrigin)
    /// A response that waits until leadership is confirmed and index `after` is applied; void if leadership is lost.
    case response(ProposedBatch.Response, after: LogIndex)

    /// The caller to notify on failure.
    var origin: RequestOrigin {
        switch self {
        case .reader(let origin): origin
        case .response(let response, _): response.origin
        }
    }

    /// The index that has to be applied in addition to the read index.
    fileprivate var requiredIndex: LogIndex {
        if case .response(_, let index) = self { index } else { .zero }
    }
}

/// The linearizable reads of one member that may not be served yet.
struct ReadRequests {
    private struct Round {
        let context: ReadContext
        let waiters: [ReadWaiter]
        let since: Tick
    }

    /// Waiters that are in no round: new ones, and those whose round failed.
    private var waiting: [ReadWaiter] = []
    private var rounds: [Round] = []
    /// Waiters that have their read index and wait for it to be applied.
    private var indexed: [(index: LogIndex, waiters: [ReadWaiter])] = []
    private var counter: UInt64
    private var pausedUntil = Tick(milliseconds: 0)
    /// The current timeout of a read index request.
    private var retryMilliseconds = ReplicaLimits.readRetryMilliseconds
    private(set) var coalescer = Coalescer()
    /// When another member last requested a read index or forwarded a request.
    private var lastPeerRequest = Tick(milliseconds: 0)
    /// When a leader stops waiting for peers' requests to confirm its leadership, and sends heartbeats instead.
    private(set) var peerWaitDeadline: Tick?
    /// After such a wait times out, reads do not wait for peer requests again until this time.
    private var peerWaitDisabledUntil = Tick(milliseconds: 0)

    /// - Parameter seed: differs between starts, so that a response from before a restart matches no new context.
    init(seed: UInt64) {
        counter = StartNumber.first(seed: seed)
    }

    var isAtRoundLimit: Bool { rounds.count >= ReplicaLimits.readRoundsMax }

    /// When the oldest round counts as lost; nil if no round is in flight.
    var nextRetry: Tick? {
        rounds.first.map { $0.since.advanced(milliseconds: retryMilliseconds) }
    }

    /// The number of waiters that are not in a round yet.
    var waitingCount: Int { waiting.count }

    /// The number of responses, and of rounds of reads, that wait for an entry to be applied.
    var dependentCount: Int { indexed.count }

    /// The number of waiters that have no read index yet.
    var unconfirmedCount: Int { rounds.reduce(waiting.count) { $0 + $1.waiters.count } }

    /// Bytes of the waiting responses; linear in the number of waiters.
    var responseBytes: Int {
        let groups = [waiting] + rounds.map(\.waiters) + indexed.map(\.waiters)
        var bytes = 0
        for case .response(let response, _) in groups.joined() { bytes += response.byteCount }
        return bytes
    }

    mutating func add(_ waiter: ReadWaiter) { waiting.append(waiter) }

    mutating func notePeerRequest(now: Tick) { lastPeerRequest = now }

    /// Returns whether a leader should wait for its peers' requests, rather than heartbeats, to confirm its leadership.
    ///
    /// That pays off only while peers send requests often. A small group of reads never waits: at such a low load,
    /// heartbeats cost little and only latency matters.
    func mayWaitForPeerRequests(now: Tick) -> Bool {
        coalescer.lastGroupSize >= ReplicaLimits.coalescingMin && now >= peerWaitDisabledUntil
            && now.since(lastPeerRequest) <= ReplicaLimits.peerRequestWaitMilliseconds
    }

    /// Starts the timeout for a round that waits to be confirmed by peer requests.
    mutating func waitForPeerRequests(now: Tick) {
        peerWaitDeadline = now.advanced(milliseconds: ReplicaLimits.peerRequestWaitMilliseconds)
    }

    /// Returns whether the wait for peer requests has timed out, and if so disables such waits for a while.
    mutating func takePeerWaitTimeout(now: Tick) -> Bool {
        guard let moment = peerWaitDeadline, moment <= now else { return false }
        peerWaitDeadline = nil
        peerWaitDisabledUntil = now.advanced(
            milliseconds: ReplicaLimits.peerRequestBackoffMilliseconds)
        return true
    }

    /// Starts a round for all waiting reads and returns its new context; nil if there are none or they must wait
    /// longer.
    ///
    /// - Parameter begun: the number of linearizable reads begun since startup.
    mutating func beginRound(begun: Int, now: Tick) -> ReadContext? {
        guard !waiting.isEmpty, rounds.count < ReplicaLimits.readRoundsMax, now >= pausedUntil,
            !coalescer.delays(begun: begun, now: now)
        else { return nil }
        counter += 1
        coalescer.sent(begun: begun)
        let context = ReadContext(counter)
        rounds.append(Round(context: context, waiters: waiting, since: now))
        waiting = []
        return context
    }

    /// Records the read index of a round; an abandoned context is ignored.
    mutating func resolve(_ context: ReadContext, index: LogIndex, begun: Int, now: Tick) {
        guard let position = rounds.firstIndex(where: { $0.context == context }) else { return }
        coalescer.responseReceived(begun: begun, now: now)
        retryMilliseconds = ReplicaLimits.readRetryMilliseconds
        peerWaitDeadline = nil
        let waiters = rounds.remove(at: position).waiters
        guard waiters.contains(where: { $0.requiredIndex > index }) else {
            return indexed.append((index, waiters))
        }
        for waiter in waiters { indexed.append((max(index, waiter.requiredIndex), [waiter])) }
    }

    /// Requeues the reads of a failed round, and starts no new round before `pause`.
    mutating func failed(_ context: ReadContext, pause: Tick) {
        guard let position = rounds.firstIndex(where: { $0.context == context }) else { return }
        waiting = rounds.remove(at: position).waiters + waiting
        pausedUntil = pause
    }

    /// Requeues the reads of all rounds in flight, because the leader has changed or is unreachable.
    mutating func restartRounds() {
        waiting = rounds.flatMap(\.waiters) + waiting
        rounds = []
        peerWaitDeadline = nil
        pausedUntil = Tick(milliseconds: 0)
        retryMilliseconds = ReplicaLimits.readRetryMilliseconds
    }

    /// Requeues the reads of rounds whose request or response is presumed lost.
    mutating func expireRounds(now: Tick) {
        while let moment = nextRetry, moment <= now {
            waiting = rounds.removeFirst().waiters + waiting
            retryMilliseconds = min(2 * retryMilliseconds, ReplicaLimits.readRetryMillisecondsMax)
        }
    }

    /// Takes the waiters whose index is at most `applied`.
    mutating func release(applied: LogIndex) -> [ReadWaiter] {
        #if SIMULATION
            if ServerBug.readBeforeApplied.isPlanted {
                defer { indexed = [] }
                return indexed.flatMap(\.waiters)
            }
        #endif
        guard indexed.contains(where: { $0.index <= applied }) else { return [] }
        var ready: [ReadWaiter] = []
        for read in indexed where read.index <= applied { ready += read.waiters }
        indexed.removeAll { $0.index <= applied }
        indexed.releaseSpareCapacity()
        return ready
    }

    /// Takes the waiting responses after leadership is lost; the reads are requeued.
    mutating func takeResponses() -> [ProposedBatch.Response] {
        let all = removeAll()
        var responses: [ProposedBatch.Response] = []
        for waiter in all {
            switch waiter {
            case .reader: waiting.append(waiter)
            case .response(let response, _): responses.append(response)
            }
        }
        return responses
    }

    mutating func removeAll() -> [ReadWaiter] {
        let all = indexed.flatMap(\.waiters) + rounds.flatMap(\.waiters) + waiting
        indexed = []
        rounds = []
        waiting = []
        return all
    }
}
