// CoreWorld+Faults.swift: fault injection in world `core`.
// Belongs here: scheduling, injecting and healing the fault. Never here: its syntax (Fault.swift).

import Raft

extension CoreWorld {
    /// The microseconds before the fault, long enough for every member to learn the leader.
    private var warmUp: Int {
        4 * settings.heartbeatSpan.microseconds + 20 * latencyMax
            + 10 * settings.fsync.maximum.microseconds + clientWarmUp + settings.warmup.microseconds
    }

    /// The one-way latency of the slowest link, in microseconds.
    var latencyMax: Int { max(settings.latency.maximum.microseconds, settings.siteLatencyMax) }

    /// Extra warm-up in which clients measure their baseline latency.
    private var clientWarmUp: Int {
        settings.clients == 0 ? 0 : 20 * settings.requestInterval.microseconds
    }

    /// Draws the earliest time of the fault.
    ///
    /// A fault with the timing `after heartbeat` or `at heartbeat` then also waits for the leader's next heartbeat.
    mutating func faultTime() -> Int { warmUp + randomHeartbeatOffset() }

    mutating func randomHeartbeatOffset() -> Int {
        Int(faultRandom.next(below: UInt64(settings.heartbeatSpan.microseconds)))
    }

    /// The deadline of the trial.
    var endTime: Int {
        record.fault.map { $0.time + settings.length.microseconds } ?? warmUp + 60_000_000
    }

    /// Whether the trial can end early because all measurements are final.
    var isOver: Bool {
        // With a `detector` setting or disturbances, the new leader may be deposed again.
        guard settings.clients == 0, record.committed != nil, settings.fault.duration == nil,
            settings.detector == nil, !isDisturbed
        else { return false }
        return settings.fault.kind == .kill || settings.fault.kind == .power
    }

    /// The running leader with the highest term.
    var leader: Int? {
        members.indices.filter { members[$0].isUp && members[$0].node.role == .leader }
            .max { members[$0].node.term < members[$1].node.term }
    }

    mutating func perform(_ step: FaultStep) {
        switch step {
        case .begin: if record.fault == nil { prepareFault() } else { beginFault() }
        case .end: endFault()
        case .replace(let member): replace(member)
        case .start(let member):
            guard !members[member].isUp else { return }
            members[member].restart(member, settings, now: now, &faultRandom)
            diagram?.note(at: now, member, "starts")
            deliver(member, .tick)
        }
    }

    /// Picks the targets of the fault once all members agree on a leader; until then, reschedules itself.
    private mutating func prepareFault() {
        endWarmUp()
        guard let leader, members.allSatisfy({ $0.node.leader == members[leader].node.id }) else {
            events.add(at: now + settings.heartbeatSpan.microseconds, .fault(.begin))
            return
        }
        if settings.logsDiffer, lastSent == nil {
            divergeLogs(leader)
            // Wait one more heartbeat interval, so that diverging the logs does not affect the fault's timing.
            events.add(at: now + settings.heartbeatSpan.microseconds, .fault(.begin))
            return
        }
        var others = members.indices.filter { $0 != leader }
        for position in others.indices.dropFirst().reversed() {
            others.swapAt(position, Int(faultRandom.next(below: UInt64(position) + 1)))
        }
        // Sort by log length, so that the row after the leader's in a `links` fault is the follower with the shortest
        // log.
        if let lastSent { others.sort { lastSent[$0] < lastSent[$1] } }
        record.fault = CoreRecord.FaultStart(
            time: now, term: members[leader].node.term, leader: leader, others: others)
        if settings.fault.timing == .random { return beginFault() }
        // A sentinel: `didSendHeartbeats` sets the real time at the leader's next heartbeat.
        record.fault?.time = Int.max / 2
    }

    /// Schedules a fault that is waiting for the leader's next round of heartbeats.
    mutating func didSendHeartbeats() {
        guard record.fault?.time == Int.max / 2 else { return }
        let delay = settings.fault.timing == .atHeartbeat ? 0 : randomHeartbeatOffset()
        record.fault?.time = now + delay
        events.add(at: now + delay, .fault(.begin))
    }

