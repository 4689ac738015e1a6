// MembershipOperator.swift: bootstraps and scales a cluster that uses automatic membership.
// Belongs here: `martlet bootstrap`, StatefulSet scaling with `martlet leave`, lost disks, the expected final
// membership. Never here: the decisions (Member/Bootstrap, DesiredMembership.swift), members without data
// (ClusterSearchAgent.swift).
// Source: Server/Commands/MembersCommand.swift.

import Raft
import Storage

@testable import Etcd
@testable import Member

/// The operator of a world with automatic membership.
///
/// Machines are numbered from 0, like pods.
final class MembershipOperator {
    /// The most members there are to be.
    static let machinesMax = 6
    /// Whose pods the members are.
    private static let statefulSet = "n"
    static func podName(_ place: Int) -> String { "\(statefulSet)-\(place)" }
    /// What a command waits for those that it asks, and between two rounds.
    private static let roundMicroseconds: UInt64 = .milliseconds(500)
    /// How long a machine that is to stop waits until its member has left.
    private static let patienceMicroseconds: UInt64 = .seconds(20)

    unowned(unsafe) let world: World
    /// So many machines are to run, the first ones.
    private(set) var declared: Int
    /// Tells what the StatefulSet says from what it said before.
    private var version: Int64 = 1
    private let initialMembers: [Int]
    /// A founder may have voted: whoever loses its disk from now on may take something with it.
    var hasBegun = false
    /// `martlet found` has said that there is a cluster.
    private var isFounded = false
    private var isScaling = false
    private var dice: RandomStream
    // What the members' tables said last.
    private var incarnation: UInt64 = 0
    private var known: (index: UInt64, rows: [MemberRow], declared: Int) = (0, [], 0)
    /// Numbers that were declared since then.
    private var news: [Int] = []

    init(world: World) {
        self.world = world
        declared = world.setup.members
        initialMembers = Array(0..<declared)
        dice = RandomStream(seed: world.setup.seed, .faults, number: 3)
    }

    // MARK: found

    /// Calls `martlet found` on any machine, again and again: each call may be broken off at any moment.
    func found() {
        let machine = dice.pick(initialMembers) ?? 0
        let rounds = world.plan.isOver ? .max : dice.within(1...8)
        found(from: machine, rounds: rounds)
    }

    private func found(from machine: Int, rounds: UInt64) {
        guard !isFounded else { return }
        guard rounds > 0 else {
            return world.schedule(after: dice.within(0...UInt64.seconds(1))) { [self] in found() }
        }
        var answers = initialMembers.map { (place: "n\($0)", answer: ParticipantResponse?.none) }
        for (index, place) in initialMembers.enumerated() {
            world.askSeat(of: place, from: machine) { answers[index].answer = $0 }
        }
        world.schedule(after: Self.roundMicroseconds) { [self] in
            switch BootstrapStep(answers, token: "") {
            case .done, .noQuorum: return founded()
            case .order(let letters): letters.forEach { send($0, from: machine) }
            // What keeps it from founding may pass: whoever lost its disk is started anew.
            case .wait, .refuse: break
            }
            found(from: machine, rounds: rounds - 1)
        }
    }

    /// An order may come late, when its member is another one.
    private func send(_ letter: BootstrapStep.Letter, from machine: Int) {
        let delay = dice.chance(percent: 20) ? dice.within(0...UInt64.seconds(2)) : 0
        let place = initialMembers[letter.place]
        world.schedule(after: delay) { [world] in
            world.network.carry(from: machine, to: place) {
                guard world.nodes[place].isRunning(at: world.now) else { return }
                _ = world.nodes[place].seeker?.take(letter.order)
            }
        }
    }

    private func founded() {
        isFounded = true
        declare {}
    }

    // MARK: scale

    /// Declares another number of members; machines start, or leave one after the other.
    func scale() {
        guard isFounded, !isScaling,
            let number = world.faultDice.pick((1...Self.machinesMax).filter { $0 != declared })
        else { return }
        isScaling = true
        world.plan.band(.scaling, Array(0..<number), 0)
        let former = declared
        declared = number
        version += 1
        for place in min(former, number)..<number { run(world.nodes[place]) }
        declare { [self] in
            guard former > number else { return isScaling = false }
            leave(former - 1)
        }
    }

