// ForwardTable.swift: requests that this member has forwarded to a leader.
// Belongs here: sequence numbers, frames, flow control, responses and when to deliver them. Never here: sending.

internal import Calls
internal import Etcd
internal import Raft

/// The forwarded requests whose outcome has not been delivered yet.
///
/// The leader's response may never come if the connection breaks or the leader changes. A request is *traceable* if
/// this member can then learn from the committed log whether it was executed (Forwarder.swift). If the leader
/// stays, this member must also send a *fence*, a barrier request after which the leader refuses everything that this
/// member sent earlier (Replica+Fence.swift). A *light* request is a small one on a few single keys
/// (`ReplicaRequest.isLight`).
///
/// Invariants:
/// - A write stays in the table until its outcome is known, the outcome can no longer be learned, or it times out.
/// - A request leaves the table once, and its sequence is never reused, so a late response matches nothing.
/// - A write is handed back for resending only if it was refused, never sent, or proved unexecuted by the log.
/// - A response is held until its index is applied locally, so that the client's next read here sees that state. Only a
///   successful lease renewal is delivered at once. "Lease not found" is held, because the client could otherwise still
///   read the lease's keys here.
struct ForwardTable {
    /// The replica's next step after a response from the leader.
    enum Step {
        case deliver(to: RequestOrigin, dependingOn: LogIndex)
        case requeue(ReplicaRequest)
        case requeueRefused(ReplicaRequest)
        case resendFenced
    }

    private struct Sent {
        let request: ReplicaRequest
        let sequence: UInt64
        let leader: MemberID
        var isTraceable: Bool
        /// Whether this is a light request that was sent although the flow-control window was full.
        let bypassesWindow: Bool
        /// Set once the leader's response may never come: the error for the client, and when it is due.
        var pendingFailure: (error: EtcdError, due: Tick)?

        /// The bytes charged to the window; 0 if `bypassesWindow`, so that light requests cannot starve large ones.
        var windowBytes: Int { bypassesWindow ? 0 : request.cost }

        /// When the client gets `pendingFailure`; a traceable request waits until it expires.
        var deadline: Tick? { pendingFailure.map { isTraceable ? request.expires : $0.due } }

        func awaitsFence(in term: Term) -> Bool {
            isTraceable && pendingFailure != nil && request.sent.term == term && !request.isFence
        }
    }

    private struct HeldResponse {
        let response: ForwardedResponse
        let request: ReplicaRequest

        var cost: Int { response.byteCount + request.cost }
    }

    /// The requests whose outcome is unknown.
    private var sent: SequenceTable<Sent>
    /// Responses whose log index this member has not applied yet.
    private var heldResponses: [HeldResponse] = []
    private var heldBytes = 0
    /// The flow-control window: the maximum bytes of requests that await a response.
    private var windowBytes = ReplicaLimits.forwardedUnacknowledgedBytesMax
    private var traceableCount = 0
    private var bypassCount = 0
    private var bypassCountsByConnection: [UInt64: Int] = [:]
    /// The total cost of the requests in `sent`.
    private var byteCount = 0
    /// The current leader, with the number and bytes of the requests that await its response.
    private var target: (leader: MemberID, count: Int, byteCount: Int) = (.nobody, 0, 0)
    /// Frames without any response yet: the last sequence of each, and when it was sent.
    private var unacknowledgedFrames: [(last: UInt64, sent: Tick)] = []
    /// Forwarding pauses until this time, because a request was refused or could not be sent.
    private var pausedUntil = Tick(milliseconds: 0)
    /// The earliest time at which a request may have to be failed; nil if no request has a pending failure.
    private(set) var nextDeadline: Tick?
    /// The members that announced, on their latest connection, that they refuse requests sent in another term.
    private var termCheckingMembers: [MemberID] = []
    /// Every traceable request that was sent before this term has been resolved from the log.
    private var settledTerm: Term = .zero
    /// The fence that the leader has executed and whose index is not applied here yet.
    private var fence: (sequence: UInt64, term: Term, index: LogIndex)?
    private var nextFenceAt = Tick(milliseconds: 0)
    /// The term and the round of read index confirmation that this member last acknowledged to the leader.
    private var lastReported = SenderState()

