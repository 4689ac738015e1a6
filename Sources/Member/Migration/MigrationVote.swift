// MigrationVote.swift: elects the etcd member whose data the cluster migrates, so that no acknowledged write is lost.
// Belongs here: one member's state machine, without clock, disk or network. Never here: sending and receiving
// (MigrationSession.swift), the pages (MigrationFiles.swift).
// Source: Raft §5.2 to §5.4, with a log that ends with etcd's last entry, and one more entry to commit: the pages
// of a new store.
//
//   canvassing --a majority would vote--> standing --it voted--> elected --it holds the pages--> founded
//       ^  ^                                |                      |                           ^
//       |  +------------nobody won----------+    a newer ballot    |                           |
//       +----------------------------------------------------------+                           |
//       +--the elected one is silent-- following --it says so, or a member that runs does------+
//
// 1. A member votes once a ballot, and for nobody whose log ends before its own: so whoever is elected has every entry
//    that etcd's members had committed. An etcd that still runs can commit nothing without a majority.
// 2. Pages that were taken count as more than any log, by the ballot they were taken in; whoever is elected with
//    pages goes on with these. So if a majority ever held some, no others are founded on.
// 3. Pages bring the members that they were made with, as an entry of a log brings those before it: who holds some asks
//    for the votes of these, not of whom its own log names. Two majorities of members that are several changes apart
//    need not have anybody in common.
// 4. What a member says rests on what it has written down: the caller saves `state` before any word leaves.
// 5. Whose votes count is what the log of the candidate says, not that of the voter (Raft, dissertation, 4.1). So a
//    member also answers one that was added while it was away, and its log does not name (`isContinued`).
// 6. Rule 2 holds only while etcd commits nothing more. After a rollback it does, so a member accepts no pages that
//    lack an entry which it knows to be committed (`MigrationSource`).

package import Etcd
internal import Raft

