// ProcessOutput.swift: buffers a replica's output during a turn, then passes it to the network and event loops.
// Belongs here: buffering, handling replica events. Never here: delays and losses (Network/), server logic.
// Source: Server/Loops/LoopDispatcher.swift and PeerNetwork.swift.

import Raft
import Storage

@testable import Etcd
@testable import Member

/// Collects one turn's output; belongs to one process.
final class ProcessOutput: ReplicaOutput {
    // The process owns its output.
    unowned(unsafe) var process: MemberProcess?
    private var posted: [[LoopMessage]]
    private var traffic: [PeerTraffic] = []
    private var isLeading = false
    private var turnsClientsAway = false
    /// The time until which the fault `split` drops this process's Raft messages.
    private var dropsMessagesUntil: Moment?

    init(loopCount: Int) {
        posted = Array(repeating: [], count: loopCount)
    }

    func post(_ message: LoopMessage, to loop: Int) {
        // Count only skips caused by a backlog; the replica also posts `.skipped` if it has no events for a batch.
        if case .skipped = message, eventBytesWaiting(on: loop) > 0 {
            process?.world.marks.reach(.loopPassedOver)
        }
        posted[loop].append(message)
    }

    func eventBytesWaiting(on loop: Int) -> Int {
        guard let process else { return 0 }
        var bytes = process.loops[loop].eventBytesWaiting
        for case .events(let batch) in posted[loop] { bytes += batch.byteCount }
        return bytes * process.world.setup.eventWeight
    }

    func send(_ message: Message) {
        traffic[slot(of: message.to)].add(message)
    }

    func send(_ beacon: HealthBeacon, to member: MemberID) {
        traffic[slot(of: member)].beacon = beacon
    }

    func forward(_ requests: [ForwardedRequest], to member: MemberID) {
        traffic[slot(of: member)].requests += requests
    }

    func respond(_ response: ForwardedResponse, to member: MemberID) {
        traffic[slot(of: member)].responses.append(response)
    }

    func announceStepDown(to member: MemberID) {
        traffic[slot(of: member)].isUnresponsive = true
    }

    func respond(_ content: RequestOutcome, toJoiner number: UInt64) {
        process?.respond(content, toJoiner: number)
    }

    func fetchSnapshot(from member: MemberID, reaching index: LogIndex) {
        process?.fetchSnapshot(from: member.rawValue, corruption: nil, reaching: index.rawValue)
    }

    func fetchSnapshot(from member: MemberID) {
        process?.fetchSnapshot(from: member.rawValue, corruption: nil)
    }

    func repair(_ corruption: Corruption, from member: MemberID) -> Bool {
        #if SIMULATION
            // This planted bug shows only in a full snapshot. Page-level repair rarely needs one, so force it.
            if StorageBug.planted == .snapshotNotProved {
                return process?.fetchSnapshot(from: member.rawValue, corruption: .everything)
                    ?? false
            }
        #endif
        return process?.fetchSnapshot(from: member.rawValue, corruption: corruption) ?? false
    }

    /// Adds a trace line when a running member loses leadership; `report` adds the line for an election that it wins.
    private func trackLeadership(of process: MemberProcess, _ event: ReplicaEvent) {
        switch event {
        case .becameLeader: isLeading = true
        case .leaderChanged(let term, let leader)
        where isLeading && leader != process.node.identity.member:
            isLeading = false
            process.world.note(.deposed, process.node.machine, term.rawValue)
        default: break
        }
    }

