// FaultPlan.swift: schedules, injects and heals the faults of a run.
// Belongs here: the schedule, network faults, crashes and power losses. Elsewhere: other faults (FaultPlan+*.swift).
// Never here: the effect of a fault on a component (Disk/, Network/, Node/).

import Synchronization

/// One firing of a `FaultRule`.
struct FaultOccurrence: Equatable {
    let keyword: FaultKeyword
    /// The ordinal among the faults with this keyword, from 1.
    let number: Int
}

final class FaultPlan {
    unowned(unsafe) let world: World
    /// Whether the fault phase has ended, so that no new fault starts.
    private(set) var isOver = false
    /// The injected faults, for the HTML timeline.
    private(set) var bands: [FaultBand] = []
    /// All rule firings in order, including those that `RunChange` omits.
    private(set) var occurrences: [FaultOccurrence] = []
    /// The action that heals each active fault, with an ID by which its timer finds it.
    private var activeFaults: [(number: Int, end: () -> Void)] = []
    private var count = 0
    /// The downtime of the next member that votes, or wins an election; nil if no such crash is armed.
    private var awaitsVoter: UInt64?
    private var awaitsWinner: UInt64?
    /// The downtime of the next member that writes a checkpoint; nil if no such crash is armed.
    private var awaitsCheckpoint: UInt64?
    /// The downtime of the next leader that sends an incomplete batch; nil if no such crash is armed.
    private var awaitsSplit: UInt64?
    var atlas = FaultAtlas()
    /// The number of restarts by the fault `roll`, which selects the next machine.
    var rollingRestartCount = 0
    /// Machines hit by the fault `leader` that have not yet rejoined.
    var failedLeaders: [Int] = []

    init(world: World) {
        self.world = world
    }

    func begin() {
        atlas = FaultAtlas(machines: world.faultRandom.reordered(Array(world.nodes.indices)))
        for (position, rule) in world.setup.rules.enumerated() {
            schedule(rule, at: position, round: 1)
        }
    }

    func heal() {
        isOver = true
        world.buggify.isOver = true
        world.setup.randomDetectors?.isHealed.store(true, ordering: .relaxed)
        let active = activeFaults
        activeFaults = []
        for item in active { item.end() }
        for position in bands.indices where bands[position].to > world.now {
            bands[position].to = world.now
        }
        world.network.healAll()
        world.network.settings.losses = 0
        world.network.settings.duplicates = 0
        world.network.settings.resets = 0
        world.network.settings.reorders = 0
        // A link that holds only two messages can stay full of heartbeats forever and starve requests.
        world.network.settings.capacity = NetworkSettings().capacity
        for node in world.nodes {
            node.disk.faults = DiskFaults()
            node.turnMicroseconds = 0
            node.clock.thaw(at: world.now)
            node.pausedUntil = min(node.pausedUntil, world.now)
            world.schedule(after: 0) { [world] in world.resume(node) }
        }
        world.note(.healed, -1)
    }

    /// Drops the pending heal actions when the world is torn down.
    func release() { activeFaults = [] }

    /// Schedules a rule's next fault, which in turn schedules the following one.
    ///
    /// Each occurrence has its own PRNG, so its draws stay the same when the minimizer omits other faults. Only delayed
    /// effects, such as the next crash of a crash loop, use the shared `faultRandom`.
    private func schedule(_ rule: FaultRule, at ruleIndex: Int, round: UInt64) {
        // Low stream numbers are reserved for the world.
        let number = UInt64(ruleIndex + 1) << 32 | round
        var random = RandomStream(seed: world.setup.seed, .faults, number: number)
        let pause = random.within(rule.every)
        let duration = random.within(rule.duration)
        world.schedule(after: pause) { [self, random] in
            guard !isOver else { return }
            let earlier = occurrences.last { $0.keyword == rule.keyword }?.number ?? 0
            let fault = FaultOccurrence(keyword: rule.keyword, number: earlier + 1)
            occurrences.append(fault)
            if world.change.keeps(fault) {
                let common = world.faultRandom
                world.faultRandom = random
                inject(rule.keyword, duration)
                world.faultRandom = common
            }
            schedule(rule, at: ruleIndex, round: round + 1)
        }
    }