    /// Starts a machine that was not there, or no more; its disk may be another one by now.
    private func run(_ node: SimulatedNode) {
        node.isRetired = false
        if dice.chance(percent: 50), mayMiss(node) {
            node.disk.wipe()
            node.isEmptied = true
        }
        world.start(node)
    }

    /// Says the number once more: a command that was given up before may have come after the last one.
    func repeatNumber() { if isFounded { declare {} } }

    /// Tells the cluster what Kubernetes says until it has taken it.
    private func declare(_ done: @escaping () -> Void) {
        news.append(declared)
        ask(wish, from: dice.below(world.nodes.count)) { [self] answer in
            guard answer == nil else { return done() }
            world.schedule(after: Self.roundMicroseconds) { [self] in declare(done) }
        }
    }

    /// What Kubernetes says of the StatefulSet.
    private var wish: DeclareMembersRequest {
        .with {
            ($0.count, $0.version) = (Int64(declared), version)
            ($0.statefulSet, $0.podsStart) = (Self.statefulSet, 1)
        }
    }

    /// Asks one of the members that run.
    private func ask(
        _ request: DeclareMembersRequest, from machine: Int,
        _ end: @escaping (DeclareMembersAnswer?) -> Void
    ) {
        guard let place = dice.pick(world.nodes.filter { $0.process != nil }.map(\.place)) else {
            return end(nil)
        }
        world.askForChange(.declareMembers(request), at: place, from: machine) { answer in
            guard case .message(let bytes) = answer else { return end(nil) }
            end(DeclareMembersAnswer(valid: bytes))
        }
    }

    // MARK: leave

    /// Stops the machines beyond the declared number, the last one first.
    private func leave(_ place: Int) {
        guard place >= declared else { return isScaling = false }
        let node = world.nodes[place]
        // Some vanish without a word: the leader removes their members by itself.
        let isSudden = !world.plan.isOver && dice.chance(percent: 25)
        let patience = isSudden ? 0 : Self.patienceMicroseconds
        leave(node, until: world.now.after(microseconds: patience))
    }

    private func leave(_ node: SimulatedNode, until end: Moment) {
        guard world.now < end || !mayMiss(node) else { return stop(node) }
        let request = wish
        ask(request, from: node.place) { [self] answer in
            if let answer, LeavingStep(answer, to: request, of: node.memberName) == .done {
                world.marks.reach(.leftBeyond)
                return stop(node)
            }
            world.schedule(after: Self.roundMicroseconds) { [self] in leave(node, until: end) }
        }
    }

    private func stop(_ node: SimulatedNode) {
        node.isRetired = true
        node.isEmptied = false
        node.seeker?.stop()
        world.end(node, dice.chance(percent: 50) ? .stopped : .killed)
        world.schedule(after: dice.within(0...UInt64.seconds(1))) { [self] in
            leave(node.place - 1)
        }
    }

    /// Whether the other voters are enough, and run.
    ///
    /// A learner may get its vote at any moment, and of two voters neither can be missed.
    private func mayMiss(_ node: SimulatedNode) -> Bool {
        guard let core = world.clients.operators.leader?.process?.replica.node else { return false }
        let own = MemberID(node.identity.memberID)
        guard !core.membership.isJoint else { return false }
        return core.membership.isVoter(own)
            ? isKept(by: core, without: own) : core.membership.voters.count > 1
    }

    /// Whether a quorum has what clients wrote, also without one of the voters.
    ///
    /// That goes for those that are to stay, too: the others may leave at any moment, and of two neither can be missed.
    private func isKept(by core: RaftNode, without lost: MemberID) -> Bool {
        let voters = core.membership.voters.map { (id: $0, place: world.place(of: $0.rawValue)) }
        let others = voters.filter { voter in
            guard voter.id != lost, let place = voter.place else { return false }
            let durable = world.nodes[place].process?.replica.node.durable
            return durable.map { $0 >= core.membershipIndex && $0.rawValue > 20 } ?? false
        }
        func isQuorum(of places: Range<Int>) -> Bool {
            func isAmong(_ voter: (id: MemberID, place: Int?)) -> Bool {
                voter.place.map(places.contains) ?? true
            }
            return others.count(where: isAmong) > voters.count(where: isAmong) / 2
        }
        return isQuorum(of: 0..<world.nodes.count) && isQuorum(of: 0..<declared)
    }

