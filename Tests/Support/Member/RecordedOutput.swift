// RecordedOutput.swift: records what a replica sends, posts and reports.
// Belongs here: the record, and queries on it. Never here: expectations.

import Raft

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Storage

/// What one member sends another.
enum RigTraffic {
    case message([UInt8])
    case requests([UInt8])
    case responses([UInt8])
}

/// What the replica posted and reported, in order.
final class RecordedOutput: ReplicaOutput {
    private(set) var messages: [(loop: Int, message: LoopMessage)] = []
    private(set) var reports: [ReplicaEvent] = []
    /// What `eventBytesWaiting` says, by loop.
    var eventBytes: [Int]

    private let status: SharedStatus

    init(loopCount: Int, status: SharedStatus = SharedStatus()) {
        self.status = status
        eventBytes = Array(repeating: 0, count: loopCount)
    }

    func post(_ message: LoopMessage, to loop: Int) { messages.append((loop, message)) }
    func eventBytesWaiting(on loop: Int) -> Int { eventBytes[loop] }
    func report(_ event: ReplicaEvent) { reports.append(event) }

    private(set) var traffic: [(member: UInt64, traffic: RigTraffic)] = []
    private var fetches: [UInt64] = []

    func send(_ message: Message) {
        let fields = RaftMessageFields(message, stamp: status.stamp(for: message))
        traffic.append((message.to.rawValue, .message(fields.encoded())))
    }

    /// The newest beacon for each member that has not been delivered.
    var beacons: [UInt64: [UInt8]] = [:]

    func send(_ beacon: HealthBeacon, to member: MemberID) {
        beacons[member.rawValue] = beacon.encoded()
    }

    /// Called when messages have left before the end of a turn.
    var whenSentAtOnce: () -> Void = {}

    func sendAtOnce(_ messages: [Message]) {
        for message in messages { send(message) }
        whenSentAtOnce()
    }

    /// No time passes within a turn, unless a test says otherwise.
    var turnClock: () -> (total: UInt64, sinceSend: UInt64) = { (0, 0) }
    var turnMilliseconds: (total: UInt64, sinceSend: UInt64) { turnClock() }

    func forward(_ requests: [ForwardedRequest], to member: MemberID) {
        let list = WireList(elements: requests.compactMap(ForwardedRequestFields.init))
        traffic.append((member.rawValue, .requests(list.encoded())))
    }

    func respond(_ response: ForwardedResponse, to member: MemberID) {
        let list = WireList(elements: [ForwardedResponseFields(response)])
        traffic.append((member.rawValue, .responses(list.encoded())))
    }

    func announceStepDown(to member: MemberID) {}

    private(set) var newcomers: [(number: UInt64, content: RequestOutcome)] = []

    func respond(_ content: RequestOutcome, toJoiner number: UInt64) {
        newcomers.append((number, content))
    }

    private(set) var repairs: [Corruption] = []
    /// The peers that were asked for them.
    private(set) var repairSources: [UInt64] = []
    /// Nothing is begun.
    var refusesRepairs = false

    func repair(_ corruption: Corruption, from member: MemberID) -> Bool {
        guard !refusesRepairs else { return false }
        repairs.append(corruption)
        repairSources.append(member.rawValue)
        return true
    }

    func fetchSnapshot(from member: MemberID) { fetches.append(member.rawValue) }
    func fetchSnapshot(from member: MemberID, reaching index: LogIndex) {
        fetches.append(member.rawValue)
    }

    /// What the member sent to others since the last time.
    func takeTraffic() -> [(member: UInt64, traffic: RigTraffic)] {
        defer { traffic = [] }
        return traffic
    }

    func takeFetches() -> [UInt64] {
        defer { fetches = [] }
        return fetches
    }

    /// Forgets what was posted so far.
    func clear() { messages = [] }
}

/// How a call ended.
enum Outcome: Equatable {
    case response([UInt8])
    case failure(RPCStatus)
}

extension RecordedOutput {
    /// Tickets and outcomes in the order in which they were posted.
    var outcomes: [(ticket: CallTicket, outcome: Outcome)] {
        messages.compactMap { _, message in
            switch message {
            case .response(let ticket, let bytes): (ticket, .response(bytes))
            case .failure(let ticket, let status): (ticket, .failure(status))
            case .readable, .subscribed, .events, .skipped, .stalled, .published: nil
            }
        }
    }

    /// Whether reads under a ticket may continue.
    func isReadable(_ ticket: CallTicket) -> Bool {
        messages.contains { _, message in
            if case .readable(ticket) = message { true } else { false }
        }
    }

    func outcome(of ticket: CallTicket) -> Outcome? {
        outcomes.first { $0.ticket == ticket }?.outcome
    }
}

extension RecordedOutput {
    /// Revisions at which subscriptions were confirmed.
    var subscriptions: [Int64] {
        messages.compactMap {
            if case .subscribed(let revision) = $0.message { revision } else { nil }
        }
    }

    /// The store's revision with each batch of events.
    var eventRevisions: [Int64] {
        messages.compactMap {
            if case .events(let batch) = $0.message { batch.revision } else { nil }
        }
    }

    /// Revisions up to which events were held back.
    var skips: [Int64] {
        messages.compactMap {
            if case .skipped(let revision) = $0.message { revision } else { nil }
        }
    }

    /// Reads that may continue.
    var readable: [CallTicket] {
        messages.compactMap { if case .readable(let ticket) = $0.message { ticket } else { nil } }
    }
}