    private func inject(_ keyword: FaultKeyword, _ duration: UInt64) {
        switch keyword {
        case .partition: partition(duration)
        case .isolate: isolate(world.faultRandom.below(world.nodes.count), duration)
        case .oneway: oneWay(duration)
        case .asymmetric: partitionAsymmetrically(duration)
        case .flap: flap(duration)
        case .clog: clog(duration)
        case .filter: filter(duration)
        case .relocate: relocate(duration)
        case .crash: crash(duration)
        case .power: power(duration)
        case .leader: failLeader(duration)
        case .blackout: blackout(duration)
        case .voter: awaitsVoter = duration
        case .winner: awaitsWinner = duration
        case .checkpoint: awaitsCheckpoint = duration
        case .split: awaitsSplit = duration
        case .restart: restart(duration)
        case .roll: rollingRestart(duration)
        case .loop: restartLoop(duration)
        case .pause: if let node = victim() { pause(node, duration) }
        case .slow: slow(duration)
        case .jump: jump(duration)
        case .freeze: freeze(duration)
        case .slowdisk, .fulldisk, .baddisk: disk(keyword, duration)
        case .flip: flip()
        case .misdirect: misdirect(duration)
        case .rot: rot()
        case .wipe: world.clients.operators.loseMachine()
        case .lostdisk:
            if let membershipOperator = world.membershipOperator {
                membershipOperator.loseDisk()
            } else {
                loseDisk()
            }
        case .transfer: world.clients.moveLeader()
        case .churn: world.clients.changeMembers()
        case .concurrentChurn: world.clients.operators.changeMembersConcurrently()
        case .scale: world.membershipOperator?.scale()
        case .clientcut: cutClient(duration)
        case .clientslow: slowClient(duration)
        case .clientpause: pauseClient(duration)
        }
    }

    func recordFault(_ kind: FaultKind, _ machines: [Int], _ duration: UInt64) {
        if !kind.isCountedByDisk { world.faults.count(kind) }
        let end = world.now.after(microseconds: duration)
        if bands.count < 10_000 {
            bands.append(FaultBand(name: kind.name, machines: machines, from: world.now, to: end))
        }
        world.note(.fault, machines.first ?? -1, UInt64(kind.rawValue), duration, kind.name)
    }

    /// Runs `end` after `duration`, or earlier if all faults are healed.
    func until(_ duration: UInt64, _ end: @escaping () -> Void) {
        count += 1
        let number = count
        activeFaults.append((number, end))
        world.schedule(after: duration) { [self] in
            guard let position = activeFaults.firstIndex(where: { $0.number == number }) else {
                return
            }
            activeFaults.remove(at: position).end()
        }
    }

    // MARK: network

    private func cut(_ links: [(from: Int, to: Int)], _ duration: UInt64) {
        let resets = world.faultRandom.chance(percent: 30)
        for link in links { world.network.block(from: link.from, to: link.to, resets: resets) }
        until(duration) { [self] in
            for link in links { world.network.unblock(from: link.from, to: link.to) }
        }
    }

    private func partition(_ duration: UInt64) {
        let sides = world.nodes.map { _ in world.faultRandom.chance(percent: 50) }
        var links: [(from: Int, to: Int)] = []
        for from in sides.indices {
            for to in sides.indices where sides[from] != sides[to] { links.append((from, to)) }
        }
        guard !links.isEmpty else { return }
        recordFault(.partition, sides.indices.filter { sides[$0] }, duration)
        cut(links, duration)
    }

    func isolate(_ victim: Int, _ duration: UInt64) {
        var links: [(from: Int, to: Int)] = []
        for other in world.nodes.indices where other != victim {
            links += [(victim, other), (other, victim)]
        }
        recordFault(.partition, [victim], duration)
        cut(links, duration)
    }