    /// The most light requests that may be in flight beyond the window.
    private static let bypassMax = 64
    /// A connection with this many of them gets no more once half of the slots are taken, because they may be slow.
    private static let bypassShare = 8

    /// - Parameter seed: differs between starts, so that a response from before a restart matches no new request.
    init(seed: UInt64) {
        sent = SequenceTable(first: StartNumber.first(seed: seed))
    }

    var count: Int { sent.count }

    var allocatedBytes: Int { sent.allocatedBytes }

    mutating func pause(until end: Tick) { pausedUntil = end }

    mutating func resume() { pausedUntil = Tick(milliseconds: 0) }

    func isPaused(now: Tick) -> Bool { now < pausedUntil }

    /// Returns whether another frame may be sent; a few large frames cost less than many small ones.
    func maySend(now: Tick) -> Bool {
        let timeout = ReplicaLimits.forwardedFrameTimeoutMilliseconds
        var count = 0
        for frame in unacknowledgedFrames where now.since(frame.sent) < timeout { count += 1 }
        return count < ReplicaLimits.forwardedFramesMax
    }

    /// Moves the requests that the window admits from the backlog into one frame; returns expired ones separately.
    ///
    /// - Parameter heard: the current term and the newest read index round that the leader has announced. If that round
    ///   is not acknowledged yet, the frame's first request carries the acknowledgment.
    mutating func takeFrame(
        from backlog: inout RequestQueue, heard: SenderState, now: Tick
    ) -> (frame: [ForwardedRequest], expired: [ReplicaRequest]) {
        var frame: [ForwardedRequest] = []
        var expired: [ReplicaRequest] = []
        func send(_ request: ReplicaRequest, bypassesWindow: Bool = false) {
            guard request.expires > now else { return expired.append(request) }
            var request = request
            request.sent = SenderState(term: heard.term)
            var forwarded = add(request, leader: target.leader, bypassesWindow: bypassesWindow)
            forwarded.sent = heard == lastReported ? request.sent : heard
            lastReported = heard
            frame.append(forwarded)
        }
        while let next = backlog.first, admits(next) {
            _ = backlog.popFirst()
            send(next)
        }
        // High-priority and light requests overtake those that wait for the forwarding window.
        backlog.overtake { next in
            guard admits(next, bypassesWindow: next.isLight) else { return false }
            send(next, bypassesWindow: next.isLight)
            #if SIMULATION
                if ServerBug.passingRequestRepeated.isPlanted { return false }
            #endif
            return true
        }
        if !frame.isEmpty {
            let timeout = ReplicaLimits.forwardedFrameTimeoutMilliseconds
            unacknowledgedFrames.removeAll { now.since($0.sent) >= timeout }
            unacknowledgedFrames.append((sent.next - 1, now))
        }
        return (frame, expired)
    }

    /// Returns whether one more request may be sent.
    ///
    /// Held responses count too; otherwise they would grow without bound on a lagging member.
    ///
    /// - Parameter bypassesWindow: whether this is a light request that overtakes the requests waiting for the window.
    func admits(_ request: ReplicaRequest, bypassesWindow: Bool = false) -> Bool {
        guard count > 0 || !heldResponses.isEmpty else { return true }
        let isHighPriority = request.body.kind.isHighPriority
        let reserve =
            isHighPriority || bypassesWindow ? ReplicaLimits.forwardedHighPriorityReserve : 0
        let share = windowBytes
        // Tiny requests have extra slots, because a flood of larger light requests can fill the others.
        var slots =
            request.byteCount <= ClientMemory.tinyBytesMax ? 2 * Self.bypassMax : Self.bypassMax
        if bypassesWindow, bypassCountsByConnection[request.connection] ?? 0 >= Self.bypassShare {
            slots = Self.bypassMax / 2
        }
        // Count a large request as at most half a window; otherwise smaller requests could overtake it forever.
        let fits =
            (bypassesWindow
                ? bypassCount < slots
                : target.byteCount + min(request.cost, share / 2) <= share)
            && byteCount + heldBytes + request.cost <= ReplicaLimits.forwardedBytesMax
        return target.count < ReplicaLimits.forwardedRequestsMax + reserve
            && count < ReplicaLimits.forwardedToAllMax + reserve && (fits || isHighPriority)
    }

