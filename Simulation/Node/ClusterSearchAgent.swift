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

    /// The crash rate during the fault phase; no crashes are injected afterward.
    private static let crashesPerThousandRounds: UInt64 = 20
    /// How long a round waits for probe responses.
    private static let probeTimeoutMicroseconds: UInt64 = .milliseconds(700)

    init(world: World, node: SimulatedNode, search: ClusterSearch, random: RandomStream) {
        self.world = world
        self.node = node
        self.search = search
        self.random = random
    }

    /// Whether this agent is still the machine's running process.
    private var isAlive: Bool { node.searchAgent === self }

    // MARK: serving requests

    /// The response to a discovery probe.
    var participant: ParticipantResponse? { search.response(challenge: Bytes()) }

    /// Handles a bootstrap request; returns the reason for rejecting it, or nil if accepted.
    func accept(_ proposal: BootstrapProposal) -> String? { search.accept(proposal) }

    // MARK: probing and joining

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
            let survey = search.evaluate(
                at: found.map { (address: "n\($0.address)", response: $0.response) })
            join(survey.running.map { found[$0] }[...])
        }
    }

    /// The machines that DNS returns, including stopped ones; during the fault phase some may be missing.
    private var resolvedMachines: [Int] {
        let isPartial = !world.plan.isOver && random.chance(percent: 30)
        return world.nodes.indices.filter { _ in !isPartial || random.chance(percent: 60) }
    }

    /// Sends a join request to each member in turn, until one accepts it or reports that the cluster is full.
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

    // MARK: finishing the search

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

    /// Restarts the machine as a member.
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
    /// Whether a machine's disk holds a member's data.
    ///
    /// If it does, this loads the stored identity into `node`. If not, this starts a `ClusterSearchAgent` on the
    /// machine, unless one is already running.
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
                let searchAgent = ClusterSearchAgent(
                    world: self, node: node, search: search, random: random)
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
        node.identity = stored.identity
        node.initialMembers = stored.initialMembers
        node.peers = stored.peers
        // Peers that learned of this member before it had a machine can dial it now.
        for other in nodes where isNew {
            guard let process = other.process else { continue }
            network.update(process, process.directory.peersToDial)
        }
        return true
    }

    // MARK: requests to peer URLs

    /// Sends a discovery probe to a machine; `completion` is not called if no response arrives.
    func probeParticipant(
        of machine: Int, from sender: Int, _ completion: @escaping (ParticipantResponse) -> Void
    ) {
        network.transmit(from: sender, to: machine) { [self] in
            let node = nodes[machine]
            guard node.isRunning(at: now) else { return }
            let known = node.process?.directory.participantResponse(
                of: node.identity, named: node.memberName, challenge: Bytes())
            guard let participant = node.searchAgent?.participant ?? known else { return }
            network.transmit(from: machine, to: sender) { completion(participant) }
        }
    }

    /// Sends a membership change to a machine; calls `end` exactly once, with the outcome or a timeout.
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
            guard nodes[machine].isAwake(at: now), let process = nodes[machine].process else {
                return
            }
            // Unowned to avoid a retain cycle: the world holds the process, which holds this closure.
            process.submit(change) { [unowned self] outcome in
                network.transmit(from: machine, to: sender) { finish(outcome) }
            }
        }
    }
}
