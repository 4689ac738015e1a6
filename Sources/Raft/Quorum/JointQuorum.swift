// JointQuorum.swift: quorum decisions of a configuration, which may be joint.
// Belongs here: combining two majorities. Never here: counting (Majority.swift), who the voters are (Membership/).
// Source: Raft paper §6: agreement requires separate majorities of old and new configuration.

/// The voters of a configuration; in a joint configuration, a decision needs a majority of each half.
package struct JointQuorum: Equatable, Sendable {
    private let incoming: Majority

    /// The voters of the old configuration; nil unless the configuration is joint.
    private let outgoing: Majority?

    /// The voters of both halves, sorted and without duplicates.
    package let voters: [MemberID]

    package init(_ membership: Membership) {
        incoming = Majority(voters: membership.voters)
        outgoing = membership.isJoint ? Majority(voters: membership.outgoing) : nil
        voters = Membership.ascending(membership.voters + membership.outgoing)
    }

    package var isJoint: Bool { outgoing != nil }

    package func contains(_ member: MemberID) -> Bool { voters.contains(member) }

    /// The highest value that a majority of each half has reached.
    package func quorumValue<Value: Comparable>(
        reached: (MemberID) -> Value, ifNoVoters: Value
    ) -> Value {
        let value = incoming.quorumValue(reached: reached, ifNoVoters: ifNoVoters)
        guard let outgoing else { return value }
        return min(value, outgoing.quorumValue(reached: reached, ifNoVoters: ifNoVoters))
    }

    package func isMet(by condition: (MemberID) -> Bool) -> Bool {
        incoming.isMet(by: condition) && (outgoing?.isMet(by: condition) ?? true)
    }

    /// The result of a vote: won if both halves grant it, lost if either half rejects it.
    package func result(of vote: (MemberID) -> Bool?) -> Majority.VoteResult {
        let first = incoming.result(of: vote)
        guard let second = outgoing?.result(of: vote) else { return first }
        if first == .lost || second == .lost { return .lost }
        return first == .won && second == .won ? .won : .pending
    }
}
