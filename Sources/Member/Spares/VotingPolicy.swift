// VotingPolicy.swift: what a member lets the leader do with its vote.
// Belongs here: the choices, whose numbers are sent to peers. Never here: the leader's rules (VotePlan.swift).

package enum VotingPolicy: UInt64, Sendable {
    /// The member must not be demoted: it has manual membership, or runs an older release.
    case fixed
    /// The member serves as a voter or as a spare, as the leader decides.
    case movable
    /// `--martlet-never-vote`.
    case never
}
