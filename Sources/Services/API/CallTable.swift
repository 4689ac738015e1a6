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
        case stream(KeepAliveStream, requestNumber: Int)
        /// The login behind a token of this secret, which only this member knows.
        case login(secret: String)
        /// That a compaction has begun, whose client waits until rows up to this revision are gone.
        case compaction(revision: Int64)
    }

    private struct Slot {
        var generation: UInt32 = 0
        var call: (any ServiceCall)?
        var purpose = Purpose.unary
        var leaderlessPeriod: Int?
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
    ///   - leaderlessPeriod: of `SharedStatus`, before the request is handed over.
    ///   - isProposal: whether operators count it if it fails for want of a leader or a quorum.
    ///   - load: counts the request until the call waits no more. A client that hangs up does not end that: the
    ///     request keeps its place.
    ///   - byteCount: the request's encoded size.
    mutating func insert(
        _ call: any ServiceCall, _ purpose: Purpose, deadline: Tick, leaderlessPeriod: Int? = nil,
        isProposal: Bool = false, load: ConnectionLoad? = nil, byteCount: Int = 0
    ) -> CallTicket {
        let slot: UInt32
        if let reused = free.popLast() {
            slot = reused
        } else {
            slot = UInt32(slots.count)
            slots.append(Slot())
        }
        let index = Int(slot)
        slots[index].call = call
        slots[index].purpose = purpose
        if case .stream = purpose { keepAliveCount += 1 }
        slots[index].deadline = deadline
        slots[index].leaderlessPeriod = leaderlessPeriod
        slots[index].isProposal = isProposal
        if let load {
            load.requestCount += 1
            load.byteCount += byteCount
            slots[index].load = load
            slots[index].byteCount = byteCount
        }
        return CallTicket(loop: loop, slot: slot, generation: slots[index].generation)
    }

    /// The call of a ticket, which then waits no more; nil if it timed out.
    mutating func take(
        _ ticket: CallTicket
    ) -> (call: any ServiceCall, purpose: Purpose, isProposal: Bool)? {
        let index = Int(ticket.slot)
        guard slots.indices.contains(index), slots[index].generation == ticket.generation,
            let call = slots[index].call
        else { return nil }
        let purpose = slots[index].purpose
        let isProposal = slots[index].isProposal
        release(index)
        return (call, purpose, isProposal)
    }

    /// The calls whose time is over, which then wait no more, with what `insert` was told.
    mutating func takeExpired(
        now: Tick
    ) -> [(call: any ServiceCall, purpose: Purpose, leaderlessPeriod: Int?, isProposal: Bool)] {
        var expired: [(any ServiceCall, Purpose, Int?, Bool)] = []
        for index in slots.indices {
            guard let call = slots[index].call, slots[index].deadline <= now else { continue }
            expired.append(
                (call, slots[index].purpose, slots[index].leaderlessPeriod, slots[index].isProposal))
            release(index)
        }
        return expired
    }

    private mutating func release(_ index: Int) {
        precondition(slots[index].call != nil, "place \(index) is free: two calls would share it")
        slots[index].call = nil
        if case .stream = slots[index].purpose { keepAliveCount -= 1 }
        slots[index].purpose = .unary
        if let load = slots[index].load {
            load.requestCount -= 1
            load.byteCount -= slots[index].byteCount
            slots[index].load = nil
        }
        slots[index].generation &+= 1
        free.append(UInt32(index))
    }
}

/// A keep-alive stream: what it asked the replica, and whether the client is done.
///
/// The replica answers in any order, for some answers wait until this member knows of the end of a lease. The client
/// gets those about one lease in the order of its requests (L3); those about others that live are not held up.
package final class KeepAliveStream {
    private struct Request {
        let lease: Int64
        var response: [UInt8]?
        var isDone = false
    }

    let call: any ServiceCall
    let load: ConnectionLoad
    var isHalfClosed = false
    /// From the oldest on that the client has no answer to.
    private var requests: [Request] = []
    /// The number of the first of them.
    private var oldestNumber = 0

    init(call: any ServiceCall) {
        (self.call, load) = (call, call.load ?? ConnectionLoad())
    }

    deinit { load.keepAliveCount -= requests.count }

    /// Questions since the oldest whose answer the client has yet to get.
    var pendingCount: Int { requests.count }

    /// Notes a question; its number.
    func addRequest(_ lease: Int64) -> Int {
        requests.append(Request(lease: lease))
        load.keepAliveCount += 1
        return oldestNumber + requests.count - 1
    }

    /// Takes an answer; returns what the client may have now.
    func complete(_ response: [UInt8], to requestNumber: Int) -> [[UInt8]] {
        let index = requestNumber - oldestNumber
        let lease = requests[index].lease
        requests[index].response = response
        guard !requests[..<index].contains(where: { $0.lease == lease && !$0.isDone }) else {
            return []
        }
        var ready: [[UInt8]] = []
        for laterIndex in index..<requests.count where requests[laterIndex].lease == lease {
            guard let response = requests[laterIndex].response else { break }
            ready.append(response)
            requests[laterIndex].isDone = true
            requests[laterIndex].response = nil
        }
        let done = requests.prefix { $0.isDone }.count
        requests.removeFirst(done)
        load.keepAliveCount -= done
        oldestNumber += done
        return ready
    }
}
