// World+Priority.swift: checks that a healthy cluster is led by a member of the highest priority, and stays so.
// Belongs here: the check's steps and deadlines. Never here: the policy (Member/Leadership/LeaderPreference.swift).

import Raft

@testable internal import Etcd
@testable import Member

extension World {
    /// `ReplicaSettings.preferenceMilliseconds` of a world whose seed draws the priorities.
    static let preferenceMilliseconds: UInt64 = 200

    func checkPriorities() {
        guard !setup.priorities.isEmpty else { return }
        func priority(_ node: SimulatedNode?) -> Int32 {
            node?.process?.settings.leaderPriority ?? .min
        }
        let unit = UInt64.milliseconds(Self.preferenceMilliseconds)
        let highest = votingNodes.map(priority).max()
        // The faults may have left the longest backoff, also on a member that is elected later.
        run(until: now.after(microseconds: 200 * unit)) {
            priority(clients.operators.leader) == highest
        }
        guard failure == nil else { return }
        guard let leader = clients.operators.leader, priority(leader) == highest else {
            return fail("priority", "no member of the highest priority has become the leader")
        }
        requireNoAttempt(by: leader, for: 40 * unit, "although no member has a higher priority")
        guard failure == nil, let lower = votingNodes.first(where: { priority($0) != highest }),
            clients.operators.leader === leader, let term = leader.process?.status.raft.term
        else { return }
        let request = MoveLeaderRequest(targetID: lower.identity.member.rawValue)
        clients.ask(leader.machine, .moveLeader, request.encoded(), timeout: .seconds(5)) { _ in }
        run(until: now.after(microseconds: .seconds(1))) { clients.operators.leader === lower }
        guard clients.operators.leader === lower,
            lower.process?.status.raft.term.rawValue == term.rawValue + 1
        else { return }
        requireNoAttempt(
            by: lower, for: 20 * unit, "soon after an operator has moved the leadership there")
    }

    /// Runs while `node` keeps its term, which a slow packet may end, and fails if it begins a transfer for a priority.
    private func requireNoAttempt(by node: SimulatedNode, for microseconds: UInt64, _ when: String)
    {
        guard let process = node.process else { return }
        let term = process.status.raft.term
        let count = process.replica.transfer.preference.attemptCount
        let hasAttempted = { process.replica.transfer.preference.attemptCount > count }
        run(until: now.after(microseconds: microseconds)) {
            hasAttempted() || process.status.raft.term != term
        }
        if failure == nil, hasAttempted() { fail("priority", "\(node.name) gives way \(when)") }
    }
}
