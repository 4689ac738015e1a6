// CoreWorld+Faults.swift: what goes wrong in a cluster of cores, and when.
// Belongs here: bringing a fault about and ending it. Never here: the words for it (Fault.swift).

import Raft

extension CoreWorld {
    /// How long the cluster has before the fault: every member has found its leader by then.
    private var warmUp: Int {
        4 * settings.heartbeatSpan.microseconds + 20 * settings.way.most.microseconds
            + 10 * settings.save.most.microseconds + usualClients + settings.warmup.microseconds
    }

    /// Clients show what is usual before it changes.
    private var usualClients: Int { settings.clients == 0 ? 0 : 20 * settings.pace.microseconds }

    /// When the fault begins; `after heartbeat` and `at heartbeat` wait for the next one from then on.
    mutating func faultTime() -> Int { warmUp + withinHeartbeat() }

    /// Any moment between two heartbeats.
    mutating func withinHeartbeat() -> Int {
        Int(faultDice.next(below: UInt64(settings.heartbeatSpan.microseconds)))
    }

    /// When the trial ends at the latest.
    var end: Int {
        record.fault.map { $0.time + settings.length.microseconds } ?? warmUp + 60_000_000
    }

    /// Whether nothing more can happen that is measured.
    var isOver: Bool {
        // With a detector or disturbances, the new leader may not last.
        guard settings.clients == 0, record.committed != nil, settings.fault.lasts == nil,
            settings.detector == nil, !isDisturbed
        else { return false }
        return settings.fault.kind == .kill || settings.fault.kind == .power
    }

    /// Who leads, as the member with the highest term sees it that is there.
    var leader: Int? {
        members.indices.filter { members[$0].isUp && members[$0].node.role == .leader }
            .max { members[$0].node.term < members[$1].node.term }
    }

    mutating func go(_ step: FaultStep) {
        switch step {
        case .begin: if record.fault == nil { prepareFault() } else { beginFault() }
        case .end: endFault()
        case .replace(let place): replace(place)
        case .start(let place):
            guard !members[place].isUp else { return }
            members[place].restart(place, settings, now: now, &faultDice)
            picture?.note(at: now, place, "starts")
            hear(place, .tick)
        }
    }

    /// Waits until the cluster is as the fault wants it, and picks whom it hits.
    private mutating func prepareFault() {
        endWarmUp()
        guard let leader, members.allSatisfy({ $0.node.leader == members[leader].node.id }) else {
            agenda.add(at: now + settings.heartbeatSpan.microseconds, .fault(.begin))
            return
        }
        if settings.logsDiffer, lastSent == nil {
            scatterLogs(leader)
            // One more heartbeat, so that this has no part in when the fault comes.
            agenda.add(at: now + settings.heartbeatSpan.microseconds, .fault(.begin))
            return
        }
        var others = members.indices.filter { $0 != leader }
        for place in others.indices.dropFirst().reversed() {
            others.swapAt(place, Int(faultDice.next(below: UInt64(place) + 1)))
        }
        // Then row 2 of a matrix of ways is the one that lacks most, and so on.
        if let lastSent { others.sort { lastSent[$0] < lastSent[$1] } }
        record.fault = CoreRecord.Moment(
            time: now, term: members[leader].node.term, leader: leader, others: others)
        if settings.fault.when == .random { return beginFault() }
        // The next heartbeat begins it: `look` sees that.
        record.fault?.time = Int.max / 2
    }

    /// A leader has sent heartbeats to all at this moment.
    mutating func heartbeatsLeft() {
        guard record.fault?.time == Int.max / 2 else { return }
        let delay = settings.fault.when == .atHeartbeat ? 0 : withinHeartbeat()
        record.fault?.time = now + delay
        agenda.add(at: now + delay, .fault(.begin))
    }

