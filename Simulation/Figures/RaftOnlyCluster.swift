// RaftOnlyCluster.swift: three idle `RaftNode`s in virtual time.
// Belongs here: the event loop that drives Raft alone. Never here: stores, clients, faults (World/).

import Raft

struct RaftOnlyCluster {
    private var nodes: [RaftNode]
    private var now = Moment.zero
    private var ticks: [UInt64]
    private(set) var steps = 0

    private enum Event {
        case wake(Int)
        case message(Message)
    }

    /// Four ticks per 100 ms heartbeat, as in the server.
    private static let tickMicroseconds: UInt64 = .milliseconds(25)
    private static let delayMicroseconds: UInt64 = .milliseconds(1)
    private static let members = 3

    init(seed: UInt64) {
        let voters = (1...UInt64(Self.members)).map { MemberID($0) }
        nodes = voters.map { voter in
            var configuration = Configuration(id: voter, seed: seed ^ voter.rawValue)
            configuration.heartbeatTicks = 4
            configuration.electionTimeoutTicks = 40
            configuration.electionJitterTicks = 40
            return RaftNode(configuration: configuration, restoring: Restored(voters: voters))
        }
        ticks = nodes.map { _ in 0 }
    }

    /// Runs for `seconds` of virtual time; returns whether there is a leader at the end.
    mutating func run(seconds: UInt64) -> Bool {
        var events = Events()
        for machine in nodes.indices { events.add(now, .wake(machine)) }
        let end = now.after(microseconds: .seconds(seconds))
        while let (time, event) = events.removeFirst(), time <= end {
            now = time
            switch event {
            case .wake(let machine):
                advanceTicks(machine, &events)
                let next = ticks[machine] + UInt64(max(1, nodes[machine].ticksUntilDue))
                events.add(Moment(microseconds: next * Self.tickMicroseconds), .wake(machine))
            case .message(let message):
                let machine = Int(message.to.rawValue) - 1
                advanceTicks(machine, &events)
                step(.received(message), machine, &events)
            }
        }
        return nodes.contains { $0.role == .leader }
    }

    /// Delivers the ticks up to now, skipping in bulk those at which nothing is due.
    private mutating func advanceTicks(_ machine: Int, _ events: inout Events) {
        let due = now.microseconds / Self.tickMicroseconds
        while ticks[machine] < due {
            let idle = min(nodes[machine].ticksUntilDue - 1, Int(due - ticks[machine]))
            nodes[machine].skip(ticks: idle)
            ticks[machine] += UInt64(idle)
            guard ticks[machine] < due else { return }
            ticks[machine] += 1
            step(.tick, machine, &events)
        }
    }

    /// Gives a node one input; persisting and applying entries take no virtual time.
    private mutating func step(_ input: Input, _ machine: Int, _ events: inout Events) {
        steps += 1
        let effects = nodes[machine].step(input)
        for message in effects.sendNow { send(message, &events) }
        for message in effects.sendAfterSave { send(message, &events) }
        if let committed = effects.committed {
            step(.applied(through: committed.upperBound.previous), machine, &events)
        }
        if effects.needsSave { step(.saved(effects.saveNumber), machine, &events) }
    }

    private func send(_ message: Message, _ events: inout Events) {
        events.add(now.after(microseconds: Self.delayMicroseconds), .message(message))
    }

    /// A queue ordered by time, first in, first out for equal times.
    private struct Events {
        /// Sorted latest first; an array suffices for so few events.
        private var waiting: [(time: Moment, event: Event)] = []

        mutating func add(_ time: Moment, _ event: Event) {
            waiting.insert(
                (time, event), at: waiting.firstIndex { $0.time <= time } ?? waiting.count)
        }

        mutating func removeFirst() -> (Moment, Event)? {
            waiting.popLast().map { ($0.time, $0.event) }
        }
    }
}
