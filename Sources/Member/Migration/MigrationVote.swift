// MigrationVote.swift: elects the etcd member whose data the cluster migrates, so that no acknowledged write is lost.
// Belongs here: one member's state machine, without clock, disk or network. Never here: sending and receiving
// (MigrationSession.swift), the image files (MigrationFiles.swift).
// Source: Raft §5.2 to §5.4. This is a Raft election on etcd's logs, with terms called ballots. The winner converts its
// etcd data into the image, the database of the new store, and commits it like one more entry by having a majority
// store ("hold") it.
//
//   preCandidate --majority pre-votes--> candidate --majority votes--> elected --majority holds image--> complete
//   candidate or following --timeout--> preCandidate
//   any phase --is rejected by a member in a newer ballot--> preCandidate
//   any phase --grants a vote, or gets `hold` in the same or a newer ballot--> following
//   any phase --a member reports completion--> complete
//
// 1. A member votes once per ballot, and never for a candidate whose log is behind its own, so the winner has every
//    entry that etcd committed. Each voter has stopped its etcd, so once a majority votes, etcd commits no more.
// 2. An accepted image outranks any log, and images are ranked by ballot. A winner that holds an image keeps it.
//    So once a majority has held an image, the cluster cannot start from a different one.
// 3. An image carries the voters of the log that it was built from. A member that holds an image needs a majority
//    of those, not of its own log's voters, because majorities several membership changes apart need not overlap.
// 4. The caller persists `state` before it sends any message.
// 5. The candidate's log, not the voter's, determines whose votes count (Raft, dissertation, 4.1). So a member also
//    responds to a peer that was added after the end of this member's log (`isContinued`).
// 6. Rule 2 is safe only while etcd commits nothing more, but after a rollback etcd runs again. So a member accepts
//    no image that lacks an entry which it knows to be committed (`MigrationSource`).

package import Etcd
package import Raft

