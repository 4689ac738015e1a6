// CoreWorld+Record.swift: the measurements of a trial in world `core`.
// Belongs here: observing Raft steps, and building the `Trial`. Never here: client latencies (ClientLog.swift).

import Raft

/// The observations collected during a trial.
struct CoreRecord {
    /// The time of the fault and the cluster's state at that time.
    struct FaultStart {
        var time: Int
        var term: Term
        var leader: Int
        /// The followers, in random order, or by log length if logs differ.
        var others: [Int]
    }

    /// A read that completes once its member has applied the read index.
    struct Read {
        var state: ReadState
        var member: Int
    }

    /// The term of the first leader; each later term that begins during the warm-up counts as a spurious election.
    var firstTerm: Term?
    var heartbeats = 0
    /// The term changes and heartbeats counted during the warm-up.
    var warmUp: (terms: Int, heartbeats: Int)?
    var fault: FaultStart?
    /// The times of the events that the `Column` cases of the same names measure, since the start of the trial.
    var noticed: Int?
    var led: Int?
    var committed: Int?
    var settled: Int?
    var candidacies = 0
    /// The number of elections won after the fault.
    var elections = 0
    var clients = ClientLog()
    /// Whether a watch has delivered a write that began after the fault.
    var isWatchNotified = false
    var reads: [Read] = []
    var timeline: Timeline?

    init(timeline: Timeline?) { self.timeline = timeline }
}

extension CoreWorld {
    /// Records the outcome of a Raft step; `role` and `term` are the values before the step.
    mutating func recordStep(at member: Int, _ role: Role, _ term: Term, _ effects: Effects) {
        // Nearly all steps of a long warm-up end here, before the node is copied.
        guard record.fault != nil || record.firstTerm == nil || diagram != nil else { return }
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

    /// Saves the warm-up counters when the fault is first due.
    mutating func endWarmUp() {
        guard record.warmUp == nil else { return }
        let term = members.map { $0.node.term.rawValue }.max() ?? 0
        record.warmUp = (Int(term - (record.firstTerm?.rawValue ?? 0)), record.heartbeats)
    }

    /// Computes the results of the trial.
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
            writers: 0..<writers.count, sites: settings.writerSites, timeline: &record.timeline)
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
        // A stall or a lost message can make one write miss its deadline, so retry if the series has disturbances.
        for _ in 0..<(isDisturbed ? 100 : 1) where acceptsWrites() {
            return hasMoved ? .moved : .kept
        }
        return .never
    }

    /// Whether a member is in a partitioned site, which may keep a quorum but cannot serve the clients outside.
    private func isCutOff(_ member: Int) -> Bool {
        settings.fault.site != nil && faultedMembers.contains(member)
            && members.indices.contains { !reaches[member][$0] || !reaches[$0][member] }
    }

    /// Proposes an entry on every running leader, and returns whether one commits in time.
    private mutating func acceptsWrites() -> Bool {
        let memberIndexes = members.indices.filter {
            members[$0].isUp && !members[$0].isPaused && members[$0].node.role == .leader
                && !isCutOff($0)
        }
        for member in memberIndexes { deliver(member, .propose([[]])) }
        let wanted = memberIndexes.map { members[$0].node.last }
        let slowestDisk = settings.fsync.maximum.microseconds + (diskDelays.max() ?? 0)
        let deadline = now + 10 * latencyMax + 4 * slowestDisk + 100_000
        while let time = events.nextTime, time <= deadline, let event = events.removeFirst() {
            now = time
            handle(event)
        }
        // Advance the clock even if no event ran, as when all members are stalled.
        now = deadline
        return zip(memberIndexes, wanted).contains { member, entry in
            let node = members[member].node
            return node.commit >= entry.index && node.term == entry.term
        }
    }
}