    private func pair() -> (from: Int, to: Int)? {
        guard world.nodes.count > 1 else { return nil }
        let from = world.faultRandom.below(world.nodes.count)
        let to = (from + 1 + world.faultRandom.below(world.nodes.count - 1)) % world.nodes.count
        return (from, to)
    }

    private func oneWay(_ duration: UInt64) {
        guard let link = pair() else { return }
        recordFault(.oneWayCut, [link.from, link.to], duration)
        cut([link], duration)
    }

    private func partitionAsymmetrically(_ duration: UInt64) {
        let victim = world.faultRandom.below(world.nodes.count)
        let blocksInbound = world.faultRandom.chance(percent: 50)
        let others = world.nodes.indices.filter { $0 != victim }
        recordFault(.deafness, [victim], duration)
        cut(others.map { blocksInbound ? ($0, victim) : (victim, $0) }, duration)
    }

    private func flap(_ duration: UInt64) {
        guard let link = pair() else { return }
        let end = world.now.after(microseconds: duration)
        recordFault(.oneWayCut, [link.from, link.to], duration)
        flap(link, until: end)
    }

    private func flap(_ link: (from: Int, to: Int), until end: Moment) {
        guard world.now < end, !isOver else { return }
        cut(
            [link, (link.to, link.from)],
            world.faultRandom.within(UInt64.milliseconds(10)...UInt64.milliseconds(500)))
        world.schedule(after: .milliseconds(500) + world.faultRandom.within(0...UInt64.seconds(1)))
        {
            [self] in flap(link, until: end)
        }
    }

    private func clog(_ duration: UInt64) {
        guard let link = pair() else { return }
        let added = world.faultRandom.within(UInt64.milliseconds(20)...UInt64.seconds(1))
        let pathIndex = Network.pathIndex(link.from, link.to)
        recordFault(.clog, [link.from, link.to], duration)
        world.network.delays[pathIndex] += added
        until(duration) { [self] in
            world.network.delays[pathIndex] -= min(added, world.network.delays[pathIndex])
        }
    }

    private func filter(_ duration: UInt64) {
        guard let link = pair(), let kind = world.faultRandom.pick(MessageFilter.allCases) else {
            return
        }
        let pathIndex = Network.pathIndex(link.from, link.to)
        recordFault(.messagesFiltered, [link.from, link.to], duration)
        world.network.filters[pathIndex].append(kind)
        until(duration) { [self] in
            guard let at = world.network.filters[pathIndex].firstIndex(of: kind) else { return }
            world.network.filters[pathIndex].remove(at: at)
        }
    }

    private func relocate(_ duration: UInt64) {
        guard let node = victim(), !node.isRelocated else { return }
        recordFault(.relocation, [node.machine], duration)
        world.network.relocate(node, isRelocated: true)
        until(duration) { [world] in world.network.relocate(node, isRelocated: false) }
    }

    // MARK: processes

    func victim() -> SimulatedNode? {
        world.faultRandom.pick(world.nodes.filter { $0.process != nil })
    }

    private func crash(_ duration: UInt64) {
        guard let node = victim() else { return }
        stop(node, .killed, .crash, duration)
    }

    func stop(
        _ node: SimulatedNode, _ end: ProcessEnd, _ kind: FaultKind, _ duration: UInt64
    ) {
        guard atlas.mayCrash(node) else { return }
        recordFault(kind, [node.machine], duration)
        world.end(node, end)
        until(duration) { [self] in world.start(node) }
    }

    private func power(_ duration: UInt64) {
        guard let node = victim() else { return }
        losePower(node, duration)
    }

    private func losePower(_ node: SimulatedNode, _ duration: UInt64) {
        guard atlas.mayCrash(node) else { return }
        let loss = world.faultRandom.pick(PowerLoss.allCases) ?? .nothing
        if world.faultRandom.chance(percent: 50), let process = node.process {
            // Let the disk fail partway through a log flush, so that the power loss finds unsynced writes to tear.
            world.faults.count(.tornWrite)
            node.disk.operationsLeft = world.faultRandom.below(4)
            process.flushBeforePowerLoss()
        }
        stop(node, .powerLost(loss), .powerLoss, duration)
    }

