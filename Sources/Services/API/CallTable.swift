// CallTable.swift: the calls of one event loop that wait for the replica.
// Belongs here: tickets and what to do with an answer. Never here: what was asked.

internal import Calls
internal import Member

/// Calls by ticket; confined to an event loop.
///
/// A slot is used again under another generation, so that an answer which comes after its call timed out
/// meets nobody else's call.
struct CallTable {
    /// What an answer is for.
    enum Purpose {
        /// The one response of a unary call.
        case unary
        /// One of many responses of a stream, by the number of its question.
        case stream(KeepAliveStream, question: Int)
        /// The login behind a token of this secret, which only this member knows.
        case login(secret: String)
        /// That a compaction has begun, whose client waits until rows up to this revision are gone.
        case compaction(revision: Int64)
    }

    private struct Slot {
        var generation: UInt32 = 0
        var call: (any ServiceCall)?
        var purpose = Purpose.unary
        var interregnum: Int?
        var isProposal = false
        var deadline = Tick(milliseconds: 0)
        /// Where the request is counted, and with how many bytes.
        var load: ConnectionLoad?
        var byteCount = 0
    }

    private let loop: Int32
    private var slots: [Slot] = []
    private var free: [UInt32] = []

    init(loop: Int32) {
        self.loop = loop
    }

    /// Calls that wait.
    var count: Int { slots.count - free.count }
    /// How many of them are keepalives.
    private(set) var keepAliveCount = 0

    /// - Parameters:
    ///   - interregnum: of `SharedStatus`, before the request is handed over.
    ///   - isProposal: whether operators count it if it fails for want of a leader or a quorum.
    ///   - load: counts the request until the call waits no more. A client that hangs up does not end that: the
    ///     request keeps its place.
    ///   - byteCount: the request's encoded size.
    mutating func insert(
        _ call: any ServiceCall, _ purpose: Purpose, deadline: Tick, interregnum: Int? = nil,
        isProposal: Bool = false, load: ConnectionLoad? = nil, byteCount: Int = 0
    ) -> CallTicket {
        let slot: UInt32
        if let reused = free.popLast() {
            slot = reused
        } else {
            slot = UInt32(slots.count)
            slots.append(Slot())
        }
        let place = Int(slot)
        slots[place].call = call
        slots[place].purpose = purpose
        if case .stream = purpose { keepAliveCount += 1 }
        slots[place].deadline = deadline
        slots[place].interregnum = interregnum
        slots[place].isProposal = isProposal
        if let load {
            load.requestCount += 1
            load.byteCount += byteCount
            slots[place].load = load
            slots[place].byteCount = byteCount
        }
        return CallTicket(loop: loop, slot: slot, generation: slots[place].generation)
    }

    /// The call of a ticket, which then waits no more; nil if it timed out.
    mutating func take(
        _ ticket: CallTicket
    ) -> (call: any ServiceCall, purpose: Purpose, isProposal: Bool)? {
        let place = Int(ticket.slot)
        guard slots.indices.contains(place), slots[place].generation == ticket.generation,
            let call = slots[place].call
        else { return nil }
        let purpose = slots[place].purpose
        let isProposal = slots[place].isProposal
        release(place)
        return (call, purpose, isProposal)
    }

    /// The calls whose time is over, which then wait no more, with what `insert` was told.
    mutating func takeOverdue(
        now: Tick
    ) -> [(call: any ServiceCall, purpose: Purpose, interregnum: Int?, isProposal: Bool)] {
        var overdue: [(any ServiceCall, Purpose, Int?, Bool)] = []
        for place in slots.indices {
            guard let call = slots[place].call, slots[place].deadline <= now else { continue }
            overdue.append(
                (call, slots[place].purpose, slots[place].interregnum, slots[place].isProposal))
            release(place)
        }
        return overdue
    }

    private mutating func release(_ place: Int) {
        precondition(slots[place].call != nil, "place \(place) is free: two calls would share it")
        slots[place].call = nil
        if case .stream = slots[place].purpose { keepAliveCount -= 1 }
        slots[place].purpose = .unary
        if let load = slots[place].load {
            load.requestCount -= 1
            load.byteCount -= slots[place].byteCount
            slots[place].load = nil
        }
        slots[place].generation &+= 1
        free.append(UInt32(place))
    }
}

/// A keep-alive stream: what it asked the replica, and whether the client is done.
///
/// The replica answers in any order, for some answers wait until this member knows of the end of a lease. The client
/// gets those about one lease in the order of its requests (L3); those about others that live are not held up.
package final class KeepAliveStream {
    private struct Question {
        let lease: Int64
        var answer: [UInt8]?
        var isDone = false
    }

    let call: any ServiceCall
    let load: ConnectionLoad
    var isHalfClosed = false
    /// From the oldest on that the client has no answer to.
    private var questions: [Question] = []
    /// The number of the first of them.
    private var oldest = 0

    init(call: any ServiceCall) {
        (self.call, load) = (call, call.load ?? ConnectionLoad())
    }

    deinit { load.keepAliveCount -= questions.count }

    /// Questions since the oldest whose answer the client has yet to get.
    var waiting: Int { questions.count }

    /// Notes a question; its number.
    func ask(_ lease: Int64) -> Int {
        questions.append(Question(lease: lease))
        load.keepAliveCount += 1
        return oldest + questions.count - 1
    }

    /// Takes an answer; returns what the client may have now.
    func take(_ answer: [UInt8], to question: Int) -> [[UInt8]] {
        let place = question - oldest
        let lease = questions[place].lease
        questions[place].answer = answer
        guard !questions[..<place].contains(where: { $0.lease == lease && !$0.isDone }) else {
            return []
        }
        var ready: [[UInt8]] = []
        for later in place..<questions.count where questions[later].lease == lease {
            guard let answer = questions[later].answer else { break }
            ready.append(answer)
            questions[later].isDone = true
            questions[later].answer = nil
        }
        let done = questions.prefix { $0.isDone }.count
        questions.removeFirst(done)
        load.keepAliveCount -= done
        oldest += done
        return ready
    }
}