    // MARK: lost disks

    /// A machine loses its disk: any of them before somebody has voted, later one that the others can do without.
    func loseDisk() {
        let running = world.nodes.prefix(declared).filter {
            ($0.process != nil || $0.seeker != nil) && !$0.isRetired
        }
        guard let node = world.faultDice.pick(running) else { return }
        if hasBegun {
            guard mayMiss(node) else { return }
            node.isEmptied = true
        } else if !node.disk.files(where: { $0.hasSuffix("/identity") }).isEmpty {
            world.marks.reach(.foundedAnew)
        }
        world.plan.band(.diskLost, [node.place], 0)
        node.seeker?.stop()
        world.end(node, .powerLost(.nothing))
        node.disk.wipe()
        world.startLater(node, after: world.faultDice.within(0...UInt64.seconds(2)))
    }

    // MARK: judgement

    /// Looks at what a member has just read in its tables.
    func look(at rows: [MemberRow], by process: MemberProcess) {
        let own = process.status.incarnation
        if incarnation == 0 { incarnation = own }
        if own != 0, own != incarnation {
            world.fail(
                "one cluster",
                "\(process.node.name) serves a different cluster than the other members")
        }
        let index = process.store.pages.committedState.index
        guard index > known.index else { return }
        let number = process.replica.memberBook.declared.count
        let numbers = ([known.declared, number] + news).filter { $0 > 0 }
        for row in known.rows {
            // Who lost its disk is replaced at the same URL.
            guard !rows.contains(where: { $0.id == row.id || $0.peerURLs == row.peerURLs }),
                let place = row.peerURLs.first.flatMap(SimulatedNode.place(ofURL:)),
                !numbers.contains(where: { place >= $0 })
            else { continue }
            world.fail(
                "declared number",
                "n\(place) was removed although the desired cluster size was \(numbers) throughout")
        }
        known = (index, rows, number)
        news = isScaling ? [declared] : []
    }

    /// Whether the declared number of members is there, an odd number of voters among them where that costs nothing.
    var isShaped: Bool {
        guard isFounded, !isScaling,
            let core = world.clients.operators.leader?.process?.replica.node
        else { return false }
        let wanted = world.nodes.prefix(declared).map(\.identity.memberID)
        let voters = core.membership.voters.count
        let isEven = declared.isMultiple(of: 2)
        return !core.membership.isJoint
            && core.membership.members.map(\.rawValue) == wanted.sorted()
            && (voters == declared || isEven && voters == declared - 1)
    }

    /// How far the cluster has come, for a run that fails.
    var state: String {
        let membership = world.clients.operators.leader?.process?.replica.node.membership
        let seekers = world.nodes.filter { $0.seeker != nil }.map(\.name)
        return
            "the desired size is \(declared)\(isFounded ? "" : " (not bootstrapped)"); there are "
            + "\(membership?.voters.count ?? 0) voters and \(membership?.learners.count ?? 0) learners; "
            + "\(seekers) are searching for a cluster\(isScaling ? ", and a scale-down is pending" : "")"
    }
}

extension World {
    /// Starts machines without data, and has somebody found the cluster.
    func organise() {
        for place in 0..<MembershipOperator.machinesMax {
            let nobody = Identity(clusterID: 0, memberID: UInt64(place + 1))
            let node = addNode(identity: nobody, initialMembers: [], peers: [])
            node.isRetired = place >= setup.members
            node.memberName = MembershipOperator.podName(place)
        }
        let organiser = MembershipOperator(world: self)
        self.organiser = organiser
        nodes.forEach(start)
        organiser.found()
    }

    /// A member that was removed notes that, and looks for its cluster again.
    func seekAgain(_ node: SimulatedNode) {
        do throws(StorageError) {
            try DataDirectory(path: MemberProcess.directoryPath, disk: node.disk).noteRemoval()
        } catch {
            fail("founding", "\(node.name) cannot persist its removal: \(error)")
        }
        node.disk.processEnded()
        startLater(node, after: .milliseconds(10))
    }
}
