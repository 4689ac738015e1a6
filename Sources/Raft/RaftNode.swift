// RaftNode.swift: the Raft state machine, which turns each input into effects.
// Belongs here: the node's state and `step`. Never here: I/O, clocks, external randomness.
// Source: Raft paper figure 2; the contract with the caller is Docs.docc/Raft.md.
//
//   +Election   timeouts, campaigns, votes          +Follower   appends and heartbeats received
//   +Leader     proposals, commit, heartbeats       +Replication   appends sent
//   +Reads      read index                          +Membership    membership changes
//   +Transfer   leadership transfer                 +Snapshot      snapshot offers and installation
//   +Status     read-only state                     +Invariants    checks after each step

/// The Raft state machine of one member.
///
/// A deterministic value type without I/O: the same state and input always give the same effects. Copies are
/// independent, so they can be kept for comparison or rollback.
public struct RaftNode: Sendable {
    let configuration: Configuration

    /// The configurations in the log; `quorum` is always that of the newest.
    var history: MembershipHistory
    var quorum: JointQuorum

    /// The current term, vote and commit index; `savedHardState` has their values as of the newest save.
    var hardState: HardState
    var savedHardState: HardState

    /// The save that contains this member's latest vote; the vote does not count until that save completes.
    var voteSave = SaveNumber.restored

    var state = RoleState.follower(leader: nil)
    var log: RaftLog
    var saves: SaveTracker

    /// The last index that the state machine has applied; never past the commit index.
    public internal(set) var applied: LogIndex

    /// The last entry that effects have reported as committed.
    var reportedCommit: LogIndex

    /// The last index that was compacted out of the log on disk.
    ///
    /// If the in-memory log begins later, `compactedTerm` is nil until it has been loaded from disk.
    var compacted: LogIndex
    var compactedTerm: Term?

    /// Bytes of entries after the commit index, and of those committed and not applied.
    var uncommittedBytes = 0
    var unappliedBytes = 0

    /// Ticks since the election timer was reset; `jitterDraw` is the random number below `electionJitterTicks` drawn
    /// then.
    var electionElapsed = 0
    var jitterDraw = 0
    var generator: SeededGenerator

    /// The failure detector, which determines the heartbeat interval and the election and detection timeouts.
    var detector: DetectorHost

    /// The pre-vote responses since this member began to suspect its leader; nil after yielding to another member.
    var detectionPoll: Ballot?

    /// The last pre-vote that this member granted while it suspected its leader.
    ///
    /// The member votes in that election even if the leader is back. The new term deposes the leader anyway, so
    /// refusing would leave the cluster without one.
    var grantedPreVote: (candidate: MemberID, term: Term)?

    /// The newest read round received from a leader, with its term.
    var heard = HeardRound()

    /// The effects of the current step; empty between steps.
    var effects = Effects()

    /// The leadership and the configuration at the end of the last step.
    private var knownLeadership: LeadershipView
    private var knownMembership: Membership

    /// Restores a node; an empty `Restored` creates a new one.
    public init(configuration: Configuration, restoring restored: Restored) {
        configuration.check()
        self.configuration = configuration
        detector = DetectorHost(configuration)
        history = MembershipHistory(asOf: restored.applied, restored.membership)
        quorum = JointQuorum(restored.membership)
        knownMembership = restored.membership
        hardState = restored.hardState
        knownLeadership = LeadershipView(term: hardState.term, leader: nil, isLeader: false)
        log = RaftLog(base: restored.base)
        for entry in restored.entries { log.append(entry) }
        applied = restored.applied
        precondition(
            restored.compactedThrough <= restored.base.index,
            "compacted \(restored.compactedThrough.rawValue) is past the base "
                + "\(restored.base.index.rawValue)")
        precondition(
            applied >= restored.base.index && applied <= log.last.index,
            "applied \(applied.rawValue) is not in the restored log, "
                + "\(restored.base.index.rawValue) to \(log.last.index.rawValue)")
        hardState.commit = max(min(hardState.commit, log.last.index), applied)
        savedHardState = hardState
        if hardState.term < restored.base.term {
            // The member crashed after it installed a snapshot and before it saved the snapshot's term, so it cannot
            // have voted in that term. The first step saves the term.
            hardState.term = restored.base.term
            hardState.vote = nil
        }
        reportedCommit = applied
        compacted = restored.compactedThrough
        compactedTerm = compacted == .zero ? .zero : log.term(at: compacted)
        saves = SaveTracker(durable: log.last.index)
        generator = SeededGenerator(seed: configuration.seed)
        var index = applied
        while index < log.last.index {
            index = index.next
            if log[index].kind == .membership { adoptMembership(log[index]) }
            if index <= hardState.commit {
                unappliedBytes += log[index].byteCount
            } else {
                uncommittedBytes += log[index].byteCount
            }
        }
        knownMembership = membership
        effects.membership = nil
        resetElectionTimer()
        checkInvariants()
    }

