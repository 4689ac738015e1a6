// StateSpace.swift: the states that a cluster of real nodes can reach from a scenario, and the events between them.
// Belongs here: which events are possible, and their results. Never here: the order of the search (Search.swift).
//
// An event changes one member, and few states of members make up very many states of the cluster. A state is therefore
// a list of numbers, and a node runs an event again only if the checker could see something else.
//
// The network has no order. A loss needs no event and has no bound: it is a message that is never delivered. For the
// same reason, a crashed member restarts at once, and an event that changes nothing is left out.
import Raft

final class StateSpace {
    struct State: Hashable {
        /// The numbers of the members' states, followed by the sorted numbers of the messages in flight.
        var parts: [UInt32]
        var checker: UInt32
        var remaining: Bounds
        /// One bit for each of the scenario's requests that has been made.
        var requests: UInt8 = 0
    }

    enum Event: Hashable {
        case receive(message: UInt32)
        case duplicate(message: UInt32)
        case save(position: UInt8)
        case timeout(position: UInt8)
        case crash(position: UInt8)
        case request(UInt8)
    }

    /// All that the checker, or the installation of a snapshot, reads of another member.
    private struct Stored {
        var disk: PretendedDisk
        var state: Snapshot
    }

    private struct Step: Hashable {
        var event: Event
        var member: UInt32
        /// The number of the checker's state together with what all members have stored; nil for any.
        var context: UInt32?
    }

    private struct Outcome {
        var member: UInt32
        var sent: [UInt32]
        var checker: UInt32
    }

    private let scenario: Scenario
    private let start: Trace
    private let memberCount: Int
    private let requestPositions: [Int]
    private var members = ValueTable<Member>()
    private var messages = ValueTable<Message>()
    private var checkers = ValueTable<SafetyChecker>()
    private var stored = ValueTable<Stored>()
    /// For each number in `members`, its number in `stored` and whether it has an unfinished save.
    private var summaries: [(stored: UInt32, isSaving: Bool)] = []
    private var contexts: [[UInt32]: UInt32] = [:]
    private var outcomes: [Step: Outcome] = [:]

    init(_ scenario: Scenario) {
        var trace = Trace()
        for line in scenario.commands {
            let errors = trace.run("silent " + line)
            precondition(errors.isEmpty, "\(scenario.name): \(line): \(errors)")
        }
        precondition(
            trace.cluster.members.allSatisfy { $0.configuration.electionJitterTicks == 1 },
            "\(scenario.name): the cluster needs the option timeout=TICKS")
        self.scenario = scenario
        start = trace
        memberCount = trace.cluster.members.count
        requestPositions = scenario.requests.map {
            trace.cluster.position(of: MemberID(UInt64($0.split(separator: " ")[1]) ?? 0))
        }
    }

    func initialState(_ bounds: Bounds) -> State {
        let network = start.cluster.network.map { messages.number(of: $0) }
        return State(
            parts: start.cluster.members.map(number) + network.sorted(),
            checker: checkers.number(of: checker(of: start)), remaining: bounds)
    }

    var hasReachedGoal: Bool { checkers.values.contains(where: scenario.goal) }

    func violations(in state: State) -> [String] { checkers[state.checker].violations }

    func events(in state: State) -> [Event] {
        let network = state.parts[memberCount...]
        var events = network.map { Event.receive(message: $0) }
        if state.remaining.duplicates > 0 { events += network.map { .duplicate(message: $0) } }
        for position in 0..<UInt8(memberCount) {
            let isSaving = summaries[Int(state.parts[Int(position)])].isSaving
            if isSaving { events.append(.save(position: position)) }
            if state.remaining.timeouts > 0 { events.append(.timeout(position: position)) }
            if state.remaining.crashes > 0 { events.append(.crash(position: position)) }
        }
        for request in 0..<UInt8(requestPositions.count) where state.requests >> request & 1 == 0 {
            events.append(.request(request))
        }
        return events
    }

