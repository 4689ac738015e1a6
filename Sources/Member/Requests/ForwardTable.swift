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
        let bypassesWindow: Bool
        /// Set once the leader's response may never come: the client's error, and from when it is due.
        var pendingFailure: (error: EtcdError, due: Tick)?

        /// What it takes of the window; passing requests take nothing, or they could keep a large one out.
        var windowBytes: Int { bypassesWindow ? 0 : request.cost }

        /// When the client gets that error; a request that the log will decide waits as long as it can.
        var deadline: Tick? { pendingFailure.map { isTraceable ? request.expires : $0.due } }

        func awaitsFence(in term: UInt64) -> Bool {
            isTraceable && pendingFailure != nil && request.sent.term == term && !request.isFence
        }
    }

    private struct HeldResponse {
        let response: ForwardedResponse
        let request: ReplicaRequest

        var cost: Int { response.byteCount + request.cost }
    }

    /// By sequence, counted from `first`; a gap is a request whose fate is known.
    private var sent = Deque<Sent?>()
    private var first: UInt64
    /// Answers of the leader to what this member has not applied yet.
    private var heldResponses: [HeldResponse] = []
    /// What they cost in bytes.
    private(set) var heldBytes = 0
    /// What requests without a response may cost in bytes.
    var windowBytes = ReplicaLimits.forwardedUnacknowledgedBytesMax
    private(set) var count = 0
    private var traceableCount = 0
    private var bypassCount = 0
    /// What the requests that are counted cost in bytes.
    private var byteCount = 0
    /// The member that requests go to now, how many are without its answer, and what they cost.
    private var target: (leader: UInt64, count: Int, byteCount: Int) = (0, 0, 0)
    /// Frames that no answer has come for: the last sequence of each, and when it was sent.
    private var unacknowledgedFrames: [(last: UInt64, sent: Tick)] = []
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
    private var lastReported = SenderState()

    /// The most light requests that may be in flight beyond the window.
    private static let bypassMax = 64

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
        let timeout = ReplicaLimits.forwardedFrameTimeoutMilliseconds
        var count = 0
        for frame in unacknowledgedFrames where now.since(frame.sent) < timeout { count += 1 }
        return count < ReplicaLimits.forwardedFramesMax
    }

    /// The round to acknowledge with the next frame; 0 if the leader knows already.
    mutating func roundToReport(_ node: RaftNode) -> UInt64 {
        let heard = SenderState(term: node.term.rawValue, round: node.heardRound.rawValue)
        guard heard != lastReported else { return 0 }
        lastReported = heard
        return heard.round
    }

    /// Ends a frame of what was added since the last one.
    mutating func endFrame(now: Tick) {
        let timeout = ReplicaLimits.forwardedFrameTimeoutMilliseconds
        unacknowledgedFrames.removeAll { now.since($0.sent) >= timeout }
        unacknowledgedFrames.append((first + UInt64(sent.count) - 1, now))
    }

    /// Whether one more request may be sent.
    ///
    /// Answers that this member is too far behind to give count as well: else they would grow without a bound.
    ///
    /// - Parameter bypassesWindow: whether it is a light request that passes those which wait for the window.
    func admits(_ request: ReplicaRequest, bypassesWindow: Bool = false) -> Bool {
        guard count > 0 || !heldResponses.isEmpty else { return true }
        let isHighPriority = request.body.kind.isHighPriority
        let reserve = isHighPriority || bypassesWindow ? ReplicaLimits.forwardedHighPriorityReserve : 0
        let share = windowBytes
        // A large one needs half of it at most: smaller ones would else pass it for ever.
        let fits =
            (bypassesWindow
                ? bypassCount < Self.bypassMax
                : target.byteCount + min(request.cost, share / 2) <= share)
            && byteCount + heldBytes + request.cost <= ReplicaLimits.forwardedBytesMax
        return target.count < ReplicaLimits.forwardedRequestsMax + reserve
            && count < ReplicaLimits.forwardedToAllMax + reserve && (fits || isHighPriority)
    }

    /// Notes who leads: what a former leader never answered is not in the way of this one's.
    mutating func setTarget(to leader: UInt64) {
        guard leader != target.leader else { return }
        let requests = sent.compactMap { $0 }.filter { $0.leader == leader }
        target = (leader, requests.count, requests.reduce(0) { $0 + $1.windowBytes })
        unacknowledgedFrames = []
    }

    mutating func add(_ request: ReplicaRequest, leader: UInt64, bypassesWindow: Bool = false)
        -> ForwardedRequest
    {
        let sequence = first + UInt64(sent.count)
        let isTraceable = termCheckers.contains(leader)
        sent.append(
            Sent(
                request: request, sequence: sequence, leader: leader, isTraceable: isTraceable,
                bypassesWindow: bypassesWindow))
        count += 1
        if bypassesWindow { bypassCount += 1 }
        if isTraceable { traceableCount += 1 }
        byteCount += request.cost
        if leader == target.leader {
            target.count += 1
            if !bypassesWindow { target.byteCount += request.cost }
        }
        return ForwardedRequest(
            sequence: sequence, body: request.body, byteCount: request.byteCount,
            encoded: request.encoded, principal: request.principal, isLightlyLoaded: request.isLightlyLoaded,
            isFence: request.isFence, isRetry: request.isRetry, isBurst: request.isBurst,
            needsTermCheck: isTraceable)
    }

    /// Notes what the process at the other end of a new connection does with requests of other terms.
    mutating func connected(to member: UInt64, checksTerm: Bool) {
        termCheckers.removeAll { $0 == member }
        if checksTerm { termCheckers.append(member) }
    }

    private func position(of sequence: UInt64) -> Int? {
        sequence >= first && sequence - first < UInt64(sent.count) ? Int(sequence - first) : nil
    }

    /// The request of a sequence, which then is no longer waited for.
    mutating func take(_ sequence: UInt64) -> ReplicaRequest? {
        guard let position = position(of: sequence), let found = sent[position] else { return nil }
        sent[position] = nil
        forget(found)
        if let frame = unacknowledgedFrames.firstIndex(where: { $0.last >= sequence }) {
            unacknowledgedFrames.remove(at: frame)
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
        unacknowledgedFrames = []
        return takeSent { $0.leader == leader && isWanted($0.request) }
    }

    /// Questions about leases that went to members other than the one that leads now.
    mutating func takeLeaseQueries(exceptTo leader: UInt64) -> [ReplicaRequest] {
        takeSent { $0.leader != leader && $0.request.body.kind.isLeaseQuery }
    }

    // MARK: requests whose response may never come

    /// Notes that another member leads: former leaders have until `end` to answer.
    mutating func leaderChanged(to leader: UInt64, until end: Tick) {
        update {
            if $0.leader != leader, $0.pendingFailure == nil { $0.pendingFailure = (.timeoutLeaderFailure, end) }
        }
    }

    /// Notes that the connection to a member broke.
    mutating func connectionLost(to member: UInt64, now: Tick) {
        update { if $0.leader == member { $0.pendingFailure = (.timeoutConnectionLost, now) } }
    }

    /// Notes that a leader cannot tell what became of a request.
    mutating func leaderFailed(_ sequence: UInt64, now: Tick) {
        update(sequence) { $0.pendingFailure = (.timeoutLeaderFailure, now) }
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
    mutating func fenced(by response: ForwardedResponse, in term: UInt64) {
        // The first one, so that a member that lags does not wait for ever newer ones.
        if fence == nil, case .message = response.content {
            fence = (response.sequence, term, response.index)
        }
    }

    /// The lost requests before a fence, once the log is applied up to its response: they had no effect.
    mutating func takeFenced(applied: UInt64) -> [ReplicaRequest] {
        guard let (sequence, term, index) = fence, index <= applied else { return [] }
        fence = nil
        return takeSent { $0.sequence < sequence && $0.awaitsFence(in: term) }
    }

    /// Notes that the log will not show what became of some requests.
    mutating func markUntraceable(where isLost: (ReplicaRequest) -> Bool) {
        // While the leader has an older release, this is called for every entry.
        guard traceableCount > 0 else { return }
        update { if isLost($0.request) { $0.isTraceable = false } }
    }

    mutating func markUntraceable(of sequence: UInt64) { update(sequence) { $0.isTraceable = false } }

    /// The traceable requests of earlier terms, once an entry of `term` is applied: they had no effect.
    mutating func takeUnexecuted(before term: UInt64) -> [ReplicaRequest] {
        guard term > settledTerm else { return [] }
        settledTerm = term
        return takeSent { $0.isTraceable && $0.request.sent.term < term }
    }

    /// The requests whose outcome stays unknown, each with the error for its client.
    mutating func takeFailed(now: Tick) -> [(origin: RequestOrigin, error: EtcdError)] {
        guard let next = nextDeadline, next <= now else { return [] }
        var failed: [(origin: RequestOrigin, error: EtcdError)] = []
        var later = EarliestDeadline()
        _ = takeSent { sent in
            guard let pendingFailure = sent.pendingFailure, let deadline = sent.deadline else { return false }
            if deadline > now { later.add(deadline) }
            if deadline <= now { failed.append((sent.request.origin, pendingFailure.error)) }
            return deadline <= now
        }
        nextDeadline = later.tick
        return failed
    }

    private mutating func update(_ change: (inout Sent) -> Void) {
        nextDeadline = nil
        for position in sent.indices { update(at: position, change) }
    }

    private mutating func update(_ sequence: UInt64, _ change: (inout Sent) -> Void) {
        if let position = position(of: sequence) { update(at: position, change) }
    }

    private mutating func update(at position: Int, _ change: (inout Sent) -> Void) {
        guard var found = sent[position] else { return }
        let wasTraceable = found.isTraceable
        change(&found)
        if wasTraceable, !found.isTraceable { traceableCount -= 1 }
        if let deadline = found.deadline { nextDeadline = min(nextDeadline ?? deadline, deadline) }
        sent[position] = found
    }

    private mutating func takeSent(where isWanted: (Sent) -> Bool) -> [ReplicaRequest] {
        var lost: [ReplicaRequest] = []
        for position in sent.indices {
            guard let found = sent[position], isWanted(found) else { continue }
            lost.append(found.request)
            sent[position] = nil
            forget(found)
        }
        return lost
    }

    private mutating func forget(_ found: Sent) {
        count -= 1
        if found.bypassesWindow { bypassCount -= 1 }
        if found.isTraceable { traceableCount -= 1 }
        byteCount -= found.request.cost
        guard found.leader == target.leader else { return }
        target.count -= 1
        target.byteCount -= found.windowBytes
    }

    /// Keeps an answer until its index is applied here.
    mutating func hold(_ response: ForwardedResponse, to request: ReplicaRequest) {
        let held = HeldResponse(response: response, request: request)
        heldBytes += held.cost
        heldResponses.append(held)
    }

    /// The answers that may be given now, in the order in which they came.
    mutating func release(
        applied: UInt64
    ) -> [(response: ForwardedResponse, origin: RequestOrigin)] {
        takeHeld { $0.response.index <= applied }.map { ($0.response, $0.request.origin) }
    }

    /// The requests whose answers came and can't be given in time.
    mutating func takeExpired(now: Tick) -> [ReplicaRequest] {
        takeHeld { $0.request.expires <= now }.map(\.request)
    }

    private mutating func takeHeld(where isWanted: (HeldResponse) -> Bool) -> [HeldResponse] {
        guard heldResponses.contains(where: isWanted) else { return [] }
        let taken = heldResponses.filter(isWanted)
        heldResponses.removeAll(where: isWanted)
        heldBytes -= taken.reduce(0) { $0 + $1.cost }
        return taken
    }

    /// Who waits for anything that is not known to have ended.
    mutating func removeAll() -> [RequestOrigin] {
        let origins = sent.compactMap { $0?.request.origin } + heldResponses.map(\.request.origin)
        first += UInt64(sent.count)
        (sent, heldResponses, unacknowledgedFrames, count, byteCount, heldBytes) = ([], [], [], 0, 0, 0)
        (target.count, target.byteCount, traceableCount, bypassCount) = (0, 0, 0, 0)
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