    /// Called when a member grants a vote; triggers an armed `voter` fault.
    func voted(_ node: SimulatedNode) {
        guard let duration = awaitsVoter, !isOver else { return }
        awaitsVoter = nil
        crashSoon(node, duration)
    }

    /// Called when a member becomes leader; triggers an armed `winner` fault.
    func won(_ node: SimulatedNode) {
        guard let duration = awaitsWinner, !isOver else { return }
        awaitsWinner = nil
        crashSoon(node, duration)
    }

    /// Called when a leader sends a non-final part of a batch; triggers an armed `split` fault.
    ///
    /// If the fault triggers, returns the time of the power loss; the caller drops the leader's further Raft messages
    /// until then. The power loss is delayed, because an immediate crash would also drop the part in flight.
    func sentPart(_ node: SimulatedNode) -> Moment? {
        guard let duration = awaitsSplit, !isOver else { return nil }
        awaitsSplit = nil
        let end = world.now.after(microseconds: .milliseconds(20))
        world.schedule(at: end) { [self] in
            if node.process != nil, !isOver { losePower(node, duration) }
        }
        return end
    }

    /// Called when a checkpoint starts, before the log has persisted the intent record that lists the pages to write.
    ///
    /// Half of the time, an armed `checkpoint` fault stalls the log and cuts the power during the stall. This exposes a
    /// checkpoint that writes pages before its intent record is durable, because recovery cannot restore those pages.
    func beginsCheckpoint(_ process: MemberProcess) {
        guard let duration = awaitsCheckpoint, !isOver, atlas.mayCrash(process.node),
            world.faultRandom.chance(percent: 50)
        else { return }
        awaitsCheckpoint = nil
        let delay = world.faultRandom.within(
            0...Self.syncsBeforePowerLoss * process.node.disk.faults.syncMicroseconds)
        process.logStallMicroseconds = delay + .milliseconds(1)
        let node = process.node
        let number = process.number
        world.schedule(after: delay) { [self] in
            guard node.running(number) != nil else { return }
            let loss = world.faultRandom.pick(PowerLoss.allCases) ?? .nothing
            stop(node, .powerLost(loss), .powerLoss, duration)
        }
    }

    /// The maximum delay of the power loss, in syncs; long enough for a checkpoint that skips its wait to write pages.
    private static let syncsBeforePowerLoss: UInt64 = 8

    /// Called when a checkpoint writes database pages; may trigger an armed `checkpoint` fault.
    func writesCheckpoint(_ node: SimulatedNode) {
        guard let duration = awaitsCheckpoint, !isOver, atlas.mayCrash(node),
            world.faultRandom.chance(percent: 50)
        else { return }
        awaitsCheckpoint = nil
        world.faults.count(.tornWrite)
        let number = node.starts
        let strike = { [self] in
            guard node.running(number) != nil else { return }
            let loss = world.faultRandom.pick(PowerLoss.allCases) ?? .nothing
            stop(node, .powerLost(loss), .powerLoss, duration)
        }
        // Cut the power at the first failed write, before the member can react to it, or after 5 ms at the latest.
        node.disk.operationsLeft = world.faultRandom.below(16)
        node.disk.onPowerLoss = { [world] in world.schedule(after: 0, strike) }
        world.schedule(after: .milliseconds(5), strike)
    }

    private func crashSoon(_ node: SimulatedNode, _ duration: UInt64) {
        world.schedule(after: world.faultRandom.within(0...UInt64.milliseconds(3))) { [self] in
            guard node.process != nil, !isOver else { return }
            losePower(node, duration)
        }
    }

    private func blackout(_ duration: UInt64) {
        for node in world.nodes where node.process != nil { losePower(node, duration) }
    }
}
