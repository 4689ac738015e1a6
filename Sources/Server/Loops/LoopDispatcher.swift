// LoopDispatcher.swift: carries the replica's messages to the event loops, one wake-up for many messages.
// Belongs here: mailboxes. Never here: what a message means (RequestRouter).

internal import Calls
internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import NIOCore
internal import Raft
internal import Storage
internal import Synchronization

final class LoopMailbox: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `messages` and `isScheduled`; `receiver` belongs to the loop.
    private let monitor = Monitor()
    private let loop: any EventLoop
    private var messages: [LoopMessage] = []
    private var isScheduled = false
    private let eventBytes = Atomic<Int>(0)
    private let events = Atomic<Int>(0)
    private let responseBytes = Atomic<Int>(0)
    /// Handles each message on the loop; must be set on the loop before the first message is posted.
    var receiver: ((LoopMessage) -> Void)?

    init(loop: any EventLoop) {
        self.loop = loop
    }

    /// Bytes of events that the loop has not processed yet.
    var eventBytesWaiting: Int { eventBytes.load(ordering: .relaxed) }

    var eventsWaiting: Int { events.load(ordering: .relaxed) }

    /// Bytes of large responses that the loop has not processed yet.
    var responseBytesWaiting: Int { responseBytes.load(ordering: .relaxed) }

    /// Adds a response that is about to be posted to `responseBytesWaiting`, if it is large.
    func expect(_ response: [UInt8]) {
        if response.count > ClientMemory.smallBytesMax { responseBytes.add(response.count) }
    }

    /// Moves the messages out of `batch`, and wakes the loop unless a wake-up is pending.
    func post(_ batch: inout [LoopMessage]) {
        for case .events(let batch) in batch {
            eventBytes.wrappingAdd(batch.byteCount, ordering: .relaxed)
            events.wrappingAdd(batch.events.count, ordering: .relaxed)
        }
        monitor.lock()
        if messages.isEmpty {
            swap(&messages, &batch)
        } else {
            messages.append(contentsOf: batch)
        }
        let wakes = !isScheduled
        isScheduled = true
        monitor.unlock()
        batch.removeAllForReuse()
        if wakes { loop.execute { self.drain() } }
    }

    private func drain() {
        var drained: [LoopMessage] = []
        monitor.lock()
        swap(&drained, &messages)
        isScheduled = false
        monitor.unlock()
        // Popping from the end moves each message out of the array without retains and releases.
        drained.reverse()
        while let message = drained.popLast() {
            if case .events(let batch) = message {
                eventBytes.wrappingSubtract(batch.byteCount, ordering: .relaxed)
                events.wrappingSubtract(batch.events.count, ordering: .relaxed)
            } else if case .response(_, let response) = message,
                response.count > ClientMemory.smallBytesMax
            {
                responseBytes.add(-response.count)
            }
            receiver?(message)
        }
    }
}

/// Buffers the replica's output during one turn; confined to the replica's thread.
final class LoopDispatcher: ReplicaOutput {
    private let mailboxes: [LoopMailbox]
    private let peers: PeerNetwork
    private var outgoing: [[LoopMessage]]
    /// Bytes of events in `outgoing`, for each loop.
    private var outgoingEventBytes: [Int]
    private var traffic: [PeerTraffic] = []
    /// When messages were last sent in the middle of a turn.
    private var lastImmediateSend = Tick(milliseconds: 0)
    /// When the current turn began; nil between turns.
    var turnBegan: Tick?
    private let events: @Sendable (ReplicaEvent) -> Void
    let meter: ReplicaMeter
    /// The minimum interval between sends in the middle of a turn.
    ///
    /// The replica assumes worst-case read times, so it asks to send far too often if the OS has cached the database.
    private static let immediateSendIntervalMilliseconds: UInt64 = 5

    init(
        mailboxes: [LoopMailbox], peers: PeerNetwork, meter: ReplicaMeter,
        events: @escaping @Sendable (ReplicaEvent) -> Void
    ) {
        self.mailboxes = mailboxes
        self.peers = peers
        self.meter = meter
        self.events = events
        outgoing = Array(repeating: [], count: mailboxes.count)
        outgoingEventBytes = Array(repeating: 0, count: mailboxes.count)
    }

    func post(_ message: LoopMessage, to loop: Int) {
        if case .events(let batch) = message { outgoingEventBytes[loop] += batch.byteCount }
        if case .response(_, let response) = message { mailboxes[loop].expect(response) }
        outgoing[loop].append(message)
    }

    var responseBytesWaiting: Int { mailboxes.reduce(0) { $0 + $1.responseBytesWaiting } }

    func responseBytesWaiting(on loop: Int) -> Int { mailboxes[loop].responseBytesWaiting }

    func eventBytesWaiting(on loop: Int) -> Int {
        mailboxes[loop].eventBytesWaiting + outgoingEventBytes[loop]
    }

    func report(_ event: ReplicaEvent) {
        meter.observe(at: event)
        events(event)
    }

    func note(_ activity: ReplicaActivity) {
        meter.note(activity)
    }

    func send(_ message: Message) {
        traffic[trafficIndex(of: message.to)].add(message)
    }

    func send(_ beacon: HealthBeacon, to member: MemberID) {
        traffic[trafficIndex(of: member)].beacon = beacon
    }

    func sendAtOnce(_ messages: [Message]) {
        let now = MonotonicClock.now
        guard now.since(lastImmediateSend) >= Self.immediateSendIntervalMilliseconds else { return }
        lastImmediateSend = now
        for message in messages {
            let index = trafficIndex(of: message.to)
            traffic[index].add(message)
            peers.sendAtOnce(&traffic[index])
        }
        // Also deliver client responses, because the TTL of a renewed lease is already running.
        deliver()
    }

    var turnMilliseconds: (total: UInt64, sinceSend: UInt64) {
        guard let turnBegan else { return (0, 0) }
        let now = MonotonicClock.now
        return (now.since(turnBegan), now.since(max(turnBegan, lastImmediateSend)))
    }

    var processorMilliseconds: UInt64 { CPUClock.threadMilliseconds }

    func forward(_ requests: [ForwardedRequest], to member: MemberID) {
        traffic[trafficIndex(of: member)].requests += requests
    }

    func respond(_ response: ForwardedResponse, to member: MemberID) {
        traffic[trafficIndex(of: member)].responses.append(response)
    }

    func announceStepDown(to member: MemberID) {
        traffic[trafficIndex(of: member)].isUnresponsive = true
    }

    func respond(_ content: RequestOutcome, toJoiner number: UInt64) {
        peers.respond(content, toJoiner: number)
    }

    func fetchSnapshot(from member: MemberID, reaching index: LogIndex) {
        peers.fetchSnapshot(from: member, corruption: nil, reaching: index)
    }

    func fetchSnapshot(from member: MemberID) {
        peers.fetchSnapshot(from: member, corruption: nil)
    }

    func repair(_ corruption: Corruption, from member: MemberID) -> Bool {
        peers.fetchSnapshot(from: member, corruption: corruption)
    }

    private func trafficIndex(of member: MemberID) -> Int {
        if let found = traffic.firstIndex(where: { $0.member == member }) { return found }
        traffic.append(PeerTraffic(member: member))
        return traffic.count - 1
    }

    /// Sends all buffered output, to peers first because their latency is higher.
    func flush() {
        for index in traffic.indices { peers.send(&traffic[index]) }
        deliver()
    }

    private func deliver() {
        for loop in outgoing.indices where !outgoing[loop].isEmpty {
            mailboxes[loop].post(&outgoing[loop])
            outgoingEventBytes[loop] = 0
        }
    }
}