    func report(_ event: ReplicaEvent) {
        guard let process else { return }
        let world = process.world
        world.marks.note(event)
        checkDisk(of: process.node, after: event)
        switch event {
        case .corrupt, .repaired, .logCorrupt, .requestFailed, .diskFull, .compacted,
            .readinessChanged, .movingVote:
            world.note(.reported, process.node.machine, 0, 0, "\(event)")
        case .transferringLeadership(let target, let reason):
            let text =
                "transferringLeadership(to: \(target.rawValue), reason: \(reason.debugDescription))"
            world.note(.reported, process.node.machine, 0, 0, text)
        case .otherIncarnation:
            world.fail(
                "incarnation", "a member mistook a peer's data for another cluster incarnation")
        case .logWentBackwards(let member, _, _):
            process.node.regressionsSeen += 1
            guard world.machine(of: member.rawValue).map({ world.nodes[$0].isWiped }) == false
            else { break }
            world.fail(
                "log regression", "the log of member \(member.idText) seems to have gone backwards")
        default: break
        }
        process.checkpoints.handle(event)
        trackLeadership(of: process, event)
        switch event {
        case .becameLeader(let term):
            world.note(.becameLeader, process.node.machine, term.rawValue, 0)
            world.lastElectionTime = world.now
            world.lastLeaderStart = max(world.lastLeaderStart, process.startTime)
            world.plan.won(process.node)
        case .quotaReached(true):
            world.shortage.ofSpace = world.shortage.ofSpace ?? world.now.microseconds
        case .readable: process.allow(.readable)
        case .membersChanged(let rows, let removed):
            world.note(
                .reported, process.node.machine, 0, 0, "members: \(Self.describe(for: rows))")
            process.directory.set(rows, removed: removed)
            world.membershipOperator?.check(at: rows, by: process)
            guard let row = rows.first(where: { $0.member == process.node.identity.member }) else {
                break
            }
            world.network.update(process, process.directory.peersToDial)
            let isLearner = process.status.raft.isLearner
            for reason in ClientGate.conditions(
                in: row, of: process.settings.member, isLearner: isLearner)
            {
                process.allow(reason)
            }
        case .leaderChanged(term: _, leader: nil):
            world.network.lostLeader(process)
            world.awaitEnds(ofStreamsOn: process)
        case .readinessChanged(let health):
            let wasClosed = exchange(&turnsClientsAway, with: health.turnsClientsAway)
            if turnsClientsAway, !wasClosed { world.checkClosing(of: process) }
        case .movingVote(let member, _): world.checkVoteChange(of: member, by: process)
        case .removed: process.ending = .removed
        case .stopped(let error): process.ending = .failed("\(error)")
        case .repaired(restarts: true): process.ending = .reinstall
        case .leaderChanged, .transferringLeadership, .requestFailed, .compacted, .corrupt,
            .repaired,
            .logCorrupt, .diskFull, .quotaNear, .quotaReached, .otherIncarnation, .logWentBackwards,
            .format, .batchRepeated, .batchExceedsBudget, .quotaRuleReached, .quotaRuleChanged,
            .compactionPaused, .cleanedUp:
            break
        }
    }

    private static func describe(for rows: [MemberRow]) -> String {
        rows.map { "\($0.name.isEmpty ? String($0.id) : $0.name) (\($0.role))" }
            .joined(separator: ", ")
    }

    /// Fails the run if a member reports a fatal error or corruption although its disk never had a fault.
    private func checkDisk(of node: SimulatedNode, after event: ReplicaEvent) {
        switch event {
        case .stopped, .corrupt, .logCorrupt: break
        default: return
        }
        guard node.disk.isHealthy else { return }
        process?.world.fail(
            "sound disk", "\(node.name) reported a failure on a disk that never failed: \(event)")
    }

    private func slot(of member: MemberID) -> Int {
        if let found = traffic.firstIndex(where: { $0.member == member }) { return found }
        traffic.append(PeerTraffic(member: member))
        return traffic.count - 1
    }

    /// Sends the buffered output, first to peers and then to event loops.
    func flush() {
        guard let process else { return }
        let world = process.world
        let network: Network = world.network
        for slot in traffic.indices where !traffic[slot].isEmpty {
            // Swap the buffers out, to keep their capacity and avoid copies.
            var part = PeerTraffic(member: traffic[slot].member)
            swap(&part, &traffic[slot])
            for message in part.messages where world.now >= dropsMessagesUntil ?? world.now {
                world.invariants.check(at: message, of: process.node)
                if case .voteAnswer(granted: true) = message.body {
                    world.plan.voted(process.node)
                }
                network.send(message, from: process)
                if case .append(_, let entries, _) = message.body, entries.last?.isContinued == true
                {
                    dropsMessagesUntil = world.plan.sentPart(process.node)
                }
            }
            if !part.requests.isEmpty {
                network.forward(part.requests, from: process, to: part.member.rawValue)
            }
            if !part.responses.isEmpty {
                network.respond(part.responses, from: process, to: part.member.rawValue)
            }
            if let beacon = part.beacon { network.send(beacon, from: process, to: part.member) }
            if part.isUnresponsive { network.announceStepDown(to: part.member, by: process) }
            part.removeAll()
            if traffic[slot].isEmpty { swap(&part, &traffic[slot]) }
        }
        for loop in posted.indices where !posted[loop].isEmpty {
            // The loop retains this array, so it cannot be reused.
            var messages: [LoopMessage] = []
            swap(&messages, &posted[loop])
            process.loops[loop].receive(messages)
        }
    }
}
