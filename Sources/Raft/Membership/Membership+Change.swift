// Membership+Change.swift: the valid transitions between configurations.
// Belongs here: the rules of a single step. Never here: when a step may be taken (RaftNode+Membership.swift).
// Source: Raft paper §6 (joint consensus); thesis §4.1 (one server at a time).
//
//   simple ──at most one voter differs──▶ simple
//   simple ──any other change──▶ joint ──left──▶ simple

extension Membership {
    /// Why a configuration is invalid, or cannot follow the current one.
    public enum Problem: Equatable, Sendable {
        /// The configuration has no voters.
        case noVoters
        /// The configuration has more than `membersMax` members.
        case tooManyMembers
        /// A list is not in ascending order, or names a member twice.
        case notAscending
        /// A learner is also a voter, or a member of `learnersNext` is in `voters` or missing from `outgoing`.
        case rolesOverlap
        /// More than one voter differs, so majorities might not overlap; use `next(toward:)` to get a joint
        /// configuration.
        case tooManyVotersDiffer
        /// The outgoing half of a joint configuration differs from the current voters.
        case outgoingNotInForce
    }

    /// The next configuration on the path to a non-joint target.
    ///
    /// Returns the target if at most one voter differs, and otherwise the joint configuration that leads to it. From a
    /// joint configuration, the next step is always `left`.
    public func next(toward target: Membership) -> Membership {
        if isJoint { return left }
        if votersDiffering(from: target) <= 1 { return target }
        var joint = target
        joint.outgoing = voters
        joint.learners = target.learners.filter { !voters.contains($0) }
        joint.learnersNext = target.learners.filter { voters.contains($0) }
        return joint
    }

    /// The configuration after leaving the joint phase: only the incoming voters vote.
    public var left: Membership {
        Membership(voters: voters, learners: learners + learnersNext)
    }

    /// Why this configuration is invalid on its own; nil if it is valid.
    public var problem: Problem? {
        if voters.isEmpty { return .noVoters }
        for list in [voters, outgoing, learners, learnersNext]
        where list != Membership.ascending(list) { return .notAscending }
        if members.count > Membership.membersMax { return .tooManyMembers }
        for learner in learners where isVoter(learner) { return .rolesOverlap }
        for learner in learnersNext
        where voters.contains(learner) || !outgoing.contains(learner) { return .rolesOverlap }
        return nil
    }

    /// Why `next` cannot directly follow this non-joint configuration; nil if it can.
    func problem(withNext next: Membership) -> Problem? {
        if let problem = next.problem { return problem }
        if next.isJoint { return next.outgoing == voters ? nil : .outgoingNotInForce }
        return votersDiffering(from: next) <= 1 ? nil : .tooManyVotersDiffer
    }

    private func votersDiffering(from other: Membership) -> Int {
        voters.filter { !other.voters.contains($0) }.count
            + other.voters.filter { !voters.contains($0) }.count
    }
}
