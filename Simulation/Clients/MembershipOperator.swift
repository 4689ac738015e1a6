// MembershipOperator.swift: bootstraps and scales a cluster that uses automatic membership.
// Belongs here: `martlet bootstrap`, StatefulSet scaling with `martlet leave`, lost disks, the expected final
// membership. Never here: the decisions (Member/Bootstrap, DesiredMembership.swift), members without data
// (ClusterSearchAgent.swift).
// Source: Commands/MembersCommand.swift.

import Raft
import Storage

@testable import Etcd
@testable import Member

/// The operator of a world with automatic membership.
///
/// Machines are numbered from 0, like pods.
final class MembershipOperator {
    /// The maximum cluster size.
    static let machinesMax = 6
    /// The name of the StatefulSet that the members belong to.
    private static let statefulSet = "n"
    static func podName(_ machine: Int) -> String { "\(statefulSet)-\(machine)" }
    /// How long `martlet bootstrap` waits for the responses to its probes, and the pause before other requests retry.
    private static let roundMicroseconds: UInt64 = .milliseconds(500)
    /// How long a terminating machine waits for its member to leave; it waits longer if the cluster cannot spare it.
    private static let timeoutMicroseconds: UInt64 = .seconds(20)

    unowned(unsafe) let world: World
    /// The desired replica count; the machines `0..<desiredCount` should run.
    private(set) var desiredCount: Int
    /// The StatefulSet's version, which orders its replica counts.
    private var version: Int64 = 1
    private let initialMembers: [Int]
    /// Whether an initial member may have voted, after which losing a disk can lose Raft state.
    var mayHaveVoted = false
    /// Whether `martlet bootstrap` has reported that the cluster exists.
    private var isBootstrapped = false
    private var isScaling = false
    private var random: RandomStream
    // The latest state read from the members' tables.
    private var incarnation: UInt64 = 0
    private var known: (index: UInt64, rows: [MemberRow], desiredCount: Int) = (0, [], 0)
    /// The replica counts declared since `known` was read.
    private var recentCounts: [Int] = []

    init(world: World) {
        self.world = world
        desiredCount = world.setup.members
        initialMembers = Array(0..<desiredCount)
        random = RandomStream(seed: world.setup.seed, .faults, number: 3)
    }

    // MARK: bootstrap

    /// Runs `martlet bootstrap` on random machines until it succeeds; each run may be interrupted at any point.
    func bootstrap() {
        let machine = random.pick(initialMembers) ?? 0
        let rounds = world.plan.isOver ? .max : random.within(1...8)
        bootstrap(from: machine, rounds: rounds)
    }

    private func bootstrap(from machine: Int, rounds: UInt64) {
        guard !isBootstrapped else { return }
        guard rounds > 0 else {
            return world.schedule(after: random.within(0...UInt64.seconds(1))) { [self] in
                bootstrap()
            }
        }
        var responses = initialMembers.map {
            (address: "n\($0)", response: ParticipantResponse?.none)
        }
        for (index, target) in initialMembers.enumerated() {
            world.probeParticipant(of: target, from: machine) { responses[index].response = $0 }
        }
        world.schedule(after: Self.roundMicroseconds) { [self] in
            switch BootstrapStep(responses, token: "") {
            case .done, .noQuorum: return finishBootstrap()
            case .propose(let proposals): proposals.forEach { send($0, from: machine) }
            // Retry even after a refusal, which may last only until a machine that lost its disk has restarted.
            case .wait, .refuse: break
            }
            bootstrap(from: machine, rounds: rounds - 1)
        }
    }

    /// Sends a bootstrap request, sometimes so late that the target has restarted or been wiped.
    private func send(_ proposal: BootstrapStep.Assignment, from machine: Int) {
        let delay = random.chance(percent: 20) ? random.within(0...UInt64.seconds(2)) : 0
        let target = initialMembers[proposal.index]
        world.schedule(after: delay) { [world] in
            world.network.transmit(from: machine, to: target) {
                guard world.nodes[target].isRunning(at: world.now) else { return }
                _ = world.nodes[target].searchAgent?.accept(proposal.proposal)
            }
        }
    }

    private func finishBootstrap() {
        isBootstrapped = true
        declare {}
    }

    // MARK: scale

    /// Changes the replica count at random; machines then start, or leave one at a time.
    func scale() {
        guard isBootstrapped, !isScaling,
            let number = world.faultRandom.pick(
                (1...Self.machinesMax).filter { $0 != desiredCount })
        else { return }
        isScaling = true
        world.plan.recordFault(.scaling, Array(0..<number), 0)
        let previous = desiredCount
        desiredCount = number
        version += 1
        for machine in min(previous, number)..<number { run(world.nodes[machine]) }
        declare { [self] in
            guard previous > number else { return isScaling = false }
            leave(previous - 1)
        }
    }

