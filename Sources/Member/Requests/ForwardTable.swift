// ForwardTable.swift: requests that another member carries out for calls of this one.
// Belongs here: sequences, who waits, answers that are ahead of this member's state. Never here: sending.
// Invariant: a request is in the table from when it is sent until its fate is known, or nobody can tell.

internal import DequeModule
internal import Raft

/// What this member has forwarded and has no final word on.
struct ForwardTable {
    private struct Sent {
        let request: ReplicaRequest
        let leader: UInt64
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
    private var aheadBytes = 0
    private(set) var count = 0
    /// What the requests that are counted cost in bytes.
    private var byteCount = 0
    /// The member that requests go to now, how many are without its answer, and what they cost.
    private var aim: (leader: UInt64, count: Int, byteCount: Int) = (0, 0, 0)
    /// Frames that no answer has come for: the last sequence of each, and when it was sent.
    private var unanswered: [(last: UInt64, sent: Tick)] = []
    /// Nothing is forwarded before, since the last attempt met nobody who would take it.
    private var pausedUntil = Tick(milliseconds: 0)
    /// How long a former leader may still answer what it took; nil if there was none since, or its time is over.
    private(set) var formerLeaderEnd: Tick?
    /// The newest round that the leader was told to have been heard of, and its term.
    private var told = SenderState()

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
    func admits(_ request: ReplicaRequest) -> Bool {
        guard count > 0 || !ahead.isEmpty else { return true }
        let reserve = request.body.kind.isVital ? ReplicaLimits.forwardedVitalReserve : 0
        let share = ReplicaLimits.forwardedUnansweredBytesMax
        // A large one needs half of it at most: smaller ones would else pass it for ever.
        let hasRoom =
            aim.byteCount + min(request.cost, share / 2) <= share
            && byteCount + aheadBytes + request.cost <= ReplicaLimits.forwardedBytesMax
        return aim.count < ReplicaLimits.forwardedRequestsMax + reserve
            && count < ReplicaLimits.forwardedToAllMax + reserve && (hasRoom || reserve > 0)
    }

    /// Notes who leads: what a former leader never answered is not in the way of this one's.
    mutating func aim(at leader: UInt64) {
        guard leader != aim.leader else { return }
        let requests = sent.compactMap { $0 }.filter { $0.leader == leader }
        aim = (leader, requests.count, requests.reduce(0) { $0 + $1.request.cost })
        unanswered = []
    }

    mutating func add(_ request: ReplicaRequest, leader: UInt64) -> ForwardedRequest {
        let sequence = first + UInt64(sent.count)
        sent.append(Sent(request: request, leader: leader))
        count += 1
        byteCount += request.cost
        if leader == aim.leader {
            aim.count += 1
            aim.byteCount += request.cost
        }
        return ForwardedRequest(
            sequence: sequence, body: request.body, byteCount: request.byteCount,
            encoded: request.encoded, authority: request.authority, isModest: request.isModest)
    }

    /// The request of a sequence, which then is no longer waited for.
    mutating func take(_ sequence: UInt64) -> ReplicaRequest? {
        guard sequence >= first, sequence - first < UInt64(sent.count) else { return nil }
        let place = Int(sequence - first)
        guard let found = sent[place] else { return nil }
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

    /// All requests sent to a member.
    mutating func takeAll(sentTo leader: UInt64) -> [ReplicaRequest] {
        unanswered = []
        return takeSent { $0.leader == leader }
    }

    /// Questions about leases that went to members other than the one that leads now.
    mutating func takeLeaseQuestions(exceptTo leader: UInt64) -> [ReplicaRequest] {
        takeSent { $0.leader != leader && $0.request.body.kind.isLeaseQuestion }
    }

    /// Notes that another member leads: the former one has until `end` to answer.
    mutating func leaderChanged(until end: Tick) {
        formerLeaderEnd = count > 0 ? end : nil
    }

    /// What members other than the one that leads now have not answered, once their time is over.
    mutating func takeGivenUp(leader: UInt64, now: Tick) -> [ReplicaRequest] {
        guard let end = formerLeaderEnd, end <= now else { return [] }
        formerLeaderEnd = nil
        return takeSent { $0.leader != leader }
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
        byteCount -= found.request.cost
        guard found.leader == aim.leader else { return }
        aim.count -= 1
        aim.byteCount -= found.request.cost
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
        (aim.count, aim.byteCount) = (0, 0)
        return origins
    }
}

/// Numbers that no start of a member shares with another.
enum StartNumber {
    /// Behind it are 2^32 numbers for one start; seeds that are near each other lead far apart.
    static func first(seed: UInt64) -> UInt64 {
        (seed &* 0x9e37_79b9_7f4a_7c15) >> 1 & ~0xffff_ffff
    }
}