    /// Gives each follower another end of the log: the leader writes on, and each gets less of it than the one before.
    private mutating func scatterLogs(_ leader: Int) {
        let last = members[leader].node.last.index
        var rank = 0
        lastSent = members.indices.map { place in
            guard place != leader else { return last }
            rank += 1
            return last.advanced(by: rank - 1)
        }
        for _ in 0..<max(0, members.count - 2) { hear(leader, .propose([[]])) }
    }

    private mutating func beginFault() {
        guard let moment = record.fault else { return }
        record.fault?.time = now
        picture?.fault = now
        lastSent = nil
        if let lasts = settings.fault.lasts, settings.fault.kind != .restarts {
            agenda.add(at: now + lasts.microseconds, .fault(.end))
        }
        for place in hit { picture?.note(at: now, place, "fault") }
        switch settings.fault.kind {
        case .none, .replace, .hub: break
        case .kill, .power:
            for place in hit { end(place, tellsOthers: settings.fault.kind == .kill) }
        case .stop: for place in hit { members[place].isPaused = true }
        case .cut: for place in hit { cut(place, out: true, into: true) }
        case .deaf: for place in hit { cut(place, out: false, into: true) }
        case .mute: for place in hit { cut(place, out: true, into: false) }
        case .disk(let delay): for place in hit { diskDelays[place] = delay.microseconds }
        case .move:
            if let next = moment.others.first {
                hear(moment.leader, .transferLeadership(to: MemberID(UInt64(next) + 1)))
            }
        case .restarts: agenda.add(at: now, .fault(.replace(0)))
        case .ways(let rows):
            let order = [moment.leader] + moment.others
            for (from, row) in rows.enumerated() {
                for (to, isOpen) in row.enumerated() { reaches[order[from]][order[to]] = isOpen }
            }
        }
        moveClients()
    }

    /// Whom the fault hits.
    var hit: [Int] {
        guard let moment = record.fault else { return [] }
        switch settings.fault.kind {
        case .none, .ways, .hub, .restarts, .replace: return []
        default: break
        }
        return switch settings.fault.target {
        case .leader: [moment.leader]
        case .follower: Array(moment.others.prefix(1))
        case .both: [moment.leader] + moment.others.prefix(1)
        }
    }

    private mutating func endFault() {
        for place in hit {
            picture?.note(at: now, place, "healed")
            diskDelays[place] = 0
            if !members[place].isUp { go(.start(place)) }
            resume(place)
        }
        for place in reaches.indices { reaches[place] = reaches[place].map { _ in true } }
    }

    private mutating func cut(_ place: Int, out: Bool, into: Bool) {
        for other in members.indices where other != place {
            if out { reaches[place][other] = false }
            if into { reaches[other][place] = false }
        }
    }

    /// Ends a process.
    ///
    /// - Parameter tellsOthers: whether its system lives on, and closes the connections.
    private mutating func end(_ place: Int, tellsOthers: Bool) {
        members[place].isUp = false
        members[place].missed = []
        members[place].disk.crash()
        proposed[place] = []
        guard tellsOthers else { return }
        for other in members.indices where other != place { disconnect(place, from: other) }
    }

    /// A member's connection with another one ends on its side.
    mutating func disconnect(_ place: Int, from other: Int) {
        guard reaches[place][other] else { return }
        agenda.add(at: arrival(from: place, to: other), .closed(by: place, at: other))
    }

    /// Stops a member as an upgrade does it, a leader after it has handed over; then the next one is due.
    private mutating func replace(_ place: Int) {
        guard place < members.count else { return }
        let downtime = (settings.fault.lasts ?? .seconds(1)).microseconds
        if members[place].node.role == .leader, members.count > 1 {
            let next = (place + 1) % members.count
            hear(place, .transferLeadership(to: MemberID(UInt64(next) + 1)))
            agenda.add(at: now + settings.heartbeatSpan.microseconds, .fault(.replace(place)))
            return
        }
        end(place, tellsOthers: true)
        moveClients()
        agenda.add(at: now + downtime, .fault(.start(place)))
        agenda.add(at: now + 2 * downtime, .fault(.replace(place + 1)))
    }
}