    /// Starts a new or previously stopped machine, sometimes with an empty disk.
    private func run(_ node: SimulatedNode) {
        node.isRetired = false
        if random.chance(percent: 50), canLose(node) {
            node.disk.wipe()
            node.isWiped = true
        }
        world.start(node)
    }

    /// Declares the replica count again, because a delayed earlier request may have arrived after the latest one.
    func redeclareCount() { if isBootstrapped { declare {} } }

    /// Sends the replica count to the cluster, retrying until it is accepted.
    private func declare(_ done: @escaping () -> Void) {
        recentCounts.append(desiredCount)
        ask(declareRequest, from: random.below(world.nodes.count)) { [self] response in
            guard response == nil else { return done() }
            world.schedule(after: Self.roundMicroseconds) { [self] in declare(done) }
        }
    }

    /// The StatefulSet's current state, as Kubernetes would report it.
    private var declareRequest: DeclareMembersRequest {
        .with {
            $0.count = Int64(desiredCount)
            $0.version = version
            $0.statefulSet = Self.statefulSet
            $0.firstOrdinalPlusOne = 1
        }
    }

    /// Sends the request to a random running member.
    private func ask(
        _ request: DeclareMembersRequest, from machine: Int,
        _ end: @escaping (DeclareMembersResponse?) -> Void
    ) {
        guard let target = random.pick(world.nodes.filter { $0.process != nil }.map(\.machine))
        else {
            return end(nil)
        }
        world.requestChange(.declareMembers(request), at: target, from: machine) { response in
            guard case .message(let bytes) = response else { return end(nil) }
            end(DeclareMembersResponse(valid: bytes))
        }
    }

    // MARK: leave

    /// Stops the machines beyond the replica count, highest index first.
    private func leave(_ machine: Int) {
        guard machine >= desiredCount else { return isScaling = false }
        let node = world.nodes[machine]
        // Some machines stop without leaving, so the leader must remove their members automatically.
        let isSudden = !world.plan.isOver && random.chance(percent: 25)
        let timeout = isSudden ? 0 : Self.timeoutMicroseconds
        leave(node, until: world.now.after(microseconds: timeout))
    }

    private func leave(_ node: SimulatedNode, until end: Moment) {
        guard world.now < end || !canLose(node) else { return stop(node) }
        let request = declareRequest
        ask(request, from: node.machine) { [self] response in
            if let response, LeavingStep(response, to: request, of: node.memberName) == .done {
                world.marks.reach(.leftBeyond)
                return stop(node)
            }
            world.schedule(after: Self.roundMicroseconds) { [self] in leave(node, until: end) }
        }
    }

    private func stop(_ node: SimulatedNode) {
        node.isRetired = true
        node.isWiped = false
        node.searchAgent?.stop()
        world.end(node, random.chance(percent: 50) ? .stopped : .killed)
        world.schedule(after: random.within(0...UInt64.seconds(1))) { [self] in
            leave(node.machine - 1)
        }
    }

    /// Whether the cluster stays available and loses no data without `node`.
    ///
    /// A learner can be lost only if there are at least two voters. With a single voter, the learner may be promoted at
    /// any time, and the resulting cluster of two would have no quorum without it.
    private func canLose(_ node: SimulatedNode) -> Bool {
        guard let raft = world.clients.operators.leader?.process?.replica.node else { return false }
        let own = node.identity.member
        guard !raft.membership.isJoint else { return false }
        return raft.membership.isVoter(own)
            ? hasDurableQuorum(by: raft, without: own) : raft.membership.voters.count > 1
    }

    /// Whether a quorum of voters has the cluster's data on disk even without the voter `lost`.
    ///
    /// This must also hold among the machines that remain after a scale-down, because the rest may leave at any time.
    private func hasDurableQuorum(by raft: RaftNode, without lost: MemberID) -> Bool {
        let voters = raft.membership.voters.map {
            (id: $0, machine: world.machine(of: $0.rawValue))
        }
        let others = voters.filter { voter in
            guard voter.id != lost, let machine = voter.machine else { return false }
            let durable = world.nodes[machine].process?.replica.node.durable
            return durable.map { $0 >= raft.membershipIndex && $0.rawValue > 20 } ?? false
        }
        func isQuorum(of machines: Range<Int>) -> Bool {
            func isAmong(_ voter: (id: MemberID, machine: Int?)) -> Bool {
                voter.machine.map(machines.contains) ?? true
            }
            return others.count(where: isAmong) > voters.count(where: isAmong) / 2
        }
        return isQuorum(of: 0..<world.nodes.count) && isQuorum(of: 0..<desiredCount)
    }

