// ReconfigurationRules.swift: whether a membership change would leave a cluster that can still commit.
// Belongs here: the quorum checks of --strict-reconfig-check. Never here: executing a change (Executor+Cluster.swift),
// joint quorums (Raft).
// Source: Rules.md K3-K6. K3 is as in etcd 3.5.30 and 3.6.11, which let a cluster grow while a minority is down.

internal import Etcd
internal import Raft
internal import Storage

/// Validates one membership change against the members before the change.
struct ReconfigurationRules {
    let members: [MemberRow]
    let view: ClusterView
    /// The leader's ID; the leader always counts as connected.
    let ownID: MemberID

    private var voters: [MemberRow] { members.filter { !$0.isLearner } }

    private static func quorum(of count: Int) -> Int { count / 2 + 1 }

    // Counts the members that have ever started: a member publishes its name at its first start (Rules.md K9).
    private static func started(_ members: [MemberRow]) -> Int {
        members.count { !$0.name.isEmpty }
    }

    /// Counts the voters that have been connected for `ClusterView.steadyMilliseconds`, including this member.
    private func connected(_ voters: [MemberRow]) -> Int {
        voters.count { $0.member == ownID || view.contact(with: $0.member) == .steady }
    }

    /// Counts the responsive voters, including this member.
    private func responsive(_ voters: [MemberRow]) -> Int {
        voters.count { $0.member == ownID || view.contact(with: $0.member).isResponsive }
    }

    /// Refuses an addition unless enough existing voters are started and connected to form the enlarged quorum.
    ///
    /// When a voter is added, members that await automatic promotion (`joining`) count as voters, as they would in
    /// etcd. A sole member may add another (Rules.md K4).
    func checkAdding(isLearner: Bool) throws(EtcdError) {
        let voters = isLearner ? voters : members.filter { $0.role != .learner }
        if !isLearner {
            let started = Self.started(voters)
            let isFirstPair = voters.count == 1 && started == 1
            guard isFirstPair || started >= Self.quorum(of: voters.count + 1) else {
                throw .notEnoughStartedMembers
            }
        }
        guard voters.count == 1 || connected(voters) >= Self.quorum(of: voters.count + 1) else {
            throw .unhealthy
        }
    }

    /// Refuses a learner that joins automatically unless a quorum of the current voters is responsive.
    ///
    /// etcd requires the quorum of a cluster with one more voter (`checkAdding`). Under that rule a failed voter would
    /// block the very members that could replace it.
    func checkJoining() throws(EtcdError) {
        guard responsive(voters) >= Self.quorum(of: voters.count) else { throw .unhealthy }
    }

    /// Refuses to remove a voter if the remaining voters would have no quorum; a learner can always be removed.
    func checkRemoving(_ id: MemberID) throws(EtcdError) {
        let voters = voters
        guard voters.contains(where: { $0.member == id }) else { return }
        let rest = voters.filter { $0.member != id }
        guard Self.started(rest) >= Self.quorum(of: rest.count) else {
            throw .notEnoughStartedMembers
        }
        // Removing a connected voter lowers the number of connected voters by one. Removing a disconnected voter does
        // not, but its failure may just have cost the cluster its quorum, so check that enough of the rest respond.
        let isLost = id != ownID && view.contact(with: id) == .none
        let count = isLost ? responsive(rest) : connected(voters) - 1
        guard count >= Self.quorum(of: rest.count) else { throw .unhealthy }
    }

    /// Refuses to promote a learner if too few voters have ever started.
    func checkPromoting() throws(EtcdError) {
        // The learner counts as a voter that has started.
        guard Self.started(voters) + 1 >= Self.quorum(of: voters.count + 1) else {
            throw .notEnoughStartedMembers
        }
    }
}
