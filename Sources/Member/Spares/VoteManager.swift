// VoteManager.swift: applies `VotePlan` to what a leader knows about its members.
// Belongs here: who is fit, what the members support, and the proof that a change needs. Never here: the rules
// (VotePlan.swift).

internal import Etcd
internal import Raft
internal import Storage

/// A change that the leader makes on its own to the votes.
enum VoteChange {
    case step(VotePlan.Step)
    /// Updates the supporters, or ends a joint change.
    case record(VoteRecord)
    /// An entry without changes, for `PersistenceProbe`.
    case probe
}

final class VoteManager: ReplicaPart {
    let context: ReplicaContext
    private let members: MemberTracker
    private let monitor: HealthMonitor
    /// The voters, and since when this member has seen them as the leader.
    private var seen = (voters: [MemberID](), since: Tick(milliseconds: 0))
    private var probe = PersistenceProbe()

    init(_ context: ReplicaContext, members: MemberTracker, monitor: HealthMonitor) {
        self.context = context
        self.members = members
        self.monitor = monitor
    }

    func neverVotes(_ member: MemberID) -> Bool { voting(of: member) == .never }

    /// Whether a learner that has caught up may be promoted.
    func isEligible(_ member: MemberID) -> Bool {
        guard settings.voting != .fixed else { return true }
        switch voting(of: member) {
        case nil, .never: return false
        case .fixed: return true
        case .movable:
            guard reportsFitness(member) else { return false }
            // A joining member has reserved its vote, and loses that only to a spare.
            return !isOverdue(member)
                || members.published.rows.contains { $0.member == member && $0.role == .joining }
        }
    }

    /// The change that is due; call this only while the last membership change is committed.
    func nextChange(priority: (MemberID) -> Int32) -> VoteChange? {
        let rows = members.published.rows
        let recorded = members.published.voteRecord
        if seen.voters != node.voters {
            seen = (node.voters, now)
            probe = PersistenceProbe()
        }
        guard members.published.isKnown else { return nil }
        if node.membership.isJoint || !recorded.outgoingVoters.isEmpty {
            var record = recorded
            record.outgoingVoters = []
            return .record(record)
        }
        guard settings.voting != .fixed, !settings.promotesLearners,
            rows.count > 2 || rows.contains(where: { neverVotes($0.member) }),
            members.published.desiredMembership.surplus.isEmpty
        else { return nil }
        let started = rows.filter { !$0.clientURLs.isEmpty }.map(\.member)
        let record = support(among: started, recorded: recorded)
        guard record == recorded else { return .record(record) }
        guard record.supporters == started else { return nil }
        let timeout = settings.voterReplacementMilliseconds
        let plan = VotePlan(
            members: rows.sorted(by: DesiredMembership.isBefore).map {
                describe($0, priority: priority($0.member))
            }, leader: node.id, isEnabled: timeout > 0,
            isSettled: now.since(seen.since) >= timeout,
            isGrowing: members.learnerToPromote(where: isEligible) != nil)
        guard var step = plan.next else { return nil }
        guard step.role == .voter else { return .step(step) }
        switch prove(step.member, isUrgent: step.replaced != nil, replacing: step.replaced) {
        case .needsEntry: return .probe
        case .pending: return nil
        case .passed: break
        }
        // Beside an older release, the failed voter is demoted in a second step.
        if record.jointSupporters != started { step.replaced = nil }
        #if SIMULATION
            if ServerBug.promotionFirst.isPlanted { step.replaced = nil }
        #endif
        return .step(step)
    }

    /// Checks whether a learner that has caught up may add a vote to the cluster now.
    func checkGrowth(by learner: MemberID) -> PersistenceProbe.Result {
        let isReserved = members.published.rows.contains {
            $0.member == learner && $0.role == .joining
        }
        // One more voter does not raise the quorum of an even number, and an operator's addition is not our decision.
        if node.voters.count.isMultiple(of: 2) || isReserved && settings.voting == .fixed {
            return .passed
        }
        // In a scale-down, a voter is about to stop, whether or not it has been replaced.
        let isUrgent = isReserved || !members.published.desiredMembership.surplus.isEmpty
        return prove(learner, isUrgent: isUrgent)
    }

    /// Checks that a newcomer can persist entries, and so can all voters, or for an urgent change a quorum of them.
    private func prove(_ newcomer: MemberID, isUrgent: Bool, replacing replaced: MemberID? = nil)
        -> PersistenceProbe.Result
    {
        #if SIMULATION
            if ServerBug.newcomerUnproven.isPlanted { return .passed }
        #endif
        let voters = node.voters
        let areFit = voters.allSatisfy { monitor[$0]?.lastBeacon == nil || reportsFitness($0) }
        return probe.check(on: node, now: now, lifetime: settings.requestTimeoutMilliseconds) {
            hasPersisted in
            let count = voters.count { $0 != replaced && hasPersisted($0) }
            return hasPersisted(newcomer)
                && (isUrgent ? count > voters.count / 2 : areFit && count == voters.count)
        }
    }

    /// Whether a peer says that it is fit; a slow disk may be no slower than those of the others.
    private func reportsFitness(_ peer: MemberID) -> Bool {
        let state = monitor[peer]?.freshBeacon(at: monitor.time)?.state
        return state == .slowDisk || state?.isFitToVote == true
    }

    /// What the members support, by their own word, or else as recorded.
    private func support(among started: [MemberID], recorded: VoteRecord) -> VoteRecord {
        VoteRecord(
            supporters: started.filter { member in
                voting(of: member).map { $0 != .fixed } ?? recorded.supporters.contains(member)
            },
            jointSupporters: started.filter { member in
                member == node.id
                    ? settings.swapsJointly
                    : monitor[member]?.lastBeacon?.content.swapsJointly
                        ?? recorded.jointSupporters.contains(member)
            })
    }

    private func voting(of member: MemberID) -> VotingPolicy? {
        member == node.id ? settings.voting : monitor[member]?.voting
    }

    private func describe(_ row: MemberRow, priority: Int32) -> VotePlan.Member {
        let domain =
            row.member == node.id
            ? settings.failureDomain : monitor[row.member]?.lastBeacon?.content.failureDomain
        return VotePlan.Member(
            id: row.member, role: row.role, fitness: fitness(of: row),
            neverVotes: neverVotes(row.member), domain: domain ?? "", priority: priority,
            persisted: node.persistedIndex(of: row.member))
    }

    private func fitness(of row: MemberRow) -> VotePlan.Fitness {
        // An unfit leader first gives way, and its successor judges it.
        guard row.member != node.id else {
            return monitor.health.state.isFitToVote ? .stable : .unsettled
        }
        guard let peer = monitor[row.member] else { return .unsettled }
        if peer.isStable(for: settings.preferenceMilliseconds, at: monitor.time) {
            return !row.isLearner || members.isReadyToVote(row) ? .stable : .unsettled
        }
        // A member that is fit at this moment may be recovering.
        return isOverdue(row.member) && peer.fitSince == nil ? .failed : .unsettled
    }

    /// Whether a member's trouble has lasted for the replacement timeout.
    private func isOverdue(_ member: MemberID) -> Bool {
        guard let since = monitor[member]?.troubledSince, settings.voterReplacementMilliseconds > 0
        else { return false }
        return monitor.time.since(since) >= settings.voterReplacementMilliseconds
    }
}