/// One member's state in the election that migrates an etcd cluster.
package struct MigrationVote: Sendable {
    /// What the caller has to do, and to report.
    package enum Action: Equatable, Sendable {
        /// Make the pages of a new store out of this member's data; `didBuild` follows.
        case build
        /// Fetch pages from a member; `didFetch` follows.
        case fetch(MigrationImage, from: UInt64)
    }

    private enum Phase: Equatable, Sendable {
        case preCandidate
        case candidate(until: Tick)
        case elected
        case following(UInt64, until: Tick)
    }

    /// How long an election may take, and the silence of the elected one, at least.
    static let electionTimeoutMilliseconds: UInt64 = 1000
    /// How long a member insists that one with the same log and a greater id should stand.
    private static let tieBreakMilliseconds: UInt64 = 2000

    package let identity: Identity
    /// Who votes, as this member's log has it.
    private let ownVoters: [UInt64]
    private let began: Tick
    private var generator: SeededGenerator
    package private(set) var state: MigrationState
    private var phase = Phase.preCandidate
    /// Who said yes to what this phase asks for, itself included.
    private var votes: Set<UInt64> = []
    /// The newest ballot that anybody named.
    private var ballotSeen: UInt64 = 0
    private var pendingFetch:
        (image: MigrationImage, from: UInt64, voters: [UInt64], source: MigrationSource?)?
    /// The last thing that each other member had against this one.
    package private(set) var rejections: [UInt64: MigrationResponse] = [:]

    /// - Parameters:
    ///   - voters: those of the cluster, as this member's log has it.
    ///   - state: what was written down, or the member's log alone.
    ///   - seed: for how long an election is waited for.
    package init(
        identity: Identity, voters: [UInt64], state: MigrationState, seed: UInt64, now: Tick
    ) {
        self.identity = identity
        ownVoters = voters
        self.state = state
        generator = SeededGenerator(seed: seed)
        began = now
        ballotSeen = state.ballot
        if state.finalDigest.isEmpty { becomePreCandidate(at: now) }
    }

    private var voters: [UInt64] { state.imageVoters.isEmpty ? ownVoters : state.imageVoters }

    /// How many members it takes to agree.
    package var majority: Int { voters.count / 2 + 1 }

    /// Members that agree with this one in what it does now, itself included.
    package var voteCount: Int { votes.count }

    /// Whether the cluster is founded.
    package var isComplete: Bool { !state.finalDigest.isEmpty }

    /// What is to be done; it stays until it is reported, or something else takes its place.
    package var pendingAction: Action? {
        if phase == .elected, !holdsPages { return .build }
        return pendingFetch.map { .fetch($0.image, from: $0.from) }
    }

    private var holdsPages: Bool { state.image != nil && state.imageBallot == state.ballot }

    // MARK: asking

    /// What to ask another member now; nil for nothing.
    package mutating func nextRequest(at now: Tick) -> MigrationRequest? {
        checkTimeout(at: now)
        var nextRequest = MigrationRequest()
        nextRequest.clusterID = identity.clusterID
        nextRequest.from = identity.memberID
        nextRequest.ballot = state.ballot
        nextRequest.imageBallot = state.image == nil ? 0 : state.imageBallot
        nextRequest.outline = state.outline
        nextRequest.source = state.source
        switch phase {
        case _ where isComplete:
            nextRequest.kindNumber = MigrationRequest.Kind.complete.rawValue
            nextRequest.image = MigrationImage(digest: state.finalDigest)
        case .preCandidate:
            nextRequest.kindNumber = MigrationRequest.Kind.preVote.rawValue
            nextRequest.ballot = ballotSeen + 1
        case .candidate: nextRequest.kindNumber = MigrationRequest.Kind.vote.rawValue
        case .elected:
            nextRequest.kindNumber = MigrationRequest.Kind.hold.rawValue
            nextRequest.image = holdsPages ? state.image : nil
            nextRequest.voters = voters.map(\.idText)
        case .following: return nil
        }
        return nextRequest
    }

    /// Takes an answer to a question of this member.
    package mutating func receive(
        _ response: MigrationResponse, to request: MigrationRequest, at now: Tick
    ) {
        rejections[response.from] = response.isGranted ? nil : response
        guard !isComplete, response.clusterID == identity.clusterID else { return }
        ballotSeen = max(ballotSeen, response.ballot)
        guard response.finalDigest.isEmpty else {
            // A member that does not know the source of its pages may doubt the very log that they were made of.
            let isHeld =
                response.rejection == .ownPagesOutdated && response.finalDigest == state.image?.digest
            if response.rejection == .none || isHeld { complete(response.finalDigest, response.source) }
            return
        }
        guard response.isGranted else {
            if response.ballot > state.ballot, phase != .preCandidate { becomePreCandidate(at: now) }
            return
        }
        guard isCounted(response.from) else { return }
        switch (phase, request.kind) {
        case (.preCandidate, .preVote): break
        case (.candidate, .vote) where request.ballot == state.ballot: break
        case (.elected, .hold) where request.ballot == state.ballot && request.image != nil: break
        default: return
        }
        votes.insert(response.from)
        advance(at: now)
    }

    /// The pages that `pendingAction` asked for are made, and durable.
    package mutating func didBuild(_ image: MigrationImage, at now: Tick) {
        guard phase == .elected, !holdsPages else { return }
        if state.image != image { state.source = MigrationSource(state.outline) }
        hold(image, voters)
        votes = [identity.memberID]
        advance(at: now)
    }

    /// The pages that `pendingAction` asked for are here, and durable.
    package mutating func didFetch(_ image: MigrationImage) {
        guard let pendingFetch, pendingFetch.image == image else { return }
        hold(image, pendingFetch.voters)
        state.source = pendingFetch.source
        self.pendingFetch = nil
    }

    private mutating func hold(_ image: MigrationImage, _ voters: [UInt64]) {
        state.image = image
        state.imageBallot = state.ballot
        state.imageVoters = voters == ownVoters ? [] : voters
    }

    /// Whether a member's word counts; learners do as they are asked, and have no vote.
    private func isCounted(_ member: UInt64) -> Bool {
        #if SIMULATION
            if ServerBug.takeoverCountsLearners.isPlanted { return true }
        #endif
        return voters.contains(member)
    }

    // MARK: answering

    /// Whether an asker that this member's log does not name may have been added after the end of that log.
    ///
    /// That is safe. Nobody is elected by it who would lose something: the asker needs a majority of those that its own
    /// log names, and if it lacks a change of the members, one of that majority has the change, and refuses. And nobody
    /// gets in from outside: the asker has to have what is committed here, which is the data of this cluster.
    package func isContinued(by request: MigrationRequest) -> Bool {
        request.clusterID == identity.clusterID && request.from != identity.memberID
            && state.outline.isContinued(by: request.outline)
    }

    /// What to say to another member; `state` has to be durable before it leaves.
    package mutating func respond(to request: MigrationRequest, at now: Tick) -> MigrationResponse {
        var respond = MigrationResponse()
        respond.clusterID = identity.clusterID
        respond.from = identity.memberID
        if let (rejection, index) = historyMismatch(of: request) {
            respond.rejectionNumber = rejection.rawValue
            respond.index = index
        } else if isComplete {
            if state.lacksEntries(of: request) {
                respond.rejectionNumber = MigrationResponse.Rejection.ownPagesOutdated.rawValue
            }
        } else if hasOutdatedPages(request) {
            respond.rejectionNumber = MigrationResponse.Rejection.senderPagesOutdated.rawValue
        } else {
            let rejection = handle(request, at: now)
            respond.rejectionNumber = (rejection ?? .none).rawValue
            respond.isGranted = rejection == nil
        }
        respond.ballot = state.ballot
        respond.finalDigest = isComplete ? state.finalDigest : ""
        respond.source = isComplete ? state.source : nil
        return respond
    }

    /// Whether the asker would go on with pages that lack what this member knows to be committed.
    private func hasOutdatedPages(_ request: MigrationRequest) -> Bool {
        guard request.imageBallot > 0 || request.kind == .complete else { return false }
        if let image = state.image, request.image?.digest == image.digest { return false }
        return (request.source ?? MigrationSource(request.outline)).lacksEntries(
            of: state.outline)
    }

    /// Why the asker's data is not of this member's past.
    private func historyMismatch(
        of request: MigrationRequest
    ) -> (MigrationResponse.Rejection, index: UInt64)? {
        #if SIMULATION
            if ServerBug.takeoverIgnoresPast.isPlanted { return nil }
        #endif
        guard request.clusterID == identity.clusterID else { return (.otherCluster, 0) }
        switch state.outline.relation(to: request.outline) {
        case .common: return nil
        case .disjoint: return (.disjoint, 0)
        case .diverged(let index): return (.diverged, index)
        }
    }

    /// Does what is asked; says why if it does not.
    private mutating func handle(
        _ request: MigrationRequest, at now: Tick
    ) -> MigrationResponse.Rejection? {
        checkTimeout(at: now)
        switch request.kind {
        case .preVote: return handlePreVote(by: request, at: now)
        case .vote: return vote(for: request, at: now)
        case .hold: return follow(request, at: now)
        case .complete:
            guard let image = request.image, MigrationImage.isDigest(image.digest) else {
                return .promised
            }
            complete(image.digest, request.source)
            return nil
        case nil: return .promised
        }
    }

    private func handlePreVote(
        by request: MigrationRequest, at now: Tick
    ) -> MigrationResponse.Rejection? {
        guard phase == .preCandidate else { return .promised }
        let (own, theirs) = (Self.rank(state), Self.rank(request))
        guard isUpToDate(request) else { return .ahead }
        let defersToSender =
            own < theirs || identity.memberID < request.from || !voters.contains(identity.memberID)
            || now.since(began) > Self.tieBreakMilliseconds
        return defersToSender ? nil : .promised
    }

    private mutating func vote(
        for request: MigrationRequest, at now: Tick
    ) -> MigrationResponse.Rejection? {
        let isFree = request.ballot == state.ballot && [0, request.from].contains(state.vote)
        guard request.ballot > state.ballot || isFree else { return .promised }
        guard isUpToDate(request) else { return .ahead }
        follow(request.from, ballot: request.ballot, at: now)
        return nil
    }

    /// Whether the pages are held; if not, they are wanted from now on.
    private mutating func follow(
        _ request: MigrationRequest, at now: Tick
    ) -> MigrationResponse.Rejection? {
        guard request.ballot >= state.ballot else { return .promised }
        follow(request.from, ballot: request.ballot, at: now)
        guard let image = request.image, MigrationImage.isDigest(image.digest) else {
            return .promised
        }
        guard state.image != image else {
            state.imageBallot = state.ballot
            return nil
        }
        let voters = request.voters.compactMap { UInt64($0, radix: 16) }
        pendingFetch = (image, request.from, voters, request.source)
        return .promised
    }

    private mutating func follow(_ member: UInt64, ballot: UInt64, at now: Tick) {
        if ballot > state.ballot { pendingFetch = nil }
        (state.ballot, state.vote) = (ballot, member)
        ballotSeen = max(ballotSeen, ballot)
        votes = []
        phase = .following(member, until: now.advanced(milliseconds: randomizedTimeout()))
    }

    // MARK: turns

    /// Gives up what took too long.
    private mutating func checkTimeout(at now: Tick) {
        switch phase {
        case .candidate(let end) where end < now, .following(_, until: let end) where end < now:
            becomePreCandidate(at: now)
        default: return
        }
    }

    private mutating func becomePreCandidate(at now: Tick) {
        phase = .preCandidate
        pendingFetch = nil
        votes = voters.contains(identity.memberID) ? [identity.memberID] : []
        advance(at: now)
    }

    /// Goes on where a majority agrees.
    private mutating func advance(at now: Tick) {
        guard !isComplete, voters.contains(identity.memberID), votes.count >= majority else {
            return
        }
        switch phase {
        case .preCandidate:
            ballotSeen += 1
            (state.ballot, state.vote) = (ballotSeen, identity.memberID)
            votes = [identity.memberID]
            phase = .candidate(until: now.advanced(milliseconds: randomizedTimeout()))
            advance(at: now)
        case .candidate:
            phase = .elected
            // Perhaps a majority has held them before: there must be no others.
            if let image = pagesToKeep { didBuild(image, at: now) } else { votes = [] }
        case .elected: if let image = state.image, holdsPages { complete(image.digest, nil) }
        case .following: return
        }
    }

    private var pagesToKeep: MigrationImage? {
        #if SIMULATION
            if ServerBug.takeoverMakesAnew.isPlanted { return nil }
        #endif
        return state.image
    }

    private mutating func complete(_ digest: String, _ source: MigrationSource?) {
        if digest != state.image?.digest { state.source = source }
        state.finalDigest = digest
        pendingFetch = nil
    }

    private mutating func randomizedTimeout() -> UInt64 {
        Self.electionTimeoutMilliseconds + generator.next() % Self.electionTimeoutMilliseconds
    }

    // MARK: who has more

    /// What a member can found with: pages of some ballot, or a log that ends somewhere.
    private struct Rank: Comparable {
        let ballot: UInt64
        let term: UInt64
        let index: UInt64

        static func < (left: Rank, right: Rank) -> Bool {
            (left.ballot, left.term, left.index) < (right.ballot, right.term, right.index)
        }
    }

    /// Whether a candidate has what this member has.
    private func isUpToDate(_ request: MigrationRequest) -> Bool {
        #if SIMULATION
            if ServerBug.takeoverIgnoresLog.isPlanted { return true }
        #endif
        return Self.rank(state) <= Self.rank(request)
    }

    private static func rank(_ state: MigrationState) -> Rank {
        Rank(
            ballot: state.image == nil ? 0 : state.imageBallot, term: state.outline.lastTerm,
            index: state.outline.last)
    }

    private static func rank(_ request: MigrationRequest) -> Rank {
        Rank(
            ballot: request.imageBallot, term: request.outline.lastTerm,
            index: request.outline.last)
    }
}

extension MigrationState {
    /// What a member that runs tells one that comes from etcd after it; nil if its cluster did not come from there.
    package func respond(to bytes: [UInt8], by identity: Identity) throws(WireError) -> [UInt8]? {
        let request = try MigrationRequest(decoding: bytes)
        guard !finalDigest.isEmpty else { return nil }
        let now = Tick(milliseconds: 0)
        var vote = MigrationVote(identity: identity, voters: [], state: self, seed: 0, now: now)
        return vote.respond(to: request, at: now).encoded()
    }
}
