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
    var agenda = EventSchedule<CoreEvent>()
    /// Whom each member reaches.
    var reaches: [[Bool]]
    /// When the last message on a way arrives: none overtakes another.
    private var arrivals: [[Int]]
    /// Chance of the network, of the disks, and of all else: one more draw in one disturbs no other.
    var networkDice: SeededGenerator
    private var diskDice: SeededGenerator
    var faultDice: SeededGenerator
    var stallDice: SeededGenerator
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
    var picture: TrialPicture?

    /// Prepares a trial.
    package init(
        _ settings: Settings, seed: UInt64, timeline: Timeline? = nil, isDrawn: Bool = false
    ) {
        var settings = settings
        settings.fault = settings.fault.drawn(members: settings.members, seed: seed)
        self.settings = settings
        self.seed = seed
        var root = SeededGenerator(seed: seed)
        networkDice = SeededGenerator(seed: root.next())
        diskDice = SeededGenerator(seed: root.next())
        faultDice = SeededGenerator(seed: root.next())
        let places = 0..<settings.members
        members = places.map { CoreMember($0, settings, &root) }
        stallDice = SeededGenerator(seed: root.next())
        if settings.conditions.affectsNetwork {
            network = NetworkModel(settings.conditions, seed: root.next())
        }
        reaches = places.map { _ in places.map { _ in true } }
        arrivals = places.map { _ in places.map { _ in 0 } }
        diskDelays = places.map { _ in 0 }
        proposed = places.map { _ in [] }
        record = CoreRecord(timeline: timeline)
        if isDrawn { picture = TrialPicture(members: settings.members) }
    }

    /// Runs the trial to its end.
    package mutating func run() -> (trial: Trial, timeline: Timeline?, picture: TrialPicture?) {
        for place in members.indices {
            schedule(place)
            scheduleStall(place)
        }
        // Any member may be the first to lead; the others follow before anything is measured.
        hear(Int(faultDice.next(below: UInt64(members.count))), .campaign)
        agenda.add(at: faultTime(), .fault(.begin))
        placeClients()
        while let time = agenda.nextTime, time <= end, !isOver, let event = agenda.removeFirst() {
            now = time
            handle(event)
        }
        now = min(max(now, end), end)
        return finish()
    }

    mutating func handle(_ event: CoreEvent) {
        switch event {
        case .wake(let place):
            guard members[place].isUp, members[place].wakeAt == now else { return }
            members[place].wakeAt = Int.max
            guard !members[place].isPaused else { return }
            pass(place)
            schedule(place)
        case .message(let message):
            let place = Int(message.to.rawValue) - 1
            guard reaches[Int(message.from.rawValue) - 1][place], isThere(place, event) else {
                return
            }
            hear(place, .received(message))
        case .closed(let other, let place):
            guard isThere(place, event) else { return }
            hear(place, .peerDisconnected(MemberID(UInt64(other) + 1)))
        case .written(let place, let run):
            guard members[place].runs == run, isThere(place, event),
                let (number, messages) = members[place].disk.finish()
            else { return }
            for message in messages { send(message) }
            hear(place, .saved(number))
            write(place)
        case .fault(let step): go(step)
        case .stall(let place): beginStall(place)
        case .stallEnded(let place): endStall(place)
        case .roundTrip(let place, let other, let time):
            noteRoundTrip(at: place, to: other, microseconds: time)
        case .ask(let client): ask(client)
        case .retry(let client, let number): if waits(client, number) { ask(client) }
        case .forwarded(let client, let number, let place):
            guard isThere(place, event) else { return }
            take(client, number, at: place)
        case .answered(let client, let number): answered(client, number)
        }
    }

    /// Whether a member takes an event now; one that stalls takes it when it goes on.
    private mutating func isThere(_ place: Int, _ event: CoreEvent) -> Bool {
        guard members[place].isUp else { return false }
        if members[place].isPaused { members[place].missed.append(event) }
        return !members[place].isPaused
    }

    /// Lets a member that stalled go on, with all that came meanwhile.
    mutating func resume(_ place: Int) {
        guard members[place].isUp, members[place].isPaused else { return }
        members[place].isPaused = false
        members[place].forgetPause(now: now)
        var missed: [CoreEvent] = []
        swap(&missed, &members[place].missed)
        for event in missed { handle(event) }
        schedule(place)
    }

    // MARK: members

    /// Hands an input to a member, after the ticks that passed before it.
    mutating func hear(_ place: Int, _ input: Input) {
        pass(place)
        step(place, input)
        schedule(place)
    }

    mutating func pass(_ place: Int) {
        while members[place].pass(now: now) { step(place, .tick) }
    }

    mutating func schedule(_ place: Int) {
        let due = members[place].due
        guard due < members[place].wakeAt else { return }
        members[place].wakeAt = due
        agenda.add(at: due, .wake(place))
    }

    private mutating func step(_ place: Int, _ input: Input) {
        let role = members[place].node.role
        let term = members[place].node.term
        let effects = members[place].node.step(input)
        for message in effects.sendNow { send(message) }
        members[place].disk.take(effects)
        write(place)
        look(at: place, role, term, effects)
        if let range = effects.committed {
            apply(range, at: place)
            step(place, .applied(through: range.upperBound.previous))
        }
        for read in effects.readStates { readConfirmed(read, at: place) }
        for context in effects.readsFailed { readFailed(context) }
        if effects.leadership != nil { askAgain(at: place) }
        for member in effects.silent { disconnect(place, from: Int(member.rawValue) - 1) }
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
            picture?.sent(message, at: now, arrives: nil)
            return
        }
        let time = arrival(from: from, to: to, delay: delay)
        picture?.sent(message, at: now, arrives: reaches[from][to] ? time : nil)
        if reaches[from][to] { agenda.add(at: time, .message(message)) }
    }

    /// When something that leaves now, and cannot be lost, comes.
    mutating func arrival(from: Int, to: Int) -> Int {
        let delay = network?.delay(from: from, to: to, now: now, isReliable: true)
        return arrival(from: from, to: to, delay: delay ?? 0)
    }

    private mutating func arrival(from: Int, to: Int, delay: Int) -> Int {
        let time = max(arrivals[from][to], now + settings.way.draw(&networkDice) + delay)
        arrivals[from][to] = time
        return time
    }

    /// Begins to write what waits, if the disk has nothing else to do.
    private mutating func write(_ place: Int) {
        guard members[place].disk.begin() else { return }
        let time = now + settings.save.draw(&diskDice) + diskDelays[place]
        agenda.add(at: time, .written(place, run: members[place].runs))
    }
}
