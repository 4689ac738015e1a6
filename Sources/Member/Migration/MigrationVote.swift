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
    package enum Duty: Equatable, Sendable {
        /// Make the pages of a new store out of this member's data; `made` follows.
        case make
        /// Fetch pages from a member; `fetched` follows.
        case fetch(MigrationImage, from: UInt64)
    }

    private enum Phase: Equatable, Sendable {
        case canvassing
        case standing(until: Tick)
        case elected
        case following(UInt64, until: Tick)
    }

    /// How long an election may take, and the silence of the elected one, at least.
    static let patienceMilliseconds: UInt64 = 1000
    /// How long a member insists that one with the same log and a greater id should stand.
    private static let modestyMilliseconds: UInt64 = 2000

    package let identity: Identity
    /// Who votes, as this member's log has it.
    private let ownVoters: [UInt64]
    private let began: Tick
    private var generator: SeededGenerator
    package private(set) var state: MigrationState
    private var phase = Phase.canvassing
    /// Who said yes to what this phase asks for, itself included.
    private var supporters: Set<UInt64> = []
    /// The newest ballot that anybody named.
    private var ballotSeen: UInt64 = 0
    private var wanted:
        (image: MigrationImage, from: UInt64, voters: [UInt64], source: MigrationSource?)?
    /// The last thing that each other member had against this one.
    package private(set) var objections: [UInt64: MigrationResponse] = [:]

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
        if state.founded.isEmpty { canvass(at: now) }
    }

    private var voters: [UInt64] { state.imageVoters.isEmpty ? ownVoters : state.imageVoters }

    /// How many members it takes to agree.
    package var majority: Int { voters.count / 2 + 1 }

    /// Members that agree with this one in what it does now, itself included.
    package var supporterCount: Int { supporters.count }

    /// Whether the cluster is founded.
    package var isOver: Bool { !state.founded.isEmpty }

    /// What is to be done; it stays until it is reported, or something else takes its place.
    package var duty: Duty? {
        if phase == .elected, !holdsPages { return .make }
        return wanted.map { .fetch($0.image, from: $0.from) }
    }

    private var holdsPages: Bool { state.image != nil && state.imageBallot == state.ballot }

    // MARK: asking

    /// What to ask another member now; nil for nothing.
    package mutating func question(at now: Tick) -> MigrationRequest? {
        turn(at: now)
        var question = MigrationRequest()
        question.clusterID = identity.clusterID
        question.from = identity.memberID
        question.ballot = state.ballot
        question.imageBallot = state.image == nil ? 0 : state.imageBallot
        question.outline = state.outline
        question.source = state.source
        switch phase {
        case _ where isOver:
            question.kindNumber = MigrationRequest.Kind.founded.rawValue
            question.image = MigrationImage(digest: state.founded)
        case .canvassing:
            question.kindNumber = MigrationRequest.Kind.canvass.rawValue
            question.ballot = ballotSeen + 1
        case .standing: question.kindNumber = MigrationRequest.Kind.vote.rawValue
        case .elected:
            question.kindNumber = MigrationRequest.Kind.hold.rawValue
            question.image = holdsPages ? state.image : nil
            question.voters = voters.map(\.idText)
        case .following: return nil
        }
        return question
    }

    /// Takes an answer to a question of this member.
    package mutating func take(
        _ answer: MigrationResponse, to question: MigrationRequest, at now: Tick
    ) {
        objections[answer.from] = answer.isYes ? nil : answer
        guard !isOver, answer.clusterID == identity.clusterID else { return }
        ballotSeen = max(ballotSeen, answer.ballot)
        guard answer.founded.isEmpty else {
            // A member that does not know the source of its pages may doubt the very log that they were made of.
            let isHeld =
                answer.objection == .ownPagesOutdated && answer.founded == state.image?.digest
            if answer.objection == .none || isHeld { found(answer.founded, answer.source) }
            return
        }
        guard answer.isYes else {
            if answer.ballot > state.ballot, phase != .canvassing { canvass(at: now) }
            return
        }
        guard isCounted(answer.from) else { return }
        switch (phase, question.kind) {
        case (.canvassing, .canvass): break
        case (.standing, .vote) where question.ballot == state.ballot: break
        case (.elected, .hold) where question.ballot == state.ballot && question.image != nil: break
        default: return
        }
        supporters.insert(answer.from)
        advance(at: now)
    }

    /// The pages that `duty` asked for are made, and durable.
    package mutating func made(_ image: MigrationImage, at now: Tick) {
        guard phase == .elected, !holdsPages else { return }
        if state.image != image { state.source = MigrationSource(state.outline) }
        hold(image, voters)
        supporters = [identity.memberID]
        advance(at: now)
    }

    /// The pages that `duty` asked for are here, and durable.
    package mutating func fetched(_ image: MigrationImage) {
        guard let wanted, wanted.image == image else { return }
        hold(image, wanted.voters)
        state.source = wanted.source
        self.wanted = nil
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
    package func isContinued(by question: MigrationRequest) -> Bool {
        question.clusterID == identity.clusterID && question.from != identity.memberID
            && state.outline.isContinued(by: question.outline)
    }

    /// What to say to another member; `state` has to be durable before it leaves.
    package mutating func answer(to question: MigrationRequest, at now: Tick) -> MigrationResponse {
        var answer = MigrationResponse()
        answer.clusterID = identity.clusterID
        answer.from = identity.memberID
        if let (objection, index) = foreignness(of: question) {
            answer.objectionNumber = objection.rawValue
            answer.index = index
        } else if isOver {
            if state.lacksEntries(of: question) {
                answer.objectionNumber = MigrationResponse.Objection.ownPagesOutdated.rawValue
            }
        } else if hasOutdatedPages(question) {
            answer.objectionNumber = MigrationResponse.Objection.askersPagesOutdated.rawValue
        } else {
            let objection = consider(question, at: now)
            answer.objectionNumber = (objection ?? .none).rawValue
            answer.isYes = objection == nil
        }
        answer.ballot = state.ballot
        answer.founded = isOver ? state.founded : ""
        answer.source = isOver ? state.source : nil
        return answer
    }

    /// Whether the asker would go on with pages that lack what this member knows to be committed.
    private func hasOutdatedPages(_ question: MigrationRequest) -> Bool {
        guard question.imageBallot > 0 || question.kind == .founded else { return false }
        if let image = state.image, question.image?.digest == image.digest { return false }
        return (question.source ?? MigrationSource(question.outline)).lacksEntries(
            of: state.outline)
    }

    /// Why the asker's data is not of this member's past.
    private func foreignness(
        of question: MigrationRequest
    ) -> (MigrationResponse.Objection, index: UInt64)? {
        #if SIMULATION
            if ServerBug.takeoverIgnoresPast.isPlanted { return nil }
        #endif
        guard question.clusterID == identity.clusterID else { return (.otherCluster, 0) }
        switch state.outline.relation(to: question.outline) {
        case .common: return nil
        case .apart: return (.apart, 0)
        case .diverged(let index): return (.diverged, index)
        }
    }

    /// Does what is asked; says why if it does not.
    private mutating func consider(
        _ question: MigrationRequest, at now: Tick
    ) -> MigrationResponse.Objection? {
        turn(at: now)
        switch question.kind {
        case .canvass: return canvassed(by: question, at: now)
        case .vote: return vote(for: question, at: now)
        case .hold: return follow(question, at: now)
        case .founded:
            guard let image = question.image, MigrationImage.isDigest(image.digest) else {
                return .promised
            }
            found(image.digest, question.source)
            return nil
        case nil: return .promised
        }
    }

    private func canvassed(
        by question: MigrationRequest, at now: Tick
    ) -> MigrationResponse.Objection? {
        guard phase == .canvassing else { return .promised }
        let (own, its) = (Self.rank(state), Self.rank(question))
        guard isAsFar(question) else { return .ahead }
        let isModest =
            own < its || identity.memberID < question.from || !voters.contains(identity.memberID)
            || now.since(began) > Self.modestyMilliseconds
        return isModest ? nil : .promised
    }

    private mutating func vote(
        for question: MigrationRequest, at now: Tick
    ) -> MigrationResponse.Objection? {
        let isFree = question.ballot == state.ballot && [0, question.from].contains(state.vote)
        guard question.ballot > state.ballot || isFree else { return .promised }
        guard isAsFar(question) else { return .ahead }
        follow(question.from, ballot: question.ballot, at: now)
        return nil
    }

    /// Whether the pages are held; if not, they are wanted from now on.
    private mutating func follow(
        _ question: MigrationRequest, at now: Tick
    ) -> MigrationResponse.Objection? {
        guard question.ballot >= state.ballot else { return .promised }
        follow(question.from, ballot: question.ballot, at: now)
        guard let image = question.image, MigrationImage.isDigest(image.digest) else {
            return .promised
        }
        guard state.image != image else {
            state.imageBallot = state.ballot
            return nil
        }
        let voters = question.voters.compactMap { UInt64($0, radix: 16) }
        wanted = (image, question.from, voters, question.source)
        return .promised
    }

    private mutating func follow(_ member: UInt64, ballot: UInt64, at now: Tick) {
        if ballot > state.ballot { wanted = nil }
        (state.ballot, state.vote) = (ballot, member)
        ballotSeen = max(ballotSeen, ballot)
        supporters = []
        phase = .following(member, until: now.advanced(milliseconds: patience()))
    }

    // MARK: turns

    /// Gives up what took too long.
    private mutating func turn(at now: Tick) {
        switch phase {
        case .standing(let end) where end < now, .following(_, until: let end) where end < now:
            canvass(at: now)
        default: return
        }
    }

    private mutating func canvass(at now: Tick) {
        phase = .canvassing
        wanted = nil
        supporters = voters.contains(identity.memberID) ? [identity.memberID] : []
        advance(at: now)
    }

    /// Goes on where a majority agrees.
    private mutating func advance(at now: Tick) {
        guard !isOver, voters.contains(identity.memberID), supporters.count >= majority else {
            return
        }
        switch phase {
        case .canvassing:
            ballotSeen += 1
            (state.ballot, state.vote) = (ballotSeen, identity.memberID)
            supporters = [identity.memberID]
            phase = .standing(until: now.advanced(milliseconds: patience()))
            advance(at: now)
        case .standing:
            phase = .elected
            // Perhaps a majority has held them before: there must be no others.
            if let image = pagesToKeep { made(image, at: now) } else { supporters = [] }
        case .elected: if let image = state.image, holdsPages { found(image.digest, nil) }
        case .following: return
        }
    }

    private var pagesToKeep: MigrationImage? {
        #if SIMULATION
            if ServerBug.takeoverMakesAnew.isPlanted { return nil }
        #endif
        return state.image
    }

    private mutating func found(_ digest: String, _ source: MigrationSource?) {
        if digest != state.image?.digest { state.source = source }
        state.founded = digest
        wanted = nil
    }

    private mutating func patience() -> UInt64 {
        Self.patienceMilliseconds + generator.next() % Self.patienceMilliseconds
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
    private func isAsFar(_ question: MigrationRequest) -> Bool {
        #if SIMULATION
            if ServerBug.takeoverIgnoresLog.isPlanted { return true }
        #endif
        return Self.rank(state) <= Self.rank(question)
    }

    private static func rank(_ state: MigrationState) -> Rank {
        Rank(
            ballot: state.image == nil ? 0 : state.imageBallot, term: state.outline.lastTerm,
            index: state.outline.last)
    }

    private static func rank(_ question: MigrationRequest) -> Rank {
        Rank(
            ballot: question.imageBallot, term: question.outline.lastTerm,
            index: question.outline.last)
    }
}

extension MigrationState {
    /// What a member that runs tells one that comes from etcd after it; nil if its cluster did not come from there.
    package func answer(to bytes: [UInt8], by identity: Identity) throws(WireError) -> [UInt8]? {
        let question = try MigrationRequest(decoding: bytes)
        guard !founded.isEmpty else { return nil }
        let now = Tick(milliseconds: 0)
        var vote = MigrationVote(identity: identity, voters: [], state: self, seed: 0, now: now)
        return vote.answer(to: question, at: now).encoded()
    }
}
