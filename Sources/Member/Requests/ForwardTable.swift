// ForwardTable.swift: requests that another member carries out for calls of this one.
// Belongs here: sequences, who waits, answers that are ahead of this member's state. Never here: sending.
// Invariant: a request is in the table from when it is sent until its fate is known, or nobody can tell.

internal import DequeModule
internal import Etcd
internal import Raft

/// What this member has forwarded and has no final word on.
struct ForwardTable {
    private struct Sent {
        let request: ReplicaRequest
        let sequence: UInt64
        let leader: UInt64
        /// Whether the log will show what became of it (Replica+Receipts.swift).
        var isTraceable: Bool
        /// Whether it is a light request that was sent beyond the window.
        let isPassing: Bool
        /// Set once the leader's response may never come: the client's error, and from when it is due.
        var doubt: (error: EtcdError, due: Tick)?

        /// What it takes of the window; passing requests take nothing, or they could keep a large one out.
        var windowBytes: Int { isPassing ? 0 : request.cost }

        /// When the client gets that error; a request that the log will decide waits as long as it can.
        var deadline: Tick? { doubt.map { isTraceable ? request.expires : $0.due } }

        func awaitsFence(in term: UInt64) -> Bool {
            isTraceable && doubt != nil && request.sent.term == term && !request.isFence
        }
    }

    private struct Ahead {
        let answer: ForwardedAnswer
        let request: ReplicaRequest

        var cost: Int { answer.byteCount + request.cost }
    }

    /// By sequence, counted from `first`; a gap is a request whose fate is known.
    private var sent = Deque<Sent?>()
    private var first: UInt64
    /// Answers of the leader to what this member has not applied yet.
    private var ahead: [Ahead] = []
    /// What they cost in bytes.
    private(set) var aheadBytes = 0
    /// What requests without a response may cost in bytes.
    var windowBytes = ReplicaLimits.forwardedUnansweredBytesMax
    private(set) var count = 0
    private var traceableCount = 0
    private var passingCount = 0
    /// What the requests that are counted cost in bytes.
    private var byteCount = 0
    /// The member that requests go to now, how many are without its answer, and what they cost.
    private var aim: (leader: UInt64, count: Int, byteCount: Int) = (0, 0, 0)
    /// Frames that no answer has come for: the last sequence of each, and when it was sent.
    private var unanswered: [(last: UInt64, sent: Tick)] = []
    /// Nothing is forwarded before, since the last attempt met nobody who would take it.
    private var pausedUntil = Tick(milliseconds: 0)
    /// No request has to be given up before; nil if none is in doubt.
    private(set) var nextDeadline: Tick?
    /// The members that refuse requests of other terms, by their latest connections.
    private var termCheckers: [UInt64] = []
    /// The log has decided all traceable requests of earlier terms.
    private var settledTerm: UInt64 = 0
    /// A fence that the leader has executed (Replica+Fence.swift), and when another may be sent.
    private var fence: (sequence: UInt64, term: UInt64, index: UInt64)?
    private var nextFence = Tick(milliseconds: 0)
    /// The newest round that the leader was told to have been heard of, and its term.
    private var told = SenderState()

    /// The most light requests that may be in flight beyond the window.
    private static let passingMax = 64

    /// - Parameter seed: differs between starts, so that an answer to what was asked before a restart meets no
    ///   request of now.
    init(seed: UInt64) {
        first = StartNumber.first(seed: seed)
    }

    /// Nobody would take what was sent last: the next attempt is not before `end`.
    mutating func pause(until end: Tick) { pausedUntil = end }

    /// Somebody else may take it.
    mutating func resume() { pausedUntil = Tick(milliseconds: 0) }

    /// Whether that pause lasts.
    func isPaused(now: Tick) -> Bool { now < pausedUntil }

    /// Whether another frame may follow: few large ones cost less than many small ones.
    func maySend(now: Tick) -> Bool {
        let patience = ReplicaLimits.forwardedFramePatienceMilliseconds
        var count = 0
        for frame in unanswered where now.since(frame.sent) < patience { count += 1 }
        return count < ReplicaLimits.forwardedFramesMax
    }

    /// The round to acknowledge with the next frame; 0 if the leader knows already.
    mutating func roundToTell(_ node: RaftNode) -> UInt64 {
        let heard = SenderState(term: node.term.rawValue, round: node.heardRound.rawValue)
        guard heard != told else { return 0 }
        told = heard
        return heard.round
    }

    /// Ends a frame of what was added since the last one.
    mutating func endFrame(now: Tick) {
        let patience = ReplicaLimits.forwardedFramePatienceMilliseconds
        unanswered.removeAll { now.since($0.sent) >= patience }
        unanswered.append((first + UInt64(sent.count) - 1, now))
    }

