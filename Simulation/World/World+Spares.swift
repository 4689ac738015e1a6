// World+Spares.swift: checks that votes move to spares, and that no step costs the cluster a failure.
// Belongs here: these checks and their deadlines. Never here: the rules (Member/Spares).

import Raft

@testable import Member

extension World {
    /// In a healthy cluster with a spare, checks the placement of the votes, then kills a voter and lets it return.
    func checkSpares() {
        guard let timeout = setup.voterReplacementMilliseconds, !setup.isUpgraded,
            activeNodes.count > 2, activeNodes.count.isMultiple(of: 2)
        else { return }
        let count = activeNodes.count - 1
        func require(_ what: String, _ isMet: ([SimulatedNode]) -> Bool) {
            let end = now.after(microseconds: .milliseconds(2 * timeout) + .seconds(40))
            while failure == nil {
                if let voters = committedVoters, voters.count == count, isMet(voters) { return }
                if now >= end { fail("spares", what) }
                run(until: now.after(microseconds: .milliseconds(200)))
            }
        }
        let placement = "the votes are not odd in number and spread over the failure domains"
        require(placement, isSpread)
        guard failure == nil, let victim = faultRandom.pick(committedVoters ?? []) else { return }
        end(victim, .killed)
        victim.isHeldDown = true
        require("no spare has replaced \(victim.name)") { !$0.contains { $0 === victim } }
        // It returns in the belief that it still votes.
        victim.isHeldDown = false
        start(victim)
        var isServed = false
        writeUntilSuccess([victim.machine]) { isServed = true }
        require("\(victim.name) does not serve after its return") { _ in isServed }
        require(placement, isSpread)
    }

    /// Checks a leader's decision to change a vote: a demotion must shrink the quorum too.
    ///
    /// The leader cannot know that the member is still unfit, so otherwise the cluster might survive one failure fewer.
    func checkVoteChange(of member: MemberID, by process: MemberProcess) {
        let voters = process.replica.node.voters
        guard voters.contains(member), (voters.count - 1) / 2 == voters.count / 2 else { return }
        fail("spares", "\(process.node.name) demotes one of \(voters.count) voters")
    }

    private var committedVoters: [SimulatedNode]? {
        guard let raft = clients.operators.leader?.process?.replica.node,
            raft.commit >= raft.membershipIndex
        else { return nil }
        return activeNodes.filter { raft.membership.isVoter($0.identity.member) }
    }

    /// Whether no other choice of the spare would leave fewer voters in the largest domain.
    private func isSpread(_ voters: [SimulatedNode]) -> Bool {
        guard !setup.failureDomains.isEmpty else { return true }
        func largest(_ nodes: [SimulatedNode]) -> Int {
            let domains = nodes.map { setup.failureDomains[$0.machine] }
            return domains.map { domain in domains.count { $0 == domain } }.max() ?? 0
        }
        return activeNodes.allSatisfy { spare in
            largest(voters) <= largest(activeNodes.filter { $0 !== spare })
        }
    }
}