    /// Sets the current leader, so that requests pending at a former leader no longer occupy the window.
    mutating func setTarget(to leader: MemberID, windowBytes: Int) {
        self.windowBytes = windowBytes
        guard leader != target.leader else { return }
        let requests = sent.values.filter { $0.leader == leader }
        target = (leader, requests.count, requests.reduce(0) { $0 + $1.windowBytes })
        unacknowledgedFrames = []
    }

    mutating func add(_ request: ReplicaRequest, leader: MemberID, bypassesWindow: Bool = false)
        -> ForwardedRequest
    {
        let sequence = sent.next
        let isTraceable = supportsReceipts(leader)
        sent.append(
            Sent(
                request: request, sequence: sequence, leader: leader, isTraceable: isTraceable,
                bypassesWindow: bypassesWindow))
        if bypassesWindow { countBypass(1, of: request) }
        if isTraceable { traceableCount += 1 }
        byteCount += request.cost
        if leader == target.leader {
            target.count += 1
            if !bypassesWindow { target.byteCount += request.cost }
        }
        return ForwardedRequest(
            sequence: sequence, body: request.body, byteCount: request.byteCount,
            encoded: request.encoded, principal: request.principal,
            isLightlyLoaded: request.isLightlyLoaded,
            isFence: request.isFence, isRetry: request.isRetry, isBurst: request.isBurst,
            connection: request.connection, needsTermCheck: isTraceable)
    }

    /// Records whether the peer on a new connection refuses requests from other terms, and ends a pause.
    mutating func connected(to member: MemberID, checksTerm: Bool) {
        resume()
        termCheckingMembers.removeAll { $0 == member }
        if checksTerm { termCheckingMembers.append(member) }
    }

    /// Whether a member's release issues and uses receipts, which came with the check of terms.
    func supportsReceipts(_ member: MemberID) -> Bool { termCheckingMembers.contains(member) }

    mutating func take(_ sequence: UInt64) -> ReplicaRequest? {
        guard let found = sent.remove(sequence) else { return nil }
        forget(found)
        if let frame = unacknowledgedFrames.firstIndex(where: { $0.last >= sequence }) {
            unacknowledgedFrames.remove(at: frame)
        }
        return found.request
    }

    /// Removes and returns the requests that were sent to `leader` and satisfy `isWanted`.
    mutating func takeAll(
        sentTo leader: MemberID, where isWanted: (ReplicaRequest) -> Bool = { _ in true }
    ) -> [ReplicaRequest] {
        unacknowledgedFrames = []
        return takeSent { $0.leader == leader && isWanted($0.request) }
    }

    /// Removes and returns the lease queries that were sent to members other than the current leader.
    mutating func takeLeaseQueries(exceptTo leader: MemberID) -> [ReplicaRequest] {
        takeSent { $0.leader != leader && $0.request.body.kind.isLeaseQuery }
    }