    func context(of state: State) -> UInt32 {
        let parts = state.parts[..<memberCount].map { summaries[Int($0)].stored } + [state.checker]
        if let known = contexts[parts] { return known }
        contexts[parts] = UInt32(contexts.count)
        return UInt32(contexts.count - 1)
    }

    /// Returns nil if the event has no effect.
    func successor(of state: State, context: UInt32, after event: Event) -> State? {
        let position = position(of: event)
        let step = Step(event: event, member: state.parts[position], context: context)
        let outcome = outcomes[step] ?? run(step, in: state)
        if outcome.member == step.member, outcome.checker == state.checker, outcome.sent.isEmpty {
            return nil
        }
        var next = state
        next.parts[position] = outcome.member
        next.checker = outcome.checker
        switch event {
        case .receive(let message):
            if let index = next.parts.lastIndex(of: message) { next.parts.remove(at: index) }
        case .duplicate: next.remaining.duplicates -= 1
        case .save: break
        case .timeout: next.remaining.timeouts -= 1
        case .crash: next.remaining.crashes -= 1
        case .request(let request): next.requests |= 1 << request
        }
        for message in outcome.sent {
            let index = next.parts[memberCount...].firstIndex { $0 > message }
            next.parts.insert(message, at: index ?? next.parts.count)
        }
        return next
    }

    /// The event as commands of `Trace`; the member then applies what it has committed.
    func commands(for event: Event) -> [String] {
        let id = start.cluster.members[position(of: event)].id.rawValue
        let commands =
            switch event {
            case .receive(let message): ["receive \(Describe.message(messages[message]))"]
            case .duplicate(let message):
                ["duplicate", "receive"].map { "\($0) \(Describe.message(messages[message]))" }
            case .save: ["save \(id) 1"]
            case .timeout: ["timeout \(id)"]
            case .crash: ["reboot \(id)"]
            case .request(let request): [scenario.requests[Int(request)]]
            }
        return commands + ["apply \(id)"]
    }

    private func position(of event: Event) -> Int {
        switch event {
        case .receive(let message), .duplicate(let message):
            start.cluster.position(of: messages[message].to)
        case .save(let position), .timeout(let position), .crash(let position): Int(position)
        case .request(let request): requestPositions[Int(request)]
        }
    }

    /// Runs the event on the real node, beside members that have nothing but what they stored.
    private func run(_ step: Step, in state: State) -> Outcome {
        var trace = start
        for position in 0..<memberCount {
            let other = stored[summaries[Int(state.parts[position])].stored]
            trace.cluster.members[position].node = nil
            trace.cluster.members[position].disk = other.disk
            trace.cluster.members[position].state = other.state
        }
        let position = position(of: step.event)
        trace.cluster.members[position] = members[step.member]
        trace.cluster.network = []
        trace.checker = checkers[state.checker]
        // Only a request can depend on another member, so other events need their fingerprints only once.
        var local = Step(event: step.event, member: step.member, context: nil)
        if case .request = step.event { local = step }
        switch step.event {
        case .receive(let message), .duplicate(let message):
            trace.receiveAndApply(messages[message])
        default: for command in commands(for: step.event) { _ = trace.run("silent " + command) }
        }
        var outcome =
            outcomes[local]
            ?? Outcome(
                member: number(of: trace.cluster.members[position]),
                sent: trace.cluster.network.map { messages.number(of: $0) }, checker: 0)
        let checker = checker(of: trace)
        outcome.checker =
            checker == checkers[state.checker] ? state.checker : checkers.number(of: checker)
        outcomes[local] = outcome
        outcomes[step] = outcome
        return outcome
    }

    private func number(of member: Member) -> UInt32 {
        let number = members.number(of: member)
        if number == summaries.count {
            let disk = PretendedDisk(base: member.disk.base, entries: member.disk.entries)
            let stored = stored.number(of: Stored(disk: disk, state: member.state))
            summaries.append((stored, isSaving: !member.disk.pending.isEmpty))
        }
        return number
    }

    private func checker(of trace: Trace) -> SafetyChecker {
        guard let checker = trace.checker else {
            preconditionFailure("\(scenario.name): a scenario cannot make up logs or messages")
        }
        return checker
    }
}
