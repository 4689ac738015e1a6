// ServerTrial.swift: a failover lab trial with complete members (the lab's world `server`).
// Belongs here: the steps from bootstrap to result. Elsewhere: clients, conditions and faults (ServerTrial+*.swift).
// Never here: correctness checks (Checkers/); a trial only measures.

package import Lab

@testable internal import Etcd
@testable import Member
@testable import Raft

package final class ServerTrial {
    let world: World
    let settings: Lab.Settings
    let clientCount: Int
    var log = ClientLog()
    var clients: [LabClient] = []
    var lease: Int64 = 0
    var stallRandom: SeededGenerator
    /// The number of heartbeats since `beginConditions`.
    var heartbeats = 0
    /// The machine that serves the watch.
    var watched: Int?
    var hasWatchEvent = false
    /// The number of writes that `probe` has started since the fault.
    var probes = 0
    var hasProbeSucceeded = false
    /// The time of the fault and the cluster's state then; nil before the fault.
    private(set) var fault: Fault?
    private var noticed: Moment?
    private var led: Moment?
    private var committed: Moment?
    private var settled: Moment?
    private var candidacies = 0
    private var elections = 0
    /// Each member's role and term at the last sample.
    private var seen: [(role: Role, term: Term)]
    private var sampledAt = Moment.zero

    struct Fault {
        var time: Moment
        var term: Term
        var leader: SimulatedNode
        /// The other members, in random order.
        var others: [SimulatedNode]
    }

    package static func run(
        _ settings: Lab.Settings, seed: UInt64, timeline: Timeline?
    ) throws(LabError) -> (trial: Trial, timeline: Timeline?) {
        try settings.checkSupportedByServer()
        let trial = ServerTrial(settings, seed: seed)
        defer { trial.world.release() }
        return trial.run(seed, timeline)
    }

    private init(_ settings: Lab.Settings, seed: UInt64) {
        self.settings = settings
        var setup = WorldSetup(seed: seed)
        setup.members = settings.members
        setup.electionMilliseconds = UInt64(settings.timeout.microseconds / 1000)
        setup.heartbeatMilliseconds = UInt64(settings.heartbeatSpan.microseconds / 1000)
        setup.preVote = settings.preVote
        setup.priorities = settings.priorities
        setup.hasConstantSyncTime = true
        setup.fastFailover = settings.detection != nil || settings.detector != nil
        if let detector = settings.detector {
            let tick = max(1, Int(setup.heartbeatMilliseconds) / ReplicaSettings.ticksPerHeartbeat)
            setup.makeDetector = { detector.make($0, tick: .milliseconds(tick)) }
        }
        stallRandom = SeededGenerator(seed: ~seed)
        setup.network.delayMicroseconds = 0
        setup.disk.syncMicroseconds = UInt64(settings.fsync.mean.microseconds)
        // A trial writes little and needs no checkpoints.
        setup.checkpointPollMicroseconds = .seconds(10)
        world = World(setup: setup, keepsLines: false)
        world.checkScope = .ownChecks
        clientCount = settings.clients
        seen = (0..<settings.members).map { _ in (Role.follower, Term.zero) }
    }

    private func run(
        _ seed: UInt64, _ timeline: Timeline?
    ) -> (trial: Trial, timeline: Timeline?) {
        var timeline = timeline
        var trial = Trial(seed: seed)
        world.bootstrap()
        for from in world.nodes.indices {
            for to in world.nodes.indices where from != to {
                let range = settings.latency(from: from, to: to)
                let latency = world.faultRandom.within(
                    UInt64(range.minimum.microseconds)...UInt64(range.maximum.microseconds))
                world.network.delays[Network.pathIndex(from, to)] =
                    latency - min(latency, Network.latencyMin)
            }
        }
        world.run(until: world.now.after(microseconds: .seconds(60))) { [self] in hasLeader }
        guard hasLeader, placeLeader() else { return (trial, timeline) }
        beginClients()
        beginConditions()
        warmUp(&trial)
        let heartbeat = UInt64(settings.heartbeatSpan.microseconds)
        let usual =
            UInt64(settings.requestInterval.microseconds + settings.siteLatencyMax) * 20 + 4
            * heartbeat
        wait(usual + world.faultRandom.within(0...heartbeat))
        world.run(until: world.now.after(microseconds: .seconds(60))) { [self] in hasLeader }
        guard let leader = world.clients.operators.leader, let raft = leader.process?.replica.node
        else { return (trial, timeline) }
        let others = world.faultRandom.reordered(world.nodes.filter { $0 !== leader })
        let fault = Fault(time: world.now, term: raft.term, leader: leader, others: others)
        sampleRoles()
        self.fault = fault
        begin(settings.fault, fault)
        wait(UInt64(settings.length.microseconds))
        fill(&trial, fault)
        log.fill(
            &trial, fault: Int(fault.time.microseconds), length: settings.length.microseconds,
            writers: 0..<clientCount, sites: settings.writerSites, timeline: &timeline)
        trial.outcome = outcome(fault)
        return (trial, timeline)
    }

    /// Transfers the leadership to the experiment's first leader, if it has one; returns false if that fails.
    private func placeLeader() -> Bool {
        guard let wanted = settings.firstLeader.map({ world.nodes[$0] }) else { return true }
        let isPlaced = { [self] in hasLeader && world.clients.operators.leader === wanted }
        for _ in 0..<10 where !isPlaced() {
            if let leader = world.clients.operators.leader { transfer(from: leader, to: wanted) }
            world.run(until: world.now.after(microseconds: .seconds(5))) { isPlaced() }
        }
        return isPlaced()
    }

    /// Runs the warm-up before the fault, and counts the new terms and the heartbeats in it.
    private func warmUp(_ trial: inout Trial) {
        guard settings.warmup > .zero else { return }
        func term() -> UInt64 {
            world.nodes.compactMap { $0.process?.status.raft.term.rawValue }.max() ?? 0
        }
        let first = term()
        world.run(until: world.now.after(microseconds: UInt64(settings.warmup.microseconds)))
        trial[.spurious] = Int(term() - first)
        trial[.heartbeats] = heartbeats
    }

    /// Whether all members follow one leader.
    private var hasLeader: Bool {
        guard let leader = world.clients.operators.leader?.identity.member.rawValue else {
            return false
        }
        return world.nodes.allSatisfy { node in
            node.process?.replica.node.leader == MemberID(leader)
        }
    }

    private func wait(_ microseconds: UInt64) {
        world.run(until: world.now.after(microseconds: microseconds)) { [self] in
            // Sample after every event until a new leader commits, then once per millisecond.
            if committed == nil || world.now.since(sampledAt) > .milliseconds(1) { sampleRoles() }
            return false
        }
    }

    private func sampleRoles() {
        sampledAt = world.now
        for node in world.nodes {
            guard let raft = node.process?.replica.node else { continue }
            // A machine was added since the last sample.
            if node.machine == seen.count { seen.append((.follower, raft.term)) }
            let before = seen[node.machine]
            let role = raft.role
            let term = raft.term
            if role == .leader, let fault, term > fault.term, committed == nil,
                raft.hasCommittedInTerm
            {
                committed = world.now
            }
            guard role != before.role || term != before.term else { continue }
            seen[node.machine] = (role, term)
            if fault != nil { note(role, term, before) }
        }
    }

    private func note(_ role: Role, _ term: Term, _ before: (role: Role, term: Term)) {
        if role != before.role, before.role == .leader || role != .follower {
            noticed = noticed ?? world.now
        }
        if term > before.term, role == .candidate || role == .leader { candidacies += 1 }
        if role == .leader, before.role != .leader || term > before.term {
            elections += 1
            led = led ?? world.now
            settled = world.now
        } else if before.role == .leader, role != .leader {
            settled = world.now
        }
    }

    private func fill(_ trial: inout Trial, _ fault: Fault) {
        func since(_ moment: Moment?) -> Int? { moment.map { Int($0.since(fault.time)) } }
        trial[.noticed] = since(noticed)
        trial[.led] = since(led)
        trial[.committed] = since(committed)
        trial[.settled] = since(settled) ?? 0
        let terms = Int((seen.map(\.term).max() ?? fault.term).rawValue - fault.term.rawValue)
        trial[.terms] = terms
        trial[.candidacies] = candidacies
        trial[.splits] = max(0, terms - elections)
    }

    private func outcome(_ fault: Fault) -> Lab.Outcome {
        let lastQuarter = UInt64(settings.length.microseconds * 3 / 4)
        if elections > 1, let settled, settled.since(fault.time) > lastQuarter { return .unstable }
        var isServed = false
        world.writeUntilSuccess(reachable.map(\.machine)) { isServed = true }
        world.run(until: world.now.after(microseconds: .seconds(2))) { isServed }
        return !isServed ? .never : led == nil ? .kept : .moved
    }
}
