// CoreWorld+Faults.swift: what goes wrong in a cluster of cores, and when.
// Belongs here: bringing a fault about and ending it. Never here: the words for it (Fault.swift).

import Raft

extension CoreWorld {
    /// How long the cluster has before the fault: every member has found its leader by then.
    private var warmUp: Int {
        4 * settings.heartbeatSpan.microseconds + 20 * settings.latency.maximum.microseconds
            + 10 * settings.fsync.maximum.microseconds + clientWarmUp + settings.warmup.microseconds
    }

    /// Clients show what is usual before it changes.
    private var clientWarmUp: Int { settings.clients == 0 ? 0 : 20 * settings.requestInterval.microseconds }

    /// When the fault begins; `after heartbeat` and `at heartbeat` wait for the next one from then on.
    mutating func faultTime() -> Int { warmUp + randomHeartbeatOffset() }

    /// Any moment between two heartbeats.
    mutating func randomHeartbeatOffset() -> Int {
        Int(faultRandom.next(below: UInt64(settings.heartbeatSpan.microseconds)))
    }

    /// When the trial ends at the latest.
    var endTime: Int {
        record.fault.map { $0.time + settings.length.microseconds } ?? warmUp + 60_000_000
    }

    /// Whether nothing more can happen that is measured.
    var isOver: Bool {
        // With a detector or disturbances, the new leader may not last.
        guard settings.clients == 0, record.committed != nil, settings.fault.duration == nil,
            settings.detector == nil, !isDisturbed
        else { return false }
        return settings.fault.kind == .kill || settings.fault.kind == .power
    }

    /// Who leads, as the member with the highest term sees it that is there.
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

    /// Waits until the cluster is as the fault wants it, and picks whom it hits.
    private mutating func prepareFault() {
        endWarmUp()
        guard let leader, members.allSatisfy({ $0.node.leader == members[leader].node.id }) else {
            events.add(at: now + settings.heartbeatSpan.microseconds, .fault(.begin))
            return
        }
        if settings.logsDiffer, lastSent == nil {
            divergeLogs(leader)
            // One more heartbeat, so that this has no part in when the fault comes.
            events.add(at: now + settings.heartbeatSpan.microseconds, .fault(.begin))
            return
        }
        var others = members.indices.filter { $0 != leader }
        for position in others.indices.dropFirst().reversed() {
            others.swapAt(position, Int(faultRandom.next(below: UInt64(position) + 1)))
        }
        // Then row 2 of a matrix of ways is the one that lacks most, and so on.
        if let lastSent { others.sort { lastSent[$0] < lastSent[$1] } }
        record.fault = CoreRecord.FaultStart(
            time: now, term: members[leader].node.term, leader: leader, others: others)
        if settings.fault.timing == .random { return beginFault() }
        // The next heartbeat begins it: `look` sees that.
        record.fault?.time = Int.max / 2
    }

    /// A leader has sent heartbeats to all at this moment.
    mutating func didSendHeartbeats() {
        guard record.fault?.time == Int.max / 2 else { return }
        let delay = settings.fault.timing == .atHeartbeat ? 0 : randomHeartbeatOffset()
        record.fault?.time = now + delay
        events.add(at: now + delay, .fault(.begin))
    }

    /// Gives each follower another end of the log: the leader writes on, and each gets less of it than the one before.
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
            for member in faultedMembers { crash(member, closesConnections: settings.fault.kind == .kill) }
        case .stop: for member in faultedMembers { members[member].isPaused = true }
        case .cut: for member in faultedMembers { cut(member, out: true, into: true) }
        case .deaf: for member in faultedMembers { cut(member, out: false, into: true) }
        case .mute: for member in faultedMembers { cut(member, out: true, into: false) }
        case .disk(let delay): for member in faultedMembers { diskDelays[member] = delay.microseconds }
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

    /// Whom the fault hits.
    var faultedMembers: [Int] {
        guard let snapshot = record.fault else { return [] }
        switch settings.fault.kind {
        case .none, .links, .hub, .restarts, .replace: return []
        default: break
        }
        return switch settings.fault.target {
        case .leader: [snapshot.leader]
        case .follower: Array(snapshot.others.prefix(1))
        case .both: [snapshot.leader] + snapshot.others.prefix(1)
        }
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
        for other in members.indices where other != member {
            if out { reaches[member][other] = false }
            if into { reaches[other][member] = false }
        }
    }

    /// Ends a process.
    ///
    /// - Parameter closesConnections: whether its system lives on, and closes the connections.
    private mutating func crash(_ member: Int, closesConnections: Bool) {
        members[member].isUp = false
        members[member].deferredEvents = []
        members[member].disk.crash()
        proposed[member] = []
        guard closesConnections else { return }
        for other in members.indices where other != member { disconnect(member, from: other) }
    }

    /// A member's connection with another one ends on its side.
    mutating func disconnect(_ member: Int, from other: Int) {
        guard reaches[member][other] else { return }
        events.add(at: arrival(from: member, to: other), .closed(by: member, at: other))
    }

    /// Stops a member as an upgrade does it, a leader after it has handed over; then the next one is due.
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
