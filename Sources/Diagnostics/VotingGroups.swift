// VotingGroups.swift: the voters by which a cluster's quorum is counted.
// Belongs here: choosing among the members' Raft configurations. Never here: counting (Survey.swift).
// Why: Raft uses a configuration as soon as it is in the log, whereas the member list changes with its commit.

internal import Etcd
internal import Member

struct VotingGroups {
    /// The IDs of the voters; during a joint change, those of the half in which fewer work.
    let decisive: [String]
    let isJoint: Bool

    /// Takes the leader's configuration, or else that of the newest log, which wins an election.
    ///
    /// Nil if the member list, which is as of the index `committed`, may be newer than all reported configurations.
    init?(reports: [MemberReport], committed: UInt64) {
        let term = reports.map(\.term).max()
        func rank(_ report: MemberReport) -> (Int, UInt64, UInt64) {
            let leads = report.leader == report.id && report.term == term
            return (leads ? 1 : 0, report.lastTerm, report.lastIndex)
        }
        let known = reports.filter { !$0.voters.isEmpty && $0.lastIndex >= committed }
        guard let newest = known.max(by: { rank($0) < rank($1) }) else { return nil }
        func strength(_ voters: [String]) -> (Int, Int) {
            let present = reports.filter { voters.contains($0.id.idText) }
            return (present.count, present.count { $0.state?.isFitToVote == true })
        }
        isJoint = !newest.outgoingVoters.isEmpty
        decisive =
            isJoint && strength(newest.outgoingVoters) < strength(newest.voters)
            ? newest.outgoingVoters : newest.voters
    }
}