    /// Matches the leader's response with its request; returns nil if there is nothing to do yet.
    ///
    /// - Parameter heldBytesMax: once the held responses exceed this size, a large new one is replaced with an error.
    mutating func receive(
        _ response: ForwardedResponse, term: Term, applied: LogIndex, heldBytesMax: Int, now: Tick
    ) -> Step? {
        if case .failure(let status) = response.content,
            status == EtcdError.timeoutLeaderFailure.status
        {
            update(response.sequence) { $0.pendingFailure = (.timeoutLeaderFailure, now) }
            return nil
        }
        guard let request = take(response.sequence) else { return nil }
        #if SIMULATION
            if ServerBug.answerDropped.isPlanted, response.sequence % 50 == 0 { return nil }
        #endif
        if request.isFence {
            // Keep the oldest pending fence: a lagging member might never catch up with the index of the newest one.
            if fence == nil, case .message = response.content {
                fence = (response.sequence, request.sent.term, response.index)
            }
            return .resendFenced
        }
        if case .notTaken = response.content { return .requeueRefused(request) }
        // A lease query bypasses the log, so its response is valid only for the term in which it was sent. If the term
        // has changed since, the new leader may already have revoked the lease, so ask that leader.
        guard !request.body.kind.isLeaseQuery || request.sent.term == term else {
            return .requeue(request)
        }
        if response.index <= applied {
            return .deliver(to: request.origin, dependingOn: response.index)
        }
        if request.body.isKeepAlive, response.renewsLease {
            return .deliver(to: request.origin, dependingOn: .zero)
        }
        hold(
            heldBytes > heldBytesMax ? ForwardFrames.droppingIfLarge(response) : response,
            to: request)
        return nil
    }

    // MARK: requests whose response may never come

    /// Records a leader change; former leaders have until `end` to respond.
    mutating func leaderChanged(to leader: MemberID, until end: Tick) {
        update {
            if $0.leader != leader, $0.pendingFailure == nil {
                $0.pendingFailure = (.timeoutLeaderFailure, end)
            }
        }
    }

    mutating func connectionLost(to member: MemberID, now: Tick) {
        update { if $0.leader == member { $0.pendingFailure = (.timeoutConnectionLost, now) } }
    }

    /// Returns whether to send a fence now for lost requests of `term`; if so, no further fence is due before `end`.
    mutating func beginFence(in term: Term, now: Tick, until end: Tick) -> Bool {
        guard nextDeadline != nil, now >= nextFenceAt,
            sent.values.contains(where: { $0.awaitsFence(in: term) })
        else { return false }
        nextFenceAt = end
        return true
    }

    /// Takes the lost requests that were sent before the fence, once the fence's index is applied.
    ///
    /// The log up to that index does not contain them, and the leader now refuses them, so they are safe to resend.
    mutating func takeFenced(applied: LogIndex) -> [ReplicaRequest] {
        guard let (sequence, term, index) = fence, index <= applied else { return [] }
        fence = nil
        return takeSent { $0.sequence < sequence && $0.awaitsFence(in: term) }
    }

    /// Records that the log will not show the outcome of the matching requests.
    mutating func markUntraceable(where isLost: (ReplicaRequest) -> Bool) {
        // A fast path for a leader of an older release: nothing is traceable then, yet this is called for every entry.
        guard traceableCount > 0 else { return }
        update { if isLost($0.request) { $0.isTraceable = false } }
    }

    mutating func markUntraceable(of sequence: UInt64) {
        update(sequence) { $0.isTraceable = false }
    }

    /// Takes the traceable requests of earlier terms; call it once an entry of `term` is applied.
    ///
    /// No later entry can contain these requests, and no applied entry did, so they had no effect.
    mutating func takeUnexecuted(before term: Term) -> [ReplicaRequest] {
        guard term > settledTerm else { return [] }
        settledTerm = term
        return takeSent { $0.isTraceable && $0.request.sent.term < term }
    }

    /// Takes the overdue requests whose outcome stays unknown, each with the error for its client.
    mutating func takeFailed(now: Tick) -> [(origin: RequestOrigin, error: EtcdError)] {
        guard let next = nextDeadline, next <= now else { return [] }
        var failed: [(origin: RequestOrigin, error: EtcdError)] = []
        var later = EarliestDeadline()
        _ = takeSent { sent in
            guard let pendingFailure = sent.pendingFailure, let deadline = sent.deadline else {
                return false
            }
            if deadline > now { later.add(deadline) }
            if deadline <= now { failed.append((sent.request.origin, pendingFailure.error)) }
            return deadline <= now
        }
        nextDeadline = later.tick
        return failed
    }

