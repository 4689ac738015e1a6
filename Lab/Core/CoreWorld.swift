// CoreWorld.swift: a cluster of consensus cores under virtual time, for one trial.
// Belongs here: the loop, the network, the disks. Elsewhere: CoreWorld+Faults.swift (what goes wrong),
// CoreWorld+Clients.swift (who writes and reads), CoreWorld+Record.swift (what is measured).
// Never here: clocks and chance of the machine.

import Raft

/// One trial in world `core`.
package struct CoreWorld {
    let settings: Settings
    let seed: UInt64
    /// Microseconds since the beginning.
    var now = 0
    var members: [CoreMember]
    var events = EventSchedule<CoreEvent>()
    /// Whom each member reaches.
    var reaches: [[Bool]]
    /// When the last message on a way arrives: none overtakes another.
    private var arrivals: [[Int]]
    /// Chance of the network, of the disks, and of all else: one more draw in one disturbs no other.
    var networkRandom: SeededGenerator
    private var diskRandom: SeededGenerator
    var faultRandom: SeededGenerator
    var stallRandom: SeededGenerator
    /// Nil if links have nothing but their latency.
    var network: NetworkModel?
    /// What each write to a disk takes longer.
    var diskDelays: [Int]
    /// The last entry that a follower is sent before the fault, if their logs are to differ.
    var lastSent: [LogIndex]?
    var clients: [CoreClient] = []
    /// Writes in a leader's log whose clients wait, by member, in the order of the log.
    var proposed: [[ProposedWrite]]
    var record: CoreRecord
    var diagram: SequenceDiagram?

    /// Prepares a trial.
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
        if settings.conditions.affectsNetwork {
            network = NetworkModel(settings.conditions, seed: root.next())
        }
        reaches = memberIndexes.map { _ in memberIndexes.map { _ in true } }
        arrivals = memberIndexes.map { _ in memberIndexes.map { _ in 0 } }
        diskDelays = memberIndexes.map { _ in 0 }
        proposed = memberIndexes.map { _ in [] }
        record = CoreRecord(timeline: timeline)
        if recordsDiagram { diagram = SequenceDiagram(members: settings.members) }
    }

    /// Runs the trial to its end.
    package mutating func run() -> (trial: Trial, timeline: Timeline?, diagram: SequenceDiagram?) {
        for member in members.indices {
            schedule(member)
            scheduleStall(member)
        }
        // Any member may be the first to lead; the others follow before anything is measured.
        deliver(Int(faultRandom.next(below: UInt64(members.count))), .campaign)
        events.add(at: faultTime(), .fault(.begin))
        startClients()
        while let time = events.nextTime, time <= endTime, !isOver, let event = events.removeFirst() {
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
            guard reaches[Int(message.from.rawValue) - 1][member], acceptsEvent(member, event) else {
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

    /// Whether a member takes an event now; one that stalls takes it when it goes on.
    private mutating func acceptsEvent(_ member: Int, _ event: CoreEvent) -> Bool {
        guard members[member].isUp else { return false }
        if members[member].isPaused { members[member].deferredEvents.append(event) }
        return !members[member].isPaused
    }

    /// Lets a member that stalled go on, with all that came meanwhile.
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

    /// Hands an input to a member, after the ticks that passed before it.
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

    // MARK: what carries and keeps

    /// Sends a message on the way between two members.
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
        guard let delay = network == nil ? 0 : network?.delay(from: from, to: to, now: now) else {
            diagram?.sent(message, at: now, arrives: nil)
            return
        }
        let time = arrival(from: from, to: to, delay: delay)
        diagram?.sent(message, at: now, arrives: reaches[from][to] ? time : nil)
        if reaches[from][to] { events.add(at: time, .message(message)) }
    }

    /// When something that leaves now, and cannot be lost, comes.
    mutating func arrival(from: Int, to: Int) -> Int {
        let delay = network?.delay(from: from, to: to, now: now, isReliable: true)
        return arrival(from: from, to: to, delay: delay ?? 0)
    }

    private mutating func arrival(from: Int, to: Int, delay: Int) -> Int {
        let time = max(arrivals[from][to], now + settings.latency.draw(&networkRandom) + delay)
        arrivals[from][to] = time
        return time
    }

    /// Begins to write what waits, if the disk has nothing else to do.
    private mutating func write(_ member: Int) {
        guard members[member].disk.begin() else { return }
        let time = now + settings.fsync.draw(&diskRandom) + diskDelays[member]
        events.add(at: time, .written(member, run: members[member].restartCount))
    }
}
