// ClusterSearchAgent.swift: a process started with --martlet-members and no data, until it joins a cluster.
// Belongs here: probe timing, name resolution, crashes. Never here: interpreting responses and persisting state
// (Member/Bootstrap/ClusterSearch.swift), the desired cluster size (MembershipOperator.swift).
// Source: Server/Bootstrap/AutomaticJoin.swift.

import Storage

@testable import Etcd
@testable import Member

/// A member that is searching for its cluster.
final class ClusterSearchAgent {
    unowned(unsafe) let world: World
    unowned(unsafe) let node: SimulatedNode
    private var search: ClusterSearch
    private var dice: RandomStream

    /// How often of a thousand rounds a process dies, as long as there are faults.
    private static let deathsPerThousandRounds: UInt64 = 20
    /// After this long nobody waits for those that have not said who they are.
    private static let lookMicroseconds: UInt64 = .milliseconds(700)

    init(world: World, node: SimulatedNode, search: ClusterSearch, dice: RandomStream) {
        (self.world, self.node, self.search, self.dice) = (world, node, search, dice)
    }

    /// Whether this is still the machine's process.
    private var isAlive: Bool { node.seeker === self }

    // MARK: being asked

    /// What it tells whoever asks who is there.
    var seat: ParticipantResponse? { search.answer(challenge: Bytes()) }

    /// Takes an order to found; returns why not, or nil.
    func take(_ order: BootstrapProposal) -> String? { search.take(order) }

    // MARK: asking

    /// Has the next round come.
    func schedule(after microseconds: UInt64) {
        world.schedule(after: microseconds) { [self] in if isAlive { turn() } }
    }

    private func turn() {
        let dies = !world.plan.isOver && dice.within(0...999) < Self.deathsPerThousandRounds
        guard !dies, search.failure == nil else { return die() }
        guard !search.isFounder else { return end() }
        var found = namedPlaces.map { (place: $0, seat: ParticipantResponse?.none) }
        for (index, (place, _)) in found.enumerated() {
            world.askSeat(of: place, from: node.place) { found[index].seat = $0 }
        }
        world.schedule(after: Self.lookMicroseconds) { [self] in
            guard isAlive else { return }
            let sight = search.look(at: found.map { (place: "n\($0.place)", seat: $0.seat) })
            join(sight.running.map { found[$0] }[...])
        }
    }

    /// Whom the names lead to: DNS may lack anybody while there are faults, and has those that do not run.
    private var namedPlaces: [Int] {
        let isPartial = !world.plan.isOver && dice.chance(percent: 30)
        return world.nodes.indices.filter { _ in !isPartial || dice.chance(percent: 60) }
    }

    /// Asks one after the other for a place in the cluster.
    private func join(_ members: ArraySlice<(place: Int, seat: ParticipantResponse?)>) {
        guard let (place, seat) = members.first, let seat else {
            return schedule(after: .milliseconds(500))
        }
        let request = ReplicaRequest.Body.memberReplace(search.request, nonce: dice.next())
        world.askForChange(request, at: place, from: node.place) { [self] answer in
            guard isAlive else { return }
            switch ClusterSearch.Reply(answer, of: seat) {
            case .joined(let stored): begin(stored)
            case .full: schedule(after: .seconds(2))
            case .refused: join(members.dropFirst())
            }
        }
    }

    // MARK: the end

    private func begin(_ stored: StoredIdentity) {
        do throws(StorageError) {
            try search.end().begin(anew: stored)
        } catch {
            return die()
        }
        if node.isEmptied { world.marks.reach(.diskLossMended) }
        node.isEmptied = false
        world.marks.reach(.joinedByItself)
        end()
    }

    /// Goes on as a member.
    private func end() {
        stop()
        world.start(node)
    }

    private func die() {
        world.faults.count(.crash)
        stop()
        if dice.chance(percent: 50) {
            node.disk.powerLost(dice.pick(PowerLoss.allCases) ?? .nothing)
        }
        world.startLater(node, after: dice.within(UInt64.milliseconds(1)...UInt64.seconds(3)))
    }

    func stop() {
        node.seeker = nil
        node.disk.processEnded()
    }
}

extension World {
    /// Whether the data of a machine are a member's; else a process that looks for a cluster begins there.
    func belongsToMember(_ node: SimulatedNode) -> Bool {
        guard node.seeker == nil else { return false }
        let number = 1 << 42 | UInt64(node.place) << 32 | UInt64(node.seeks)
        let dice = RandomStream(seed: setup.seed, .node, number: number)
        let stored: StoredIdentity?
        do throws(StorageError) {
            let directory = try DataDirectory(path: MemberProcess.directoryPath, disk: node.disk)
            let search = try ClusterSearch(
                name: node.memberName, peerURLs: [SimulatedNode.peerURL(node.place)],
                number: number, in: directory)
            if let search {
                node.seeks += 1
                let seeker = ClusterSearchAgent(world: self, node: node, search: search, dice: dice)
                node.seeker = seeker
                seeker.schedule(after: 1)
                return false
            }
            stored = try directory.identity()
        } catch {
            node.disk.processEnded()
            fail("founding", "\(node.name) cannot read its identity: \(error)")
            return false
        }
        node.disk.processEnded()
        guard let stored else {
            fail("founding", "\(node.name) has data but no identity")
            return false
        }
        let isNew = node.identity != stored.identity
        (node.identity, node.initialMembers, node.peers) = (
            stored.identity, stored.initialMembers, stored.peers
        )
        // Those that heard of it before its machine was there dial it now.
        for other in nodes where isNew {
            guard let process = other.process else { continue }
            network.update(process, process.directory.reachable)
        }
        return true
    }

    // MARK: questions at peer URLs

    /// Asks who is on a machine; there may be no answer.
    func askSeat(of place: Int, from asker: Int, _ take: @escaping (ParticipantResponse) -> Void) {
        network.carry(from: asker, to: place) { [self] in
            let node = nodes[place]
            guard node.isRunning(at: now) else { return }
            let known = node.process?.directory.seat(
                of: node.identity, named: node.memberName, challenge: Bytes())
            guard let seat = node.seeker?.seat ?? known else { return }
            network.carry(from: place, to: asker) { take(seat) }
        }
    }

    /// Asks the member on a machine for a change that goes through the log; `end` follows once, in any case.
    func askForChange(
        _ change: ReplicaRequest.Body, at place: Int, from asker: Int,
        _ end: @escaping (RequestOutcome) -> Void
    ) {
        var isOver = false
        let finish = { (answer: RequestOutcome) in
            guard !isOver else { return }
            isOver = true
            end(answer)
        }
        schedule(after: .seconds(5)) { finish(.refused("no answer in time")) }
        network.carry(from: asker, to: place) { [self] in
            guard nodes[place].isAwake(at: now), let process = nodes[place].process else { return }
            // The process keeps this, and the world the process.
            process.ask(change) { [unowned self] outcome in
                network.carry(from: place, to: asker) { finish(outcome) }
            }
        }
    }
}