    /// Changes the request with this sequence, or every request if it is nil.
    private mutating func update(_ sequence: UInt64? = nil, _ change: (inout Sent) -> Void) {
        var deadlines = EarliestDeadline()
        var untracedCount = 0
        if sequence != nil { deadlines.add(nextDeadline) }
        sent.update(sequence) { found in
            let wasTraceable = found.isTraceable
            change(&found)
            if wasTraceable, !found.isTraceable { untracedCount += 1 }
            deadlines.add(found.deadline)
        }
        traceableCount -= untracedCount
        nextDeadline = deadlines.tick
    }

    private mutating func takeSent(where isWanted: (Sent) -> Bool) -> [ReplicaRequest] {
        let taken = sent.removeAll(where: isWanted)
        for found in taken { forget(found) }
        return taken.map(\.request)
    }

    private mutating func countBypass(_ change: Int, of request: ReplicaRequest) {
        bypassCount += change
        let count = bypassCountsByConnection[request.connection, default: 0] + change
        bypassCountsByConnection[request.connection] = count > 0 ? count : nil
    }

    private mutating func forget(_ found: Sent) {
        if found.bypassesWindow { countBypass(-1, of: found.request) }
        if found.isTraceable { traceableCount -= 1 }
        byteCount -= found.request.cost
        guard found.leader == target.leader else { return }
        target.count -= 1
        target.byteCount -= found.windowBytes
    }

    mutating func hold(_ response: ForwardedResponse, to request: ReplicaRequest) {
        let held = HeldResponse(response: response, request: request)
        heldBytes += held.cost
        heldResponses.append(held)
    }

    /// Takes the held responses whose index is now applied, in arrival order.
    mutating func release(
        applied: LogIndex
    ) -> [(response: ForwardedResponse, origin: RequestOrigin)] {
        takeHeld { $0.response.index <= applied }.map { ($0.response, $0.request.origin) }
    }

    /// Takes the requests that timed out while their responses were held.
    mutating func takeExpired(now: Tick) -> [ReplicaRequest] {
        takeHeld { $0.request.expires <= now }.map(\.request)
    }

    private mutating func takeHeld(where isWanted: (HeldResponse) -> Bool) -> [HeldResponse] {
        guard heldResponses.contains(where: isWanted) else { return [] }
        let taken = heldResponses.filter(isWanted)
        heldResponses.removeAll(where: isWanted)
        heldResponses.releaseSpareCapacity()
        heldBytes -= taken.reduce(0) { $0 + $1.cost }
        return taken
    }

    /// Empties the table and returns the origins of all pending requests and held responses.
    mutating func removeAll() -> [RequestOrigin] {
        let origins = sent.values.map(\.request.origin) + heldResponses.map(\.request.origin)
        sent = SequenceTable(first: sent.next)
        heldResponses = []
        unacknowledgedFrames = []
        byteCount = 0
        heldBytes = 0
        target.count = 0
        target.byteCount = 0
        traceableCount = 0
        bypassCount = 0
        bypassCountsByConnection = [:]
        return origins
    }
}

/// Ranges of numbers chosen by the seed of each start, so that numbers from before a restart are unlikely to recur.
enum StartNumber {
    /// Returns the first of 2^32 numbers for one start; similar seeds give distant ranges.
    static func first(seed: UInt64) -> UInt64 {
        (seed &* 0x9e37_79b9_7f4a_7c15) >> 1 & ~0xffff_ffff
    }

    /// Returns whether `number` was issued before `other` during the same start.
    static func isEarlier(_ number: UInt64, than other: UInt64) -> Bool {
        number < other && other - number < 1 << 31
    }
}

extension ForwardedResponse {
    /// Whether this keepalive response has a positive TTL.
    fileprivate var renewsLease: Bool {
        guard case .message(let bytes) = content else { return false }
        // A malformed response from a peer is treated as no renewal; holding it back is harmless.
        return ReceivedLeaseResponse(valid: bytes)?.ttl ?? 0 > 0
    }
}