    /// Whether one more request may be sent.
    ///
    /// Answers that this member is too far behind to give count as well: else they would grow without a bound.
    ///
    /// - Parameter isPassing: whether it is a light request that passes those which wait for the window.
    func admits(_ request: ReplicaRequest, isPassing: Bool = false) -> Bool {
        guard count > 0 || !ahead.isEmpty else { return true }
        let isVital = request.body.kind.isVital
        let reserve = isVital || isPassing ? ReplicaLimits.forwardedVitalReserve : 0
        let share = windowBytes
        // A large one needs half of it at most: smaller ones would else pass it for ever.
        let hasRoom =
            (isPassing
                ? passingCount < Self.passingMax
                : aim.byteCount + min(request.cost, share / 2) <= share)
            && byteCount + aheadBytes + request.cost <= ReplicaLimits.forwardedBytesMax
        return aim.count < ReplicaLimits.forwardedRequestsMax + reserve
            && count < ReplicaLimits.forwardedToAllMax + reserve && (hasRoom || isVital)
    }

    /// Notes who leads: what a former leader never answered is not in the way of this one's.
    mutating func aim(at leader: UInt64) {
        guard leader != aim.leader else { return }
        let requests = sent.compactMap { $0 }.filter { $0.leader == leader }
        aim = (leader, requests.count, requests.reduce(0) { $0 + $1.windowBytes })
        unanswered = []
    }

    mutating func add(_ request: ReplicaRequest, leader: UInt64, isPassing: Bool = false)
        -> ForwardedRequest
    {
        let sequence = first + UInt64(sent.count)
        let isTraceable = termCheckers.contains(leader)
        sent.append(
            Sent(
                request: request, sequence: sequence, leader: leader, isTraceable: isTraceable,
                isPassing: isPassing))
        count += 1
        if isPassing { passingCount += 1 }
        if isTraceable { traceableCount += 1 }
        byteCount += request.cost
        if leader == aim.leader {
            aim.count += 1
            if !isPassing { aim.byteCount += request.cost }
        }
        return ForwardedRequest(
            sequence: sequence, body: request.body, byteCount: request.byteCount,
            encoded: request.encoded, authority: request.authority, isModest: request.isModest,
            isFence: request.isFence, isRetry: request.isRetry, isBurst: request.isBurst,
            needsTermCheck: isTraceable)
    }

    /// Notes what the process at the other end of a new connection does with requests of other terms.
    mutating func connected(to member: UInt64, checksTerm: Bool) {
        termCheckers.removeAll { $0 == member }
        if checksTerm { termCheckers.append(member) }
    }

    private func place(of sequence: UInt64) -> Int? {
        sequence >= first && sequence - first < UInt64(sent.count) ? Int(sequence - first) : nil
    }

    /// The request of a sequence, which then is no longer waited for.
    mutating func take(_ sequence: UInt64) -> ReplicaRequest? {
        guard let place = place(of: sequence), let found = sent[place] else { return nil }
        sent[place] = nil
        forget(found)
        if let frame = unanswered.firstIndex(where: { $0.last >= sequence }) {
            unanswered.remove(at: frame)
        }
        while let oldest = sent.first, oldest == nil {
            sent.removeFirst()
            first += 1
        }
        return found.request
    }

    /// The requests sent to a member that are wanted.
    mutating func takeAll(
        sentTo leader: UInt64, where isWanted: (ReplicaRequest) -> Bool = { _ in true }
    ) -> [ReplicaRequest] {
        unanswered = []
        return takeSent { $0.leader == leader && isWanted($0.request) }
    }

    /// Questions about leases that went to members other than the one that leads now.
    mutating func takeLeaseQuestions(exceptTo leader: UInt64) -> [ReplicaRequest] {
        takeSent { $0.leader != leader && $0.request.body.kind.isLeaseQuestion }
    }

    // MARK: requests whose response may never come

    /// Notes that another member leads: former leaders have until `end` to answer.
    mutating func leaderChanged(to leader: UInt64, until end: Tick) {
        update {
            if $0.leader != leader, $0.doubt == nil { $0.doubt = (.timeoutLeaderFailure, end) }
        }
    }

    /// Notes that the connection to a member broke.
    mutating func connectionLost(to member: UInt64, now: Tick) {
        update { if $0.leader == member { $0.doubt = (.timeoutConnectionLost, now) } }
    }

    /// Notes that a leader cannot tell what became of a request.
    mutating func leaderFailed(_ sequence: UInt64, now: Tick) {
        update(sequence) { $0.doubt = (.timeoutLeaderFailure, now) }
    }

    /// Whether requests of a term need a fence now; the next one is not due before `end`.
    mutating func beginFence(in term: UInt64, now: Tick, until end: Tick) -> Bool {
        guard nextDeadline != nil, now >= nextFence,
            sent.contains(where: { $0?.awaitsFence(in: term) ?? false })
        else { return false }
        nextFence = end
        return true
    }

    /// Notes the leader's response to a fence that was sent in a term.
    mutating func fenced(by answer: ForwardedAnswer, in term: UInt64) {
        // The first one, so that a member that lags does not wait for ever newer ones.
        if fence == nil, case .message = answer.content {
            fence = (answer.sequence, term, answer.index)
        }
    }

