// Membership.swift: the members of a Raft cluster and their roles.
// Belongs here: the record and its queries. Never here: valid transitions (Membership+Change.swift), encoding
// (Membership+Bytes.swift), when a configuration takes effect (MembershipHistory.swift).
// Source: Raft paper §6; thesis §4.2.1 (learners), §4.3 (joint consensus).

/// A Raft configuration: the members of a cluster and their roles.
///
/// A joint configuration (non-empty `outgoing`) needs majorities of both `voters` and `outgoing`.
public struct Membership: Equatable, Sendable {
    /// The maximum number of members in all roles; above any practical cluster size, it bounds untrusted input.
    public static let membersMax = 64

    /// The voters, in ascending order; in a joint configuration, the incoming half.
    public var voters: [MemberID]

    /// The voters before the change, in ascending order, while joint; empty otherwise.
    public var outgoing: [MemberID]

    /// The non-voting members, in ascending order; none of them is in another list.
    public var learners: [MemberID]

    /// Members of `outgoing`, in ascending order, that become learners when the joint phase ends.
    public var learnersNext: [MemberID]

    /// Creates a non-joint configuration; the lists are sorted and deduplicated.
    public init(voters: [MemberID], learners: [MemberID] = []) {
        self.voters = Membership.ascending(voters)
        self.learners = Membership.ascending(learners)
        outgoing = []
        learnersNext = []
    }

    /// Whether this is a joint configuration, which needs two majorities.
    public var isJoint: Bool { !outgoing.isEmpty }

    /// All members, in ascending order and without duplicates.
    public var members: [MemberID] {
        let hasOnlyVoters = outgoing.isEmpty && learners.isEmpty
        return Membership.ascending(hasOnlyVoters ? voters : voters + outgoing + learners)
    }

    /// Whether a member is a voter, in either half of a joint configuration.
    public func isVoter(_ member: MemberID) -> Bool {
        voters.contains(member) || outgoing.contains(member)
    }

    /// Whether a member is a voter or a learner.
    public func contains(_ member: MemberID) -> Bool {
        isVoter(member) || learners.contains(member)
    }

    static func ascending(_ members: [MemberID]) -> [MemberID] {
        if members.indices.dropFirst().allSatisfy({ members[$0 - 1] < members[$0] }) {
            return members
        }
        var result: [MemberID] = []
        for member in members.sorted() where result.last != member { result.append(member) }
        return result
    }
}