/// One member's state in the election that migrates an etcd cluster.
package struct MigrationVote: Sendable {
    /// Work that the caller must perform and then report as done.
    package enum Action: Equatable, Sendable {
        /// Build an image from this member's data, then call `didBuild`.
        case build
        /// Fetch an image from a member, then call `didFetch`.
        case fetch(MigrationImage, from: MemberID)
    }

    private enum Phase: Equatable, Sendable {
        case preCandidate
        case candidate(until: Tick)
        case elected
        case following(MemberID, until: Tick)
    }

    /// The minimum time to wait for an election to finish, or for a message from the elected member.
    static let electionTimeoutMilliseconds: UInt64 = 1000
    /// How long a member refuses pre-votes to peers with an equal log and a lower ID, so that the highest ID wins ties.
    private static let tieBreakMilliseconds: UInt64 = 2000

    package let identity: Identity
    /// The voters according to this member's log.
    private let ownVoters: [MemberID]
    private let began: Tick
    private var generator: SeededGenerator
    package private(set) var state: MigrationState
    private var phase = Phase.preCandidate
    /// The members that granted the current phase's request, including this one.
    private var votes: Set<MemberID> = []
    /// The highest ballot seen in any message.
    private var ballotSeen: UInt64 = 0
    private var pendingFetch:
        (image: MigrationImage, from: MemberID, voters: [MemberID], source: MigrationSource?)?
    /// The latest rejection from each peer.
    package private(set) var rejections: [MemberID: MigrationResponse] = [:]

    /// - Parameters:
    ///   - voters: the cluster's voters according to this member's log.
    ///   - state: the persisted state, or an initial state with only the log outline.
    ///   - seed: randomizes the election timeouts.
    package init(
        identity: Identity, voters: [MemberID], state: MigrationState, seed: UInt64, now: Tick
    ) {
        self.identity = identity
        ownVoters = voters
        self.state = state
        generator = SeededGenerator(seed: seed)
        began = now
        ballotSeen = state.ballot
        if state.finalDigest.isEmpty { becomePreCandidate(at: now) }
    }

    private var voters: [MemberID] { state.imageVoters.isEmpty ? ownVoters : state.imageVoters }

    package var majority: Int { voters.count / 2 + 1 }

    package var voteCount: Int { votes.count }

    package var isComplete: Bool { !state.finalDigest.isEmpty }

    /// The work that the caller must perform; it remains until it is reported as done or superseded.
    package var pendingAction: Action? {
        if phase == .elected, !holdsCurrentImage { return .build }
        return pendingFetch.map { .fetch($0.image, from: $0.from) }
    }

    private var holdsCurrentImage: Bool { state.image != nil && state.imageBallot == state.ballot }

    // MARK: sending requests

    /// The request to send to peers now; nil while following another member.
    package mutating func nextRequest(at now: Tick) -> MigrationRequest? {
        checkTimeout(at: now)
        var nextRequest = MigrationRequest()
        nextRequest.clusterID = identity.clusterID
        nextRequest.from = identity.member.rawValue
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
            nextRequest.image = holdsCurrentImage ? state.image : nil
            nextRequest.voters = voters.map(\.idText)
        case .following: return nil
        }
        return nextRequest
    }

    package mutating func receive(
        _ response: MigrationResponse, to request: MigrationRequest, at now: Tick
    ) {
        let sender = MemberID(response.from)
        rejections[sender] = response.isGranted ? nil : response
        guard !isComplete, response.clusterID == identity.clusterID else { return }
        ballotSeen = max(ballotSeen, response.ballot)
        guard response.finalDigest.isEmpty else {
            // A peer that does not know the log position of its image assumes the end of its own log, and so may
            // wrongly call the image outdated. This member therefore completes anyway if it holds the same image.
            let isHeld =
                response.rejection == .ownPagesOutdated
                && response.finalDigest == state.image?.digest
            if response.rejection == .none || isHeld {
                complete(response.finalDigest, response.source)
            }
            return
        }
        guard response.isGranted else {
            if response.ballot > state.ballot, phase != .preCandidate {
                becomePreCandidate(at: now)
            }
            return
        }
        guard isCounted(sender) else { return }
        switch (phase, request.kind) {
        case (.preCandidate, .preVote): break
        case (.candidate, .vote) where request.ballot == state.ballot: break
        case (.elected, .hold) where request.ballot == state.ballot && request.image != nil: break
        default: return
        }
        votes.insert(sender)
        advance(at: now)
    }

    /// Reports that the image for a `build` action is complete and durable.
    package mutating func didBuild(_ image: MigrationImage, at now: Tick) {
        guard phase == .elected, !holdsCurrentImage else { return }
        if state.image != image { state.source = MigrationSource(state.outline) }
        hold(image, voters)
        votes = [identity.member]
        advance(at: now)
    }

    /// Reports that the image for a `fetch` action is complete and durable.
    package mutating func didFetch(_ image: MigrationImage) {
        guard let pendingFetch, pendingFetch.image == image else { return }
        hold(image, pendingFetch.voters)
        state.source = pendingFetch.source
        self.pendingFetch = nil
    }

    private mutating func hold(_ image: MigrationImage, _ voters: [MemberID]) {
        state.image = image
        state.imageBallot = state.ballot
        state.imageVoters = voters == ownVoters ? [] : voters
    }

    /// Whether a member's response counts toward the majority; learners follow requests but have no vote.
    private func isCounted(_ member: MemberID) -> Bool {
        #if SIMULATION
            if ServerBug.takeoverCountsLearners.isPlanted { return true }
        #endif
        return voters.contains(member)
    }

    // MARK: handling requests

    /// Whether a sender unknown to this member's log may have been added to the cluster by a later entry.
    ///
    /// Responding to such a sender is safe, because the sender still needs a majority of the voters in its own log. If
    /// that log lacks a membership change, a member of that majority has the change and refuses to vote. To keep
    /// outsiders out, the check demands the checksum of an entry that is committed in this member's log.
    package func isContinued(by request: MigrationRequest) -> Bool {
        request.clusterID == identity.clusterID && request.sender != identity.member
            && state.outline.isContinued(by: request.outline)
    }

    /// Handles a peer's request; `state` must be durable before the response is sent.
    package mutating func respond(to request: MigrationRequest, at now: Tick) -> MigrationResponse {
        var respond = MigrationResponse()
        respond.clusterID = identity.clusterID
        respond.from = identity.member.rawValue
        if let (rejection, index) = historyMismatch(of: request) {
            respond.rejectionNumber = rejection.rawValue
            respond.index = index
        } else if isComplete {
            if state.lacksEntries(of: request) {
                respond.rejectionNumber = MigrationResponse.Rejection.ownPagesOutdated.rawValue
            }
        } else if hasOutdatedImage(request) {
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

    /// Whether the sender's image lacks entries that this member knows to be committed.
    private func hasOutdatedImage(_ request: MigrationRequest) -> Bool {
        guard request.imageBallot > 0 || request.kind == .complete else { return false }
        if let image = state.image, request.image?.digest == image.digest { return false }
        return (request.source ?? MigrationSource(request.outline)).lacksEntries(
            of: state.outline)
    }

    /// The reason why the sender's data does not share this member's history; nil if it does.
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

    /// Handles a request; returns the reason for rejecting it, or nil if it is granted.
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
        let own = Self.rank(state)
        let theirs = Self.rank(request)
        guard isUpToDate(request) else { return .ahead }
        let defersToSender =
            own < theirs || identity.member < request.sender || !voters.contains(identity.member)
            || now.since(began) > Self.tieBreakMilliseconds
        return defersToSender ? nil : .promised
    }

    private mutating func vote(
        for request: MigrationRequest, at now: Tick
    ) -> MigrationResponse.Rejection? {
        let isFree =
            request.ballot == state.ballot && [.nobody, request.sender].contains(state.vote)
        guard request.ballot > state.ballot || isFree else { return .promised }
        guard isUpToDate(request) else { return .ahead }
        follow(request.sender, ballot: request.ballot, at: now)
        return nil
    }

    /// Handles `hold`; returns nil if this member has the image, and otherwise schedules a fetch if possible.
    private mutating func follow(
        _ request: MigrationRequest, at now: Tick
    ) -> MigrationResponse.Rejection? {
        guard request.ballot >= state.ballot else { return .promised }
        follow(request.sender, ballot: request.ballot, at: now)
        guard let image = request.image, MigrationImage.isDigest(image.digest) else {
            return .promised
        }
        guard state.image != image else {
            state.imageBallot = state.ballot
            return nil
        }
        let voters = request.voters.compactMap { UInt64($0, radix: 16) }.map(MemberID.init)
        pendingFetch = (image, request.sender, voters, request.source)
        return .promised
    }

    private mutating func follow(_ member: MemberID, ballot: UInt64, at now: Tick) {
        if ballot > state.ballot { pendingFetch = nil }
        state.ballot = ballot
        state.vote = member
        ballotSeen = max(ballotSeen, ballot)
        votes = []
        phase = .following(member, until: now.advanced(milliseconds: randomizedTimeout()))
    }

    // MARK: phase transitions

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
        votes = voters.contains(identity.member) ? [identity.member] : []
        advance(at: now)
    }

    /// Moves to the next phase if a majority has granted the current request.
    private mutating func advance(at now: Tick) {
        guard !isComplete, voters.contains(identity.member), votes.count >= majority else {
            return
        }
        switch phase {
        case .preCandidate:
            ballotSeen += 1
            state.ballot = ballotSeen
            state.vote = identity.member
            votes = [identity.member]
            phase = .candidate(until: now.advanced(milliseconds: randomizedTimeout()))
            advance(at: now)
        case .candidate:
            phase = .elected
            // Keep an image that this member holds: a majority may have accepted it already (rule 2 in the header).
            if let image = imageToKeep { didBuild(image, at: now) } else { votes = [] }
        case .elected: if let image = state.image, holdsCurrentImage { complete(image.digest, nil) }
        case .following: return
        }
    }

    private var imageToKeep: MigrationImage? {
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

    // MARK: ranking candidates

    /// How up to date a member is: first by its image's ballot, then by the last entry of its log.
    private typealias Rank = (ballot: UInt64, term: Term, index: LogIndex)

    private func isUpToDate(_ request: MigrationRequest) -> Bool {
        #if SIMULATION
            if ServerBug.takeoverIgnoresLog.isPlanted { return true }
        #endif
        return Self.rank(state) <= Self.rank(request)
    }

    private static func rank(_ state: MigrationState) -> Rank {
        let ballot = state.image == nil ? 0 : state.imageBallot
        return (ballot, Term(state.outline.lastTerm), LogIndex(state.outline.last))
    }

    private static func rank(_ request: MigrationRequest) -> Rank {
        (request.imageBallot, Term(request.outline.lastTerm), LogIndex(request.outline.last))
    }
}

extension MigrationState {
    /// A running member's response to a peer that migrates late; nil if this cluster was not migrated from etcd.
    package func respond(to bytes: [UInt8], by identity: Identity) throws(WireError) -> [UInt8]? {
        let request = try MigrationRequest(decoding: bytes)
        guard !finalDigest.isEmpty else { return nil }
        let now = Tick(milliseconds: 0)
        var vote = MigrationVote(identity: identity, voters: [], state: self, seed: 0, now: now)
        return vote.respond(to: request, at: now).encoded()
    }
}
