// Operators.swift: simulated administrators who change the membership and transfer leadership.
// Belongs here: requests of the Cluster and Maintenance services, adding and losing machines, raising the quota.
// Never here: the timing of these actions (Faults/).
// Source: Rules.md K1 to K8, M9; a member is added as a voter, or as a learner that is promoted later.

import Raft
import Storage

@testable import Etcd
@testable import Member
@testable import Settings

/// The operators of one world, who normally make one membership change at a time.
final class Operators {
    unowned(unsafe) let world: World
    private var isChanging = false
    /// The maximum number of machines in a world, including removed ones.
    private static let machinesMax = 12

    init(world: World) {
        self.world = world
    }

    /// The member that leads in the newest term; nil if none does.
    var leader: SimulatedNode? {
        var found: (node: SimulatedNode, term: UInt64)?
        for node in world.nodes {
            guard let raft = node.process?.replica.node, raft.role == .leader else { continue }
            if let found, found.term >= raft.term.rawValue { continue }
            found = (node, raft.term.rawValue)
        }
        return found?.node
    }

    /// Asks the leader to transfer leadership to a random voter.
    func moveLeader() {
        guard let leader, let raft = leader.process?.replica.node,
            let target = world.faultRandom.pick(raft.membership.voters.filter { $0 != raft.id })
        else { return }
        world.faults.count(.leaderMoved)
        let request = MoveLeaderRequest(targetID: target.rawValue)
        world.clients.ask(
            leader.machine, .moveLeader, request.encoded(), timeout: .seconds(5)
        ) { _ in }
    }

    /// Destroys a random voter's machine and disk, and starts replacing its member.
    func loseMachine() {
        guard let leader, let raft = leader.process?.replica.node, raft.membership.voters.count > 2,
            world.nodes.count < Self.machinesMax, hasNoLostMember(raft),
            let victim = world.faultRandom.pick(raft.membership.voters),
            let machine = world.machine(of: victim.rawValue)
        else { return }
        let node = world.nodes[machine]
        guard world.plan.isBootstrapped(without: node) else { return }
        world.faults.count(.diskLost)
        world.note(.fault, machine, UInt64(FaultKind.diskLost.rawValue), 0, "diskLost")
        world.end(node, .powerLost(.nothing))
        node.disk.wipe()
        node.isRetired = true
        replaceLost()
    }

    /// Whether every member still has its machine and disk; a second loss at the same time could destroy the quorum.
    func hasNoLostMember(_ raft: RaftNode) -> Bool {
        lost(raft) == nil && !world.nodes.contains(where: \.isWiped)
    }

    /// Returns a member whose machine is permanently gone, if there is one.
    private func lost(_ raft: RaftNode) -> MemberID? {
        raft.membership.members.first { member in
            world.machine(of: member.rawValue).map { world.nodes[$0].isRetired } ?? false
        }
    }

    /// The time between an operator's steps, shortened for runs of only a few seconds.
    private var stepMicroseconds: UInt64 { min(.seconds(1), world.setup.safetyMicroseconds / 10) }

    /// Keeps changing the membership until the initial number of voters is restored.
    func replaceLost() {
        world.schedule(after: stepMicroseconds) { [self] in
            guard !world.plan.isOver else { return }
            guard let raft = leader?.process?.replica.node else { return replaceLost() }
            if lost(raft) == nil, raft.membership.voters.count >= world.setup.members { return }
            changeMembers()
            replaceLost()
        }
    }

    /// Adds, promotes or removes a member, unless a change is in progress.
    func changeMembers() {
        guard !isChanging, let leader, let raft = leader.process?.replica.node else { return }
        if let gone = lost(raft) { return remove(gone.rawValue, on: leader.machine) }
        let voters = raft.membership.voters.count
        let learners = raft.membership.learners
        if let learner = learners.first { return promote(learner.rawValue, on: leader.machine) }
        let grows = voters <= 3 || voters < 5 && world.faultRandom.chance(percent: 50)
        if grows, world.nodes.count < Self.machinesMax { return add(on: leader.machine) }
        guard voters > 3, let victim = world.faultRandom.pick(raft.membership.voters) else {
            return
        }
        remove(victim.rawValue, on: leader.machine)
    }