    /// The lost requests before a fence, once the log is applied up to its response: they had no effect.
    mutating func takeFenced(applied: UInt64) -> [ReplicaRequest] {
        guard let (sequence, term, index) = fence, index <= applied else { return [] }
        fence = nil
        return takeSent { $0.sequence < sequence && $0.awaitsFence(in: term) }
    }

    /// Notes that the log will not show what became of some requests.
    mutating func loseTrace(where isLost: (ReplicaRequest) -> Bool) {
        // While the leader has an older release, this is called for every entry.
        guard traceableCount > 0 else { return }
        update { if isLost($0.request) { $0.isTraceable = false } }
    }

    mutating func loseTrace(of sequence: UInt64) { update(sequence) { $0.isTraceable = false } }

    /// The traceable requests of earlier terms, once an entry of `term` is applied: they had no effect.
    mutating func takeUnexecuted(before term: UInt64) -> [ReplicaRequest] {
        guard term > settledTerm else { return [] }
        settledTerm = term
        return takeSent { $0.isTraceable && $0.request.sent.term < term }
    }

    /// The requests whose outcome stays unknown, each with the error for its client.
    mutating func takeGivenUp(now: Tick) -> [(origin: RequestOrigin, error: EtcdError)] {
        guard let next = nextDeadline, next <= now else { return [] }
        var givenUp: [(origin: RequestOrigin, error: EtcdError)] = []
        var later = Earliest()
        _ = takeSent { sent in
            guard let doubt = sent.doubt, let deadline = sent.deadline else { return false }
            if deadline > now { later.add(deadline) }
            if deadline <= now { givenUp.append((sent.request.origin, doubt.error)) }
            return deadline <= now
        }
        nextDeadline = later.tick
        return givenUp
    }

    private mutating func update(_ change: (inout Sent) -> Void) {
        nextDeadline = nil
        for place in sent.indices { update(at: place, change) }
    }

    private mutating func update(_ sequence: UInt64, _ change: (inout Sent) -> Void) {
        if let place = place(of: sequence) { update(at: place, change) }
    }

    private mutating func update(at place: Int, _ change: (inout Sent) -> Void) {
        guard var found = sent[place] else { return }
        let wasTraceable = found.isTraceable
        change(&found)
        if wasTraceable, !found.isTraceable { traceableCount -= 1 }
        if let deadline = found.deadline { nextDeadline = min(nextDeadline ?? deadline, deadline) }
        sent[place] = found
    }

    private mutating func takeSent(where isWanted: (Sent) -> Bool) -> [ReplicaRequest] {
        var lost: [ReplicaRequest] = []
        for place in sent.indices {
            guard let found = sent[place], isWanted(found) else { continue }
            lost.append(found.request)
            sent[place] = nil
            forget(found)
        }
        return lost
    }

    private mutating func forget(_ found: Sent) {
        count -= 1
        if found.isPassing { passingCount -= 1 }
        if found.isTraceable { traceableCount -= 1 }
        byteCount -= found.request.cost
        guard found.leader == aim.leader else { return }
        aim.count -= 1
        aim.byteCount -= found.windowBytes
    }

    /// Keeps an answer until its index is applied here.
    mutating func hold(_ answer: ForwardedAnswer, to request: ReplicaRequest) {
        let held = Ahead(answer: answer, request: request)
        aheadBytes += held.cost
        ahead.append(held)
    }

    /// The answers that may be given now, in the order in which they came.
    mutating func release(
        applied: UInt64
    ) -> [(answer: ForwardedAnswer, origin: RequestOrigin)] {
        takeAhead { $0.answer.index <= applied }.map { ($0.answer, $0.request.origin) }
    }

    /// The requests whose answers came and can't be given in time.
    mutating func takeExpired(now: Tick) -> [ReplicaRequest] {
        takeAhead { $0.request.expires <= now }.map(\.request)
    }

    private mutating func takeAhead(where isWanted: (Ahead) -> Bool) -> [Ahead] {
        guard ahead.contains(where: isWanted) else { return [] }
        let taken = ahead.filter(isWanted)
        ahead.removeAll(where: isWanted)
        aheadBytes -= taken.reduce(0) { $0 + $1.cost }
        return taken
    }

    /// Who waits for anything that is not known to have ended.
    mutating func removeAll() -> [RequestOrigin] {
        let origins = sent.compactMap { $0?.request.origin } + ahead.map(\.request.origin)
        first += UInt64(sent.count)
        (sent, ahead, unanswered, count, byteCount, aheadBytes) = ([], [], [], 0, 0, 0)
        (aim.count, aim.byteCount, traceableCount, passingCount) = (0, 0, 0, 0)
        return origins
    }
}

/// Numbers that no start of a member shares with another.
enum StartNumber {
    /// Behind it are 2^32 numbers for one start; seeds that are near each other lead far apart.
    static func first(seed: UInt64) -> UInt64 {
        (seed &* 0x9e37_79b9_7f4a_7c15) >> 1 & ~0xffff_ffff
    }

    /// Whether a number was given out before another one, by the same start.
    static func isEarlier(_ number: UInt64, than other: UInt64) -> Bool {
        number < other && other - number < 1 << 31
    }
}
