// CoreWorld.swift: a cluster of bare Raft nodes under virtual time, for one trial.
// Belongs here: the event loop, network and disks. Never here: the host's clock or randomness. Faults, clients and
// measurements are in CoreWorld+Faults.swift, CoreWorld+Clients.swift and CoreWorld+Record.swift.

import Raft

/// One trial in world `core`.
package struct CoreWorld {
    let settings: Settings
    let seed: UInt64
    /// Virtual time, in microseconds since the start of the trial.
    var now = 0
    var members: [CoreMember]
    var events = EventSchedule<CoreEvent>()
    /// The connectivity matrix, indexed by sender and then receiver.
    var reaches: [[Bool]]
    /// The arrival time of the last message on each link, which keeps delivery in order.
    private var arrivals: [[Int]]
    /// Separate PRNG streams, so that an extra draw from one does not change the others.
    var networkRandom: SeededGenerator
    private var diskRandom: SeededGenerator
    var faultRandom: SeededGenerator
    var stallRandom: SeededGenerator
    /// Nil if links have only their base latency.
    var network: NetworkModel?
    /// The extra latency of each member's disk writes, in microseconds.
    var diskDelays: [Int]
    /// The highest index that each follower receives before the fault; nil unless logs are being diverged.
    var lastSent: [LogIndex]?
    var clients: [CoreClient] = []
    /// Each member's uncommitted client writes, in log order.
    var proposed: [[ProposedWrite]]
    var record: CoreRecord
    var diagram: SequenceDiagram?

    package init(
        _ settings: Settings, seed: UInt64, timeline: Timeline? = nil, recordsDiagram: Bool = false
    ) {
        var settings = settings
        settings.fault = settings.fault.resolvingHub(members: settings.members, seed: seed)
        self.settings = settings
        self.seed = seed
        var root = SeededGenerator(seed: seed)
        networkRandom = SeededGenerator(seed: root.next())
        diskRandom = SeededGenerator(seed: root.next())
        faultRandom = SeededGenerator(seed: root.next())
        let memberIndexes = 0..<settings.members
        members = memberIndexes.map { CoreMember($0, settings, &root) }
        stallRandom = SeededGenerator(seed: root.next())
        if settings.affectsNetwork {
            network = NetworkModel(settings, seed: root.next())
        }
        reaches = memberIndexes.map { _ in memberIndexes.map { _ in true } }
        arrivals = memberIndexes.map { _ in memberIndexes.map { _ in 0 } }
        diskDelays = memberIndexes.map { _ in 0 }
        proposed = memberIndexes.map { _ in [] }
        record = CoreRecord(timeline: timeline)
        if recordsDiagram { diagram = SequenceDiagram(members: settings.members) }
    }

    package mutating func run() -> (trial: Trial, timeline: Timeline?, diagram: SequenceDiagram?) {
        for member in members.indices {
            schedule(member)
            scheduleStall(member)
        }
        // A member campaigns at once, so that the cluster has a leader before measurement begins.
        let anyMember = Int(faultRandom.next(below: UInt64(members.count)))
        deliver(settings.firstLeader ?? anyMember, .campaign)
        events.add(at: faultTime(), .fault(.begin))
        startClients()
        while let time = events.nextTime, time <= endTime, !isOver, let event = events.removeFirst()
        {
            now = time
            handle(event)
        }
        now = min(max(now, endTime), endTime)
        return finish()
    }

    mutating func handle(_ event: CoreEvent) {
        switch event {
        case .wake(let member):
            guard members[member].isUp, members[member].wakeAt == now else { return }
            members[member].wakeAt = Int.max
            guard !members[member].isPaused else { return }
            advanceClock(member)
            schedule(member)
        case .message(let message):
            let member = Int(message.to.rawValue) - 1
            guard reaches[Int(message.from.rawValue) - 1][member], acceptsEvent(member, event)
            else {
                return
            }
            deliver(member, .received(message))
        case .closed(let other, let member):
            guard acceptsEvent(member, event) else { return }
            deliver(member, .peerDisconnected(MemberID(UInt64(other) + 1)))
        case .written(let member, let run):
            guard members[member].restartCount == run, acceptsEvent(member, event),
                let (number, messages) = members[member].disk.finish()
            else { return }
            for message in messages { send(message) }
            deliver(member, .saved(number))
            write(member)
        case .fault(let step): perform(step)
        case .stall(let member): beginStall(member)
        case .stallEnded(let member): endStall(member)
        case .roundTrip(let member, let other, let time):
            noteRoundTrip(at: member, to: other, microseconds: time)
        case .sendRequest(let client): sendRequest(client)
        case .retry(let client, let number): if isWaiting(client, number) { sendRequest(client) }
        case .forwarded(let client, let number, let member):
            guard acceptsEvent(member, event) else { return }
            handleRequest(client, number, at: member)
        case .responseArrived(let client, let number): completeRequest(client, number)
        }
    }

    /// Returns whether a member handles the event now; for a paused member, defers the event until it resumes.
    private mutating func acceptsEvent(_ member: Int, _ event: CoreEvent) -> Bool {
        guard members[member].isUp else { return false }
        if members[member].isPaused { members[member].deferredEvents.append(event) }
        return !members[member].isPaused
    }

    /// Resumes a paused member and handles its deferred events.
    mutating func resume(_ member: Int) {
        guard members[member].isUp, members[member].isPaused else { return }
        members[member].isPaused = false
        members[member].discardPausedTime(now: now)
        var deferred: [CoreEvent] = []
        swap(&deferred, &members[member].deferredEvents)
        for event in deferred { handle(event) }
        schedule(member)
    }

    // MARK: members

    /// Steps a member's node with an input, after delivering the ticks that are due.
    mutating func deliver(_ member: Int, _ input: Input) {
        advanceClock(member)
        step(member, input)
        schedule(member)
    }

    mutating func advanceClock(_ member: Int) {
        while members[member].advanceClock(now: now) { step(member, .tick) }
    }

    mutating func schedule(_ member: Int) {
        let due = members[member].nextTickTime
        guard due < members[member].wakeAt else { return }
        members[member].wakeAt = due
        events.add(at: due, .wake(member))
    }

    private mutating func step(_ member: Int, _ input: Input) {
        let role = members[member].node.role
        let term = members[member].node.term
        let effects = members[member].node.step(input)
        for message in effects.sendNow { send(message) }
        members[member].disk.enqueue(effects)
        write(member)
        recordStep(at: member, role, term, effects)
        if let range = effects.committed {
            apply(range, at: member)
            step(member, .applied(through: range.upperBound.previous))
        }
        for read in effects.readStates { readConfirmed(read, at: member) }
        for context in effects.readsFailed { readFailed(context) }
        if effects.leadership != nil { resendRequests(at: member) }
        for peer in effects.unresponsive { disconnect(member, from: Int(peer.rawValue) - 1) }
    }

    // MARK: network and disks

    private mutating func send(_ message: Message) {
        let from = Int(message.from.rawValue) - 1
        let to = Int(message.to.rawValue) - 1
        if case .append(let previous, let entries, _) = message.body, let limit = lastSent?[to],
            previous.index.advanced(by: entries.count) > limit
        {
            return
        }
        if case .heartbeat = message.body {
            record.heartbeats += 1
            if settings.detector?.usesRoundTrips == true { probe(from: from, to: to) }
        }
        let delivery = network?.delivery(of: message) ?? .configured
        guard
            let delay = network == nil
                ? 0 : network?.delay(from: from, to: to, now: now, as: delivery)
        else {
            diagram?.sent(message, at: now, arrives: nil)
            return
        }
        let time =
            delivery == .datagram
            ? now + drawLatency(from: from, to: to) + delay
            : arrival(from: from, to: to, delay: delay)
        diagram?.sent(message, at: now, arrives: reaches[from][to] ? time : nil)
        if reaches[from][to] { events.add(at: time, .message(message)) }
    }

    /// Draws the arrival time of a message that is sent now and retransmitted if lost.
    mutating func arrival(from: Int, to: Int) -> Int {
        let delay = network?.delay(from: from, to: to, now: now, as: .reliable)
        return arrival(from: from, to: to, delay: delay ?? 0)
    }

    private mutating func arrival(from: Int, to: Int, delay: Int) -> Int {
        let time = max(arrivals[from][to], now + delay + drawLatency(from: from, to: to))
        arrivals[from][to] = time
        return time
    }

    mutating func drawLatency(from: Int, to: Int) -> Int {
        settings.latency(from: from, to: to).draw(&networkRandom)
    }

    /// Starts writing the queued saves if the disk is idle.
    private mutating func write(_ member: Int) {
        guard members[member].disk.begin() else { return }
        let time = now + settings.fsync.draw(&diskRandom) + diskDelays[member]
        events.add(at: time, .written(member, run: members[member].restartCount))
    }
}
