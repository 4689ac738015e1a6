// CallTable.swift: the calls of one event loop that wait for the replica.
// Belongs here: tickets, and how to deliver each response. Never here: the requests themselves.

internal import Calls
internal import Etcd
internal import Member

/// Waiting calls by ticket, which the replica returns with each response; confined to an event loop.
///
/// A ticket names a slot and its generation. Reusing a slot increments the generation, so a response that arrives after
/// its call has timed out cannot match another call.
struct CallTable {
    /// How a response from the replica is delivered.
    enum Purpose {
        case unary
        /// One response of a keepalive stream, identified by the number of its request.
        case stream(KeepAliveStream, requestNumber: Int)
        /// A login; the token for the client is built from this secret, which only this member knows.
        case login(secret: String)
        /// A physical compaction, whose client waits until the rows up to this revision are removed.
        case compaction(revision: Int64)
    }

    private struct Slot {
        var generation: UInt32 = 0
        var call: (any ServiceCall)?
        var purpose = Purpose.unary
        var leaderlessPeriod: Int?
        var isProposal = false
        var deadline = Tick(milliseconds: 0)
        /// The counters of the call's connection, which include this request and its `byteCount` until it is removed.
        var load: ConnectionLoad?
        var byteCount = 0
    }

    private let loop: Int32
    private var slots: [Slot] = []
    private var free: [UInt32] = []
    /// The requests that may have to be sent again, by slot; never iterated.
    private var kept: [UInt32: ReplicaRequest] = [:]

    init(loop: Int32) {
        self.loop = loop
    }

    var count: Int { slots.count - free.count }
    private(set) var keepAliveCount = 0

    /// Registers a waiting call, and returns its ticket.
    ///
    /// - Parameters:
    ///   - leaderlessPeriod: identifies the current period without a leader; nil while a leader is known.
    ///   - isProposal: whether a failure for lack of a leader or quorum counts in the metric of failed proposals.
    ///   - load: the connection's counters; the request counts until it leaves the table, even after a disconnect.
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

    /// Removes and returns the call of a ticket; nil if the call has timed out.
    mutating func take(
        _ ticket: CallTicket
    ) -> (call: any ServiceCall, purpose: Purpose, isProposal: Bool)? {
        let index = Int(ticket.slot)
        guard let call = call(of: ticket) else { return nil }
        let purpose = slots[index].purpose
        let isProposal = slots[index].isProposal
        release(index)
        return (call, purpose, isProposal)
    }

    private func call(of ticket: CallTicket) -> (any ServiceCall)? {
        let index = Int(ticket.slot)
        return slots.indices.contains(index) && slots[index].generation == ticket.generation
            ? slots[index].call : nil
    }

    mutating func keep(_ request: ReplicaRequest, for ticket: CallTicket) {
        if call(of: ticket) != nil { kept[ticket.slot] = request }
    }

    /// Returns a request that was kept; its call stays in the table.
    mutating func takeRequest(of ticket: CallTicket) -> (
        request: ReplicaRequest, call: any ServiceCall
    )? {
        guard let call = call(of: ticket), let request = kept.removeValue(forKey: ticket.slot)
        else { return nil }
        return (request, call)
    }

    /// Removes and returns the calls whose deadline has passed.
    mutating func takeExpired(
        now: Tick
    ) -> [(call: any ServiceCall, purpose: Purpose, leaderlessPeriod: Int?, isProposal: Bool)] {
        var expired: [(any ServiceCall, Purpose, Int?, Bool)] = []
        for index in slots.indices {
            guard let call = slots[index].call, slots[index].deadline <= now else { continue }
            expired.append(
                (call, slots[index].purpose, slots[index].leaderlessPeriod, slots[index].isProposal)
            )
            release(index)
        }
        return expired
    }

    private mutating func release(_ index: Int) {
        precondition(slots[index].call != nil, "place \(index) is free: two calls would share it")
        slots[index].call = nil
        if !kept.isEmpty { kept[UInt32(index)] = nil }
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

/// The pending requests of a keepalive stream, and whether its client has half-closed.
///
/// The replica responds out of order: a response for an expired lease waits until this member has applied its removal.
/// This class delivers each lease's responses in request order (Rules.md L3), without delaying other leases.
package final class KeepAliveStream {
    private struct Request {
        let lease: Int64
        var response: [UInt8]?
        var isDone = false
    }

    let call: any ServiceCall
    let load: ConnectionLoad
    var isHalfClosed = false
    /// All requests since the oldest one whose response is not yet delivered.
    private var requests: [Request] = []
    /// The sequence number of `requests[0]` within the stream.
    private var oldestNumber = 0

    init(call: any ServiceCall) {
        self.call = call
        load = call.load ?? ConnectionLoad()
    }

    deinit { load.keepAliveCount -= requests.count }

    var pendingCount: Int { requests.count }

    /// Records a request, and returns its number.
    func addRequest(_ lease: Int64) -> Int {
        requests.append(Request(lease: lease))
        load.keepAliveCount += 1
        return oldestNumber + requests.count - 1
    }

    /// Records a response, and returns the responses that can now be delivered in order.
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
