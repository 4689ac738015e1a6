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
    private var random: RandomStream

    /// How often of a thousand rounds a process dies, as long as there are faults.
    private static let crashesPerThousandRounds: UInt64 = 20
    /// After this long nobody waits for those that have not said who they are.
    private static let probeTimeoutMicroseconds: UInt64 = .milliseconds(700)

    init(world: World, node: SimulatedNode, search: ClusterSearch, random: RandomStream) {
        (self.world, self.node, self.search, self.random) = (world, node, search, random)
    }

    /// Whether this is still the machine's process.
    private var isAlive: Bool { node.searchAgent === self }

    // MARK: being asked

    /// What it tells whoever asks who is there.
    var participant: ParticipantResponse? { search.response(challenge: Bytes()) }

    /// Takes an order to found; returns why not, or nil.
    func accept(_ proposal: BootstrapProposal) -> String? { search.accept(proposal) }

    // MARK: asking

    /// Has the next round come.
    func schedule(after microseconds: UInt64) {
        world.schedule(after: microseconds) { [self] in if isAlive { turn() } }
    }

    private func turn() {
        let crashes = !world.plan.isOver && random.within(0...999) < Self.crashesPerThousandRounds
        guard !crashes, search.failure == nil else { return crash() }
        guard !search.isInitialMember else { return end() }
        var found = resolvedMachines.map { (address: $0, response: ParticipantResponse?.none) }
        for (index, (machine, _)) in found.enumerated() {
            world.probeParticipant(of: machine, from: node.machine) { found[index].response = $0 }
        }
        world.schedule(after: Self.probeTimeoutMicroseconds) { [self] in
            guard isAlive else { return }
            let survey = search.evaluate(at: found.map { (address: "n\($0.address)", response: $0.response) })
            join(survey.running.map { found[$0] }[...])
        }
    }

    /// Whom the names lead to: DNS may lack anybody while there are faults, and has those that do not run.
    private var resolvedMachines: [Int] {
        let isPartial = !world.plan.isOver && random.chance(percent: 30)
        return world.nodes.indices.filter { _ in !isPartial || random.chance(percent: 60) }
    }

    /// Asks one after the other for a place in the cluster.
    private func join(_ members: ArraySlice<(address: Int, response: ParticipantResponse?)>) {
        guard let (machine, participant) = members.first, let participant else {
            return schedule(after: .milliseconds(500))
        }
        let request = ReplicaRequest.Body.memberReplace(search.request, nonce: random.next())
        world.requestChange(request, at: machine, from: node.machine) { [self] response in
            guard isAlive else { return }
            switch ClusterSearch.JoinOutcome(response, of: participant) {
            case .joined(let stored): begin(stored)
            case .full: schedule(after: .seconds(2))
            case .refused: join(members.dropFirst())
            }
        }
    }

    // MARK: the end

    private func begin(_ stored: StoredIdentity) {
        do throws(StorageError) {
            try search.end().initialize(as: stored)
        } catch {
            return crash()
        }
        if node.isWiped { world.marks.reach(.diskLossMended) }
        node.isWiped = false
        world.marks.reach(.joinedByItself)
        end()
    }

    /// Goes on as a member.
    private func end() {
        stop()
        world.start(node)
    }

    private func crash() {
        world.faults.count(.crash)
        stop()
        if random.chance(percent: 50) {
            node.disk.powerLost(random.pick(PowerLoss.allCases) ?? .nothing)
        }
        world.startLater(node, after: random.within(UInt64.milliseconds(1)...UInt64.seconds(3)))
    }

    func stop() {
        node.searchAgent = nil
        node.disk.processEnded()
    }
}

extension World {
    /// Whether the data of a machine are a member's; else a process that looks for a cluster begins there.
    func belongsToMember(_ node: SimulatedNode) -> Bool {
        guard node.searchAgent == nil else { return false }
        let number = 1 << 42 | UInt64(node.machine) << 32 | UInt64(node.searchCount)
        let random = RandomStream(seed: setup.seed, .node, number: number)
        let stored: StoredIdentity?
        do throws(StorageError) {
            let directory = try DataDirectory(path: MemberProcess.directoryPath, disk: node.disk)
            let search = try ClusterSearch(
                name: node.memberName, peerURLs: [SimulatedNode.peerURL(node.machine)],
                processNonce: number, in: directory)
            if let search {
                node.searchCount += 1
                let searchAgent = ClusterSearchAgent(world: self, node: node, search: search, random: random)
                node.searchAgent = searchAgent
                searchAgent.schedule(after: 1)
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
    func probeParticipant(of machine: Int, from sender: Int, _ completion: @escaping (ParticipantResponse) -> Void) {
        network.transmit(from: sender, to: machine) { [self] in
            let node = nodes[machine]
            guard node.isRunning(at: now) else { return }
            let known = node.process?.directory.participantResponse(
                of: node.identity, named: node.memberName, challenge: Bytes())
            guard let participant = node.searchAgent?.participant ?? known else { return }
            network.transmit(from: machine, to: sender) { completion(participant) }
        }
    }

    /// Asks the member on a machine for a change that goes through the log; `end` follows once, in any case.
    func requestChange(
        _ change: ReplicaRequest.Body, at machine: Int, from sender: Int,
        _ end: @escaping (RequestOutcome) -> Void
    ) {
        var isOver = false
        let finish = { (result: RequestOutcome) in
            guard !isOver else { return }
            isOver = true
            end(result)
        }
        schedule(after: .seconds(5)) { finish(.refused("no answer in time")) }
        network.transmit(from: sender, to: machine) { [self] in
            guard nodes[machine].isAwake(at: now), let process = nodes[machine].process else { return }
            // The process keeps this, and the world the process.
            process.submit(change) { [unowned self] outcome in
                network.transmit(from: machine, to: sender) { finish(outcome) }
            }
        }
    }
}
