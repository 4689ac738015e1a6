// World+Spares.swift: checks that votes move to spares, and that a failure at any step of that stops no quorum.
// Belongs here: these checks and their deadlines. Never here: the rules (Member/Spares).

import Raft

@testable import Member

extension World {
    /// In a healthy cluster with a spare, checks the placement of the votes, then kills a voter and lets it return.
    func checkSpares() {
        guard setup.voterReplacementMilliseconds != nil, !setup.isUpgraded,
            activeNodes.count > 2, activeNodes.count.isMultiple(of: 2)
        else { return }
        let placement = "the votes are not odd in number and spread over the failure domains"
        // Earlier faults may still cause a swap, and an earlier probe must expire, because it reveals no later fault.
        run(until: now.after(microseconds: Self.requestTimeoutMicroseconds))
        requireVoters(placement, isSpread)
        guard failure == nil, let voters = committedVoters, let victim = faultRandom.pick(voters),
            let spare = activeNodes.first(where: { node in !voters.contains { $0 === node } })
        else { return }
        disruptMove(to: spare, from: victim)
        requireVoters("no spare has replaced \(victim.name)") { !$0.contains { $0 === victim } }
        // It returns in the belief that it still votes.
        release(victim)
        if let voters = committedVoters, !isSpread(voters) { disruptMove(to: victim, from: nil) }
        requireWrite(on: [victim], "\(victim.name) does not serve after its return")
        requireVoters(placement, isSpread)
    }

    /// Fails the spare or the leader at a random step of the next move, and checks that the others go on serving.
    ///
    /// - Parameter dead: the voter to kill, so that the spare replaces it. It returns if the leader fails, because two
    ///   of three voters would be down otherwise.
    private func disruptMove(to spare: SimulatedNode, from dead: SimulatedNode?) {
        // A move has two entries, each of which is first proposed and then committed.
        let step = Int(faultRandom.below(5))
        if let dead { holdDown(dead) }
        guard step > 0 else { return checkHungSpare(spare) }
        for _ in 0..<step {
            run(until: spareDeadline) { moveProgress != nil }
            guard let before = moveProgress else { return }
            run(until: spareDeadline) { moveProgress.map { $0 != before } ?? false }
        }
        guard failure == nil, let leader = clients.operators.leader else { return }
        let target = faultRandom.chance(percent: 50) ? leader : spare
        holdDown(target)
        if target === leader, let dead { release(dead) }
        requireWrite(
            on: activeNodes.filter { !$0.isHeldDown },
            "no write succeeds since \(target.name) failed at step \(step) of a move to \(spare.name)"
        )
        release(target)
        if let dead, !dead.isHeldDown { holdDown(dead) }
    }

    /// Checks that a spare gets no vote while its disk hangs, which nothing shows in a quiet cluster.
    private func checkHungSpare(_ spare: SimulatedNode) {
        spare.process?.logStallMicroseconds = .seconds(3600)
        let due = (setup.voterReplacementMilliseconds ?? 0) + Self.preferenceMilliseconds
        run(until: now.after(microseconds: .milliseconds(due) + .seconds(2)))
        if moveProgress?.membership.isVoter(spare.identity.member) == true {
            fail("spares", "\(spare.name) got a vote although its disk hangs")
        }
        holdDown(spare)
        release(spare)
    }

    private func holdDown(_ node: SimulatedNode) {
        end(node, .killed)
        node.isHeldDown = true
    }

    private func release(_ node: SimulatedNode) {
        node.isHeldDown = false
        start(node)
    }

    private var spareDeadline: Moment {
        let timeout = setup.voterReplacementMilliseconds ?? 0
        return now.after(microseconds: .milliseconds(2 * timeout) + .seconds(40))
    }

    private func requireVoters(_ what: String, _ isMet: ([SimulatedNode]) -> Bool) {
        let end = spareDeadline
        while failure == nil {
            if let voters = committedVoters, voters.count == activeNodes.count - 1, isMet(voters) {
                return
            }
            if now >= end { fail("spares", what) }
            run(until: now.after(microseconds: .milliseconds(200)))
        }
    }

    private func requireWrite(on nodes: [SimulatedNode], _ what: String) {
        var isServed = false
        writeUntilSuccess(nodes.map(\.machine)) { isServed = true }
        run(until: spareDeadline) { isServed }
        if failure == nil, !isServed { fail("spares", what) }
    }

    /// The leader's configuration; nil if there is no leader.
    private var moveProgress: (membership: Membership, isCommitted: Bool)? {
        clients.operators.leader?.process.map {
            let raft = $0.replica.node
            return (raft.membership, raft.commit >= raft.membershipIndex)
        }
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
            raft.commit >= raft.membershipIndex, !raft.membership.isJoint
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
