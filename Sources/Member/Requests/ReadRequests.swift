// ReadRequests.swift: reads on their way to an index, and from there to the applied state.
// Belongs here: who waits for which round. Never here: asking (Replica+Reads.swift), Raft's own rounds.
// Source: thesis §6.4; Rules.md G7. Invariant: a read joins only a context made after it came.

internal import Etcd
internal import Raft

/// What waits for a read index.
enum ReadWaiter {
    /// Whoever wants to read the published state.
    case reader(RequestOrigin)
    /// An answer that rests on this member leading, and on the entries up to an index; void once it leads no more.
    case response(ProposedBatch.Response, after: UInt64)

    /// Who is told if nothing comes of it.
    var origin: RequestOrigin {
        switch self {
        case .reader(let origin): origin
        case .response(let response, _): response.origin
        }
    }

    /// The index that has to be applied besides that of the read.
    fileprivate var requiredIndex: UInt64 {
        if case .response(_, let index) = self { index } else { 0 }
    }
}

/// The linearizable reads of one member that may not be served yet.
struct ReadRequests {
    private struct Round {
        let context: ReadContext
        let waiters: [ReadWaiter]
        let since: Tick
    }

    /// Came and were not asked for yet, or asked in vain.
    private var waiting: [ReadWaiter] = []
    private var rounds: [Round] = []
    /// Have their index and wait until it is applied.
    private var indexed: [(index: UInt64, waiters: [ReadWaiter])] = []
    private var counter: UInt64
    private var pausedUntil = Tick(milliseconds: 0)
    /// How long an answer may take, in milliseconds.
    private var retryMilliseconds = ReplicaLimits.readRetryMilliseconds
    private(set) var coalescer = Coalescer()
    /// When the other members were last heard asking.
    private var lastPeerRequest = Tick(milliseconds: 0)
    /// When a leader's own reads wait no longer for other members' questions.
    private(set) var peerWaitDeadline: Tick?
    /// Those came too late: they are not relied on before.
    private var peerWaitDisabledUntil = Tick(milliseconds: 0)

    /// - Parameter seed: differs between starts, so that no context is ever used twice.
    init(seed: UInt64) {
        counter = StartNumber.first(seed: seed)
    }

    /// Whether as many rounds are under way as may be.
    var isAtRoundLimit: Bool { rounds.count >= ReplicaLimits.readRoundsMax }

    /// When the oldest question counts as lost; nil if nothing is asked.
    var nextRetry: Tick? {
        rounds.first.map { $0.since.advanced(milliseconds: retryMilliseconds) }
    }

    /// How many reads wait to be asked for.
    var waitingCount: Int { waiting.count }

    /// Bytes of the responses that wait here; it visits every waiter.
    var responseBytes: Int {
        let groups = [waiting] + rounds.map(\.waiters) + indexed.map(\.waiters)
        var bytes = 0
        for case .response(let response, _) in groups.joined() { bytes += response.byteCount }
        return bytes
    }

    mutating func add(_ waiter: ReadWaiter) { waiting.append(waiter) }

    /// Another member asked for a read index.
    mutating func notePeerRequest(now: Tick) { lastPeerRequest = now }

    /// Whether others ask so often that their next questions will confirm a group of a leader's own reads.
    ///
    /// Few reads never wait for that: what they cost is little, and their latency is all there is to gain.
    func mayWaitForPeerRequests(now: Tick) -> Bool {
        coalescer.last >= ReplicaLimits.coalescingMin && now >= peerWaitDisabledUntil
            && now.since(lastPeerRequest) <= ReplicaLimits.peerRequestWaitMilliseconds
    }

    /// The reads just asked for wait for other members' questions.
    mutating func waitForPeerRequests(now: Tick) {
        peerWaitDeadline = now.advanced(milliseconds: ReplicaLimits.peerRequestWaitMilliseconds)
    }

    /// Whether that took too long.
    mutating func takePeerWaitTimeout(now: Tick) -> Bool {
        guard let moment = peerWaitDeadline, moment <= now else { return false }
        peerWaitDeadline = nil
        peerWaitDisabledUntil = now.advanced(milliseconds: ReplicaLimits.peerRequestBackoffMilliseconds)
        return true
    }

    /// A fresh context for everything that waits; nil if nothing does, or enough is under way.
    ///
    /// - Parameter begun: linearizable reads that clients have begun since the start.
    mutating func beginRound(begun: Int, now: Tick) -> ReadContext? {
        guard !waiting.isEmpty, rounds.count < ReplicaLimits.readRoundsMax, now >= pausedUntil,
            !coalescer.holds(begun: begun, now: now)
        else { return nil }
        counter += 1
        coalescer.sent(begun: begun)
        let context = ReadContext(counter)
        rounds.append(Round(context: context, waiters: waiting, since: now))
        waiting = []
        return context
    }

    /// Notes the index of a context; one that was given up meanwhile is passed over.
    ///
    /// - Parameter begun: as for `beginRound`.
    mutating func resolve(_ context: ReadContext, index: UInt64, begun: Int, now: Tick) {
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

    /// Lets the reads of a context wait for another one, not before `pause`.
    mutating func failed(_ context: ReadContext, pause: Tick) {
        guard let position = rounds.firstIndex(where: { $0.context == context }) else { return }
        waiting = rounds.remove(at: position).waiters + waiting
        pausedUntil = pause
    }

    /// Lets all reads that were asked for wait for another context: who was asked leads no more, or can't be heard.
    mutating func restartRounds() {
        waiting = rounds.flatMap(\.waiters) + waiting
        rounds = []
        peerWaitDeadline = nil
        pausedUntil = Tick(milliseconds: 0)
        retryMilliseconds = ReplicaLimits.readRetryMilliseconds
    }

    /// Gives up contexts whose question or answer must have been lost.
    mutating func expireRounds(now: Tick) {
        while let moment = nextRetry, moment <= now {
            waiting = rounds.removeFirst().waiters + waiting
            retryMilliseconds = min(2 * retryMilliseconds, ReplicaLimits.readRetryMillisecondsMax)
        }
    }

    /// The reads that may be served once `applied` is.
    mutating func release(applied: UInt64) -> [ReadWaiter] {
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
        return ready
    }

    /// Takes out the answers of a leader that is none any more; the reads stay.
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

    /// Takes out everything.
    mutating func removeAll() -> [ReadWaiter] {
        let all = indexed.flatMap(\.waiters) + rounds.flatMap(\.waiters) + waiting
        (indexed, rounds, waiting) = ([], [], [])
        return all
    }
}