    /// Requests several membership changes at once.
    func changeMembersConcurrently() {
        guard let leader, let raft = leader.process?.replica.node, lost(raft) == nil,
            world.nodes.count + 1 < Self.machinesMax
        else { return }
        world.faults.count(.changesAtOnce)
        for learner in raft.membership.learners { promote(learner.rawValue, on: leader.machine) }
        if raft.membership.voters.count > 3,
            let victim = world.faultRandom.pick(raft.membership.voters.filter { $0 != raft.id })
        {
            remove(victim.rawValue, on: leader.machine)
        }
        add(on: leader.machine)
    }

    /// Restarts every process with a larger quota or none, which removes the cause of a NOSPACE alarm.
    func raiseQuota() {
        guard world.quotaBytes != nil else { return }
        world.quotaBytes = world.setup.raisedQuotaBytes
        for node in world.nodes where node.process != nil {
            world.end(node, .stopped)
            world.start(node)
        }
    }

    private func ask(
        _ machine: Int, _ method: Method, _ message: [UInt8], _ end: @escaping (Reply) -> Void
    ) {
        isChanging = true
        world.clients.ask(machine, method, message, timeout: .seconds(5)) { [self] reply in
            isChanging = false
            end(reply)
        }
    }

    private func add(on leaderMachine: Int) {
        let newMachine = world.nodes.count
        let url = SimulatedNode.peerURL(newMachine)
        let request = MemberAddRequest(
            peerURLs: [url], isLearner: world.faultRandom.chance(percent: 50))
        ask(leaderMachine, .memberAdd, request.encoded()) { [self] reply in
            guard case .message(let bytes) = reply else { return }
            do throws(WireError) {
                let response = try MemberAddResponse(decoding: bytes)
                join(response, cluster: world.nodes[leaderMachine].identity.clusterID, url: url)
            } catch {
                world.fail("codec", "the response to MemberAdd cannot be read: \(error)")
            }
        }
    }

    private func join(_ response: MemberAddResponse, cluster: UInt64, url: String) {
        guard SimulatedNode.machine(ofURL: url) == world.nodes.count else { return }
        world.faults.count(.memberAdded)
        let node = world.addNode(
            identity: Identity(clusterID: cluster, memberID: response.added.id), initialMembers: [],
            peers: response.members.map(MemberRow.init))
        world.note(.member, node.machine, response.added.id, 0, "added")
        if world.nodes.contains(where: \.isRetired) { world.marks.reach(.memberReplaced) }
        // Members that learned of the new member before its machine existed connect to it now.
        for other in world.nodes {
            guard let process = other.process else { continue }
            world.network.update(process, process.directory.members)
        }
        world.start(node)
    }

    private func promote(_ member: UInt64, on machine: Int) {
        ask(machine, .memberPromote, MemberPromoteRequest(id: member).encoded()) { [self] reply in
            guard case .message = reply else { return }
            world.faults.count(.memberPromoted)
            world.marks.reach(.learnerPromoted)
        }
    }

    private func remove(_ member: UInt64, on machine: Int) {
        ask(machine, .memberRemove, MemberRemoveRequest(id: member).encoded()) { [self] reply in
            guard case .message = reply, let gone = world.machine(of: member) else { return }
            world.faults.count(.memberRemoved)
            world.note(.member, gone, member, 1, "removed")
            // Stop the removed member soon, as an operator would, because it may never learn of its removal.
            world.schedule(after: .seconds(10)) { [self] in
                world.end(world.nodes[gone], .removed)
                world.nodes[gone].isRetired = true
            }
        }
    }
}