    // MARK: lost disks

    /// Wipes a random machine's disk; once a member may have voted, does so only if the cluster can spare the machine.
    func loseDisk() {
        let running = world.nodes.prefix(desiredCount).filter {
            ($0.process != nil || $0.searchAgent != nil) && !$0.isRetired
        }
        guard let node = world.faultRandom.pick(running) else { return }
        if mayHaveVoted {
            guard canLose(node) else { return }
            node.isWiped = true
        } else if !node.disk.files(where: { $0.hasSuffix("/identity") }).isEmpty {
            world.marks.reach(.foundedAnew)
        }
        world.plan.recordFault(.diskLost, [node.machine], 0)
        node.searchAgent?.stop()
        world.end(node, .powerLost(.nothing))
        node.disk.wipe()
        world.startLater(node, after: world.faultRandom.within(0...UInt64.seconds(2)))
    }

    // MARK: checks

    /// Checks that all members share one cluster incarnation, and that the replica count justifies each removal.
    func check(at rows: [MemberRow], by process: MemberProcess) {
        let own = process.status.replica.incarnation
        if incarnation == 0 { incarnation = own }
        if own != 0, own != incarnation {
            world.fail(
                "one cluster",
                "\(process.node.name) serves a different cluster than the other members")
        }
        let index = process.store.pages.committedState.index
        guard index > known.index else { return }
        let number = process.replica.members.published.declared.count
        let numbers = ([known.desiredCount, number] + recentCounts).filter { $0 > 0 }
        for row in known.rows {
            // A member that lost its disk is replaced at the same URL.
            guard !rows.contains(where: { $0.id == row.id || $0.peerURLs == row.peerURLs }),
                let machine = row.peerURLs.first.flatMap(SimulatedNode.machine(ofURL:)),
                !numbers.contains(where: { machine >= $0 })
            else { continue }
            world.fail(
                "declared number",
                "n\(machine) was removed although the desired cluster size was \(numbers) throughout"
            )
        }
        known = (index, rows, number)
        recentCounts = isScaling ? [desiredCount] : []
    }

    /// Whether the desired members are present and all vote, except that an even count may leave one learner.
    var hasDesiredMembership: Bool {
        guard isBootstrapped, !isScaling,
            let raft = world.clients.operators.leader?.process?.replica.node
        else { return false }
        let wanted = world.nodes.prefix(desiredCount).map(\.identity.member.rawValue)
        let voters = raft.membership.voters.count
        let isEven = desiredCount.isMultiple(of: 2)
        return !raft.membership.isJoint
            && raft.membership.members.map(\.rawValue) == wanted.sorted()
            && (voters == desiredCount || isEven && voters == desiredCount - 1)
    }

    /// A description of the membership, for failure messages.
    var state: String {
        let membership = world.clients.operators.leader?.process?.replica.node.membership
        let searchingNodes = world.nodes.filter { $0.searchAgent != nil }.map(\.name)
        return
            "the desired size is \(desiredCount)\(isBootstrapped ? "" : " (not bootstrapped)"); there are "
            + "\(membership?.voters.count ?? 0) voters and \(membership?.learners.count ?? 0) learners; "
            + "\(searchingNodes) are searching for a cluster\(isScaling ? ", and a scale-down is pending" : "")"
    }
}

extension World {
    /// Starts machines with empty disks, and bootstraps the cluster.
    func startAutomaticMembership() {
        for machine in 0..<MembershipOperator.machinesMax {
            let placeholder = Identity(clusterID: 0, memberID: UInt64(machine + 1))
            let node = addNode(identity: placeholder, initialMembers: [], peers: [])
            node.isRetired = machine >= setup.members
            node.memberName = MembershipOperator.podName(machine)
        }
        let membershipOperator = MembershipOperator(world: self)
        self.membershipOperator = membershipOperator
        nodes.forEach(start)
        membershipOperator.bootstrap()
    }

    /// Persists a member's removal, and restarts its machine to search for the cluster again.
    func restartSearch(_ node: SimulatedNode) {
        do throws(StorageError) {
            try DataDirectory(path: MemberProcess.directoryPath, disk: node.disk).noteRemoval()
        } catch {
            fail("founding", "\(node.name) cannot persist its removal: \(error)")
        }
        node.disk.processEnded()
        startLater(node, after: .milliseconds(10))
    }
}
