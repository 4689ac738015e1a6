// VoteManager.swift: applies `VotePlan` to what a leader knows about its members.
// Belongs here: who is fit, and whether all members allow votes to move. Never here: the rules (VotePlan.swift).

internal import Etcd
internal import Raft
internal import Storage

/// A change that the leader makes on its own to the votes.
enum VoteChange {
    case step(VotePlan.Step)
    /// Stores which members allow votes to move, so that a later leader knows it of one that it has never heard.
    case record(supporters: [MemberID])
}

final class VoteManager: ReplicaPart {
    let context: ReplicaContext
    private let members: MemberTracker
    private let monitor: HealthMonitor
    /// The voters, and since when this member has seen them as the leader.
    private var seen = (voters: [MemberID](), since: Tick(milliseconds: 0))

    init(_ context: ReplicaContext, members: MemberTracker, monitor: HealthMonitor) {
        (self.context, self.members, self.monitor) = (context, members, monitor)
    }

    func neverVotes(_ member: MemberID) -> Bool { voting(of: member) == .never }

    /// Whether a learner that has caught up may be promoted.
    func isEligible(_ member: MemberID) -> Bool {
        guard settings.voting != .fixed else { return true }
        switch voting(of: member) {
        case nil, .never: return false
        case .fixed: return true
        case .movable:
            // A slow disk may be no slower than those of the voters.
            let state = monitor[member]?.freshBeacon(at: monitor.time)?.state
            guard state == .slowDisk || state?.isFitToVote == true else { return false }
            // A joining member has reserved its vote, and loses that only to a spare.
            return !isOverdue(member)
                || members.published.rows.contains { $0.member == member && $0.role == .joining }
        }
    }

    /// The change that is due; call this only while no other membership change is in progress.
    func nextChange(priority: (MemberID) -> Int32) -> VoteChange? {
        let rows = members.published.rows
        if seen.voters != node.voters { seen = (node.voters, now) }
        guard settings.voting != .fixed, !settings.promotesLearners, members.published.isKnown,
            rows.count > 2 || rows.contains(where: { neverVotes($0.member) }),
            members.published.desiredMembership.surplus.isEmpty
        else { return nil }
        let recorded = members.published.supporters
        let started = rows.filter { !$0.clientURLs.isEmpty }.map(\.member)
        let supporters = started.filter { member in
            voting(of: member).map { $0 != .fixed } ?? recorded.contains(member)
        }
        guard supporters == recorded else { return .record(supporters: supporters) }
        guard supporters == started else { return nil }
        let timeout = settings.voterReplacementMilliseconds
        let plan = VotePlan(
            members: rows.sorted(by: DesiredMembership.isBefore).map {
                describe($0, priority: priority($0.member))
            }, leader: node.id, isEnabled: timeout > 0,
            isSettled: now.since(seen.since) >= timeout,
            isGrowing: members.learnerToPromote(where: isEligible) != nil)
        return plan.next.map(VoteChange.step)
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
            neverVotes: neverVotes(row.member), domain: domain ?? "", priority: priority)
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
