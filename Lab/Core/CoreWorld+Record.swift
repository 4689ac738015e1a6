// CoreWorld+Record.swift: what a trial of cores gives.
// Belongs here: looking at steps, and the row that follows. Never here: what clients see (ClientLog.swift).

import Raft

/// What is noted while a trial runs.
struct CoreRecord {
    /// The fault and what was so when it came.
    struct FaultStart {
        var time: Int
        var term: Term
        var leader: Int
        /// The other members, in an order by chance.
        var others: [Int]
    }

    /// A read that may be answered once its member has taken in what it must see.
    struct Read {
        var state: ReadState
        var member: Int
    }

    /// The term of the first leader, and the heartbeats so far.
    var firstTerm: Term?
    var heartbeats = 0
    /// What happened before the fault was due.
    var warmUp: (terms: Int, heartbeats: Int)?
    var fault: FaultStart?
    var noticed: Int?
    var led: Int?
    var committed: Int?
    var settled: Int?
    var candidacies = 0
    /// How often a member came to lead after the fault.
    var elections = 0
    var clients = ClientLog()
    /// Whether a watch has told of a write begun after the fault.
    var isWatchNotified = false
    /// Reads that wait until their member has got far enough.
    var reads: [Read] = []
    var timeline: Timeline?

    init(timeline: Timeline?) { self.timeline = timeline }
}

extension CoreWorld {
    /// Looks at what a step has changed.
    mutating func recordStep(at member: Int, _ role: Role, _ term: Term, _ effects: Effects) {
        let node = members[member].node
        if node.role != role {
            diagram?.note(at: now, member, "\(node.role), term \(node.term.rawValue)")
        }
        if record.firstTerm == nil, node.role == .leader { record.firstTerm = node.term }
        guard let fault = record.fault else { return }
        if now < fault.time {
            let isHeartbeat = effects.sendNow.contains {
                if case .heartbeat = $0.body { true } else { false }
            }
            if member == fault.leader, role == .leader, isHeartbeat { didSendHeartbeats() }
            return
        }
        if node.role != role, role == .leader || node.role != .follower {
            record.noticed = record.noticed ?? now
        }
        if node.term > term, node.role == .candidate { record.candidacies += 1 }
        switch effects.leadership {
        case .becameLeader(let term):
            record.settled = now
            record.elections += 1
            if term > fault.term { record.led = record.led ?? now }
        case .steppedDown: record.settled = now
        case .leaderKnown, nil: break
        }
        if node.role == .leader, node.term > fault.term, let range = effects.committed,
            node.entry(at: range.upperBound.previous).id.term == node.term
        {
            record.committed = record.committed ?? now
        }
    }

    /// Notes what the warm-up has seen, when the fault is first due.
    mutating func endWarmUp() {
        guard record.warmUp == nil else { return }
        let term = members.map { $0.node.term.rawValue }.max() ?? 0
        record.warmUp = (Int(term - (record.firstTerm?.rawValue ?? 0)), record.heartbeats)
    }

    /// Makes the row.
    mutating func finish() -> (trial: Trial, timeline: Timeline?, diagram: SequenceDiagram?) {
        var trial = Trial(seed: seed)
        if settings.warmup > .zero {
            trial[.spurious] = record.warmUp?.terms
            trial[.heartbeats] = record.warmUp?.heartbeats
        }
        guard let fault = record.fault, fault.time <= now else {
            return (trial, record.timeline, diagram)
        }
        trial[.noticed] = record.noticed.map { $0 - fault.time }
        trial[.led] = record.led.map { $0 - fault.time }
        trial[.committed] = record.committed.map { $0 - fault.time }
        trial[.settled] = record.settled.map { $0 - fault.time } ?? 0
        let terms = members.map { $0.node.term.rawValue }.max() ?? 0
        trial[.terms] = Int(terms - fault.term.rawValue)
        trial[.candidacies] = record.candidacies
        trial[.splits] = max(0, Int(terms - fault.term.rawValue) - record.elections)
        let writers = clients.indices.filter { clients[$0].isWriter }
        record.clients.fill(
            &trial, fault: fault.time, length: settings.length.microseconds,
            writers: 0..<writers.count, timeline: &record.timeline)
        trial.outcome = outcome(fault)
        return (trial, record.timeline, diagram)
    }

    private mutating func outcome(_ fault: CoreRecord.FaultStart) -> Outcome {
        let hasMoved = record.led != nil
        let lastQuarter = fault.time + settings.length.microseconds * 3 / 4
        if isOver { return .moved }
        if record.elections > 1, let settled = record.settled, settled > lastQuarter {
            return .unstable
        }
        // A stall or a lost message may defeat one attempt.
        for _ in 0..<(isDisturbed ? 100 : 1) where acceptsWrites() {
            return hasMoved ? .moved : .kept
        }
        return .never
    }

    /// Whether an entry that is proposed at the end is committed.
    private mutating func acceptsWrites() -> Bool {
        let memberIndexes = members.indices.filter {
            members[$0].isUp && !members[$0].isPaused && members[$0].node.role == .leader
        }
        for member in memberIndexes { deliver(member, .propose([[]])) }
        let wanted = memberIndexes.map { members[$0].node.last }
        let slowestDisk = settings.fsync.maximum.microseconds + (diskDelays.max() ?? 0)
        let deadline = now + 10 * settings.latency.maximum.microseconds + 4 * slowestDisk + 100_000
        while let time = events.nextTime, time <= deadline, let event = events.removeFirst() {
            now = time
            handle(event)
        }
        // Time passes also while all members stall.
        now = deadline
        return zip(memberIndexes, wanted).contains { member, entry in
            let node = members[member].node
            return node.commit >= entry.index && node.term == entry.term
        }
    }
}