    /// Gives each follower a different log length, by proposing entries and limiting how many each one receives.
    private mutating func divergeLogs(_ leader: Int) {
        let last = members[leader].node.last.index
        var rank = 0
        lastSent = members.indices.map { member in
            guard member != leader else { return last }
            rank += 1
            return last.advanced(by: rank - 1)
        }
        for _ in 0..<max(0, members.count - 2) { deliver(leader, .propose([[]])) }
    }

    private mutating func beginFault() {
        guard let snapshot = record.fault else { return }
        record.fault?.time = now
        diagram?.fault = now
        lastSent = nil
        if let duration = settings.fault.duration, settings.fault.kind != .restarts {
            events.add(at: now + duration.microseconds, .fault(.end))
        }
        for member in faultedMembers { diagram?.note(at: now, member, "fault") }
        switch settings.fault.kind {
        case .none, .replace, .hub: break
        case .kill, .power:
            for member in faultedMembers {
                crash(member, closesConnections: settings.fault.kind == .kill)
            }
        case .stop: for member in faultedMembers { members[member].isPaused = true }
        case .cut: for member in faultedMembers { cut(member, out: true, into: true) }
        case .deaf: for member in faultedMembers { cut(member, out: false, into: true) }
        case .mute: for member in faultedMembers { cut(member, out: true, into: false) }
        case .disk(let delay):
            for member in faultedMembers { diskDelays[member] = delay.microseconds }
        case .move:
            if let next = snapshot.others.first {
                deliver(snapshot.leader, .transferLeadership(to: MemberID(UInt64(next) + 1)))
            }
        case .restarts: events.add(at: now, .fault(.replace(0)))
        case .links(let rows):
            let order = [snapshot.leader] + snapshot.others
            for (from, row) in rows.enumerated() {
                for (to, isOpen) in row.enumerated() { reaches[order[from]][order[to]] = isOpen }
            }
        }
        moveClients()
    }

    /// The indexes of the members that the fault targets.
    var faultedMembers: [Int] {
        record.fault.map { settings.victims(leader: $0.leader, others: $0.others) } ?? []
    }

    private mutating func endFault() {
        for member in faultedMembers {
            diagram?.note(at: now, member, "healed")
            diskDelays[member] = 0
            if !members[member].isUp { perform(.start(member)) }
            resume(member)
        }
        for member in reaches.indices { reaches[member] = reaches[member].map { _ in true } }
    }

    private mutating func cut(_ member: Int, out: Bool, into: Bool) {
        for other in members.indices where settings.separates(member, from: other) {
            if out { reaches[member][other] = false }
            if into { reaches[other][member] = false }
        }
    }

    /// Crashes a member's process; `closesConnections` is true if the host survives and closes the sockets.
    private mutating func crash(_ member: Int, closesConnections: Bool) {
        members[member].isUp = false
        members[member].deferredEvents = []
        members[member].disk.crash()
        proposed[member] = []
        guard closesConnections else { return }
        for other in members.indices where other != member { disconnect(member, from: other) }
    }

    /// Closes a connection at `member`; `other` notices if the link works.
    mutating func disconnect(_ member: Int, from other: Int) {
        guard reaches[member][other] else { return }
        events.add(at: arrival(from: member, to: other), .closed(by: member, at: other))
    }

    /// Restarts a member as in a rolling upgrade, transferring leadership first, and schedules the next member.
    private mutating func replace(_ member: Int) {
        guard member < members.count else { return }
        let downtime = (settings.fault.duration ?? .seconds(1)).microseconds
        if members[member].node.role == .leader, members.count > 1 {
            let next = (member + 1) % members.count
            deliver(member, .transferLeadership(to: MemberID(UInt64(next) + 1)))
            events.add(at: now + settings.heartbeatSpan.microseconds, .fault(.replace(member)))
            return
        }
        crash(member, closesConnections: true)
        moveClients()
        events.add(at: now + downtime, .fault(.start(member)))
        events.add(at: now + 2 * downtime, .fault(.replace(member + 1)))
    }
}