    /// Processes one input and returns the effects that the caller must execute.
    public mutating func step(_ input: Input) -> Effects {
        switch input {
        case .tick: tick()
        case .campaign: campaignNow()
        case .received(let message): receive(message)
        case .propose(let payloads): propose(payloads)
        case .proposeMembership(let next, let payload): proposeMembership(next, payload: payload)
        case .transferLeadership(let target): transferLeadership(to: target)
        case .saved(let number): finishSave(number)
        case .readIndex(let context, let mayWait): readIndex(context, mayWait: mayWait)
        case .hurryReads: confirmReadsByHeartbeat()
        case .heard(let round, let term): if term == self.term { heard.record(round, in: term) }
        case .applied(let index): apply(through: index)
        case .compacted(let index): compact(through: index)
        case .loaded(let entries, let base, let member): load(entries, after: base, for: member)
        case .installed(let snapshot, let membership): install(snapshot, membership)
        case .peerDisconnected(let member): disconnect(member)
        }
        return finishStep()
    }

    private mutating func apply(through index: LogIndex) {
        precondition(
            index <= reportedCommit,
            "applied \(index.rawValue) is past committed \(reportedCommit.rawValue)")
        guard index > applied else { return }
        while applied < index {
            applied = applied.next
            unappliedBytes -= log[applied].byteCount
        }
        history.forget(through: applied)
        log.drop(through: applied, toFit: hasPeers ? configuration.limits.retainedBytesMax : 0)
        effects.mayLeaveJoint = mayLeaveJoint
    }

    private mutating func compact(through index: LogIndex) {
        precondition(
            index <= applied, "compacted \(index.rawValue) is past applied \(applied.rawValue)")
        guard index > compacted else { return }
        compacted = index
        compactedTerm = log.term(at: index)
    }

    private mutating func finishSave(_ number: SaveNumber) {
        saves.complete(number)
        switch state {
        case .candidate: countOwnVote()
        case .leader: advanceCommit()
        case .follower, .preCandidate: break
        }
    }

    /// Turns the state changes of this step into effects.
    private mutating func finishStep() -> Effects {
        let mustSaveHardState =
            hardState.term != savedHardState.term || hardState.vote != savedHardState.vote
        if mustSaveHardState || (effects.needsSave && hardState.commit != savedHardState.commit) {
            effects.save = hardState
            #if SIMULATION
                if RaftBug.voteNotSaved.isPlanted { effects.save?.vote = nil }
            #endif
            savedHardState = hardState
        }
        if mustSaveHardState, hardState.vote != nil { voteSave = saves.issued.next }
        if effects.needsSave { _ = saves.issue(through: log.last.index) }
        effects.saveNumber = saves.issued
        if saves.completed == saves.issued, !effects.sendAfterSave.isEmpty {
            effects.sendNow += effects.sendAfterSave
            effects.sendAfterSave = []
        }
        if hardState.commit > reportedCommit {
            effects.committed = reportedCommit.next..<hardState.commit.next
            reportedCommit = hardState.commit
        }
        let view = leadershipView
        if view != knownLeadership {
            effects.leadership = view.change(since: knownLeadership)
            if effects.leadership != nil { detector.observe(.leaderChanged) }
            knownLeadership = view
        }
        if let membership = effects.membership {
            if membership == knownMembership { effects.membership = nil }
            knownMembership = membership
        }
        checkInvariants()
        var result = Effects()
        swap(&result, &effects)
        return result
    }
}
