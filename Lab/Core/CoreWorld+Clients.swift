// CoreWorld+Clients.swift: the clients that write and read in world `core`.
// Belongs here: clients, and forwarding to the leader. Never here: statistics on responses (ClientLog.swift).
// Each client is colocated with a member, and resends its request when that member sees a leader change. If the fault
// hits that member, the client moves to another one instantly, so results do not include client failover time.

import Raft

/// A client with one request in flight at a time.
struct CoreClient {
    /// The index of the member that the client sends requests to.
    var member: Int
    var isWriter: Bool
    /// The number of the current attempt; responses to earlier attempts are ignored.
    var number = 0
    /// The start time of the current attempt.
    var began = 0
    var isWaiting = false
}

/// A write in a leader's log.
struct ProposedWrite {
    var id: EntryID
    var client: Int
    var number: Int
}

extension CoreWorld {
    /// The delay before a request is retried, for example because no leader is known.
    private static let retryMicroseconds = 1000

    /// Distributes the clients over the members and schedules their first requests.
    mutating func startClients() {
        for isWriter in [true, false] {
            for number in 0..<settings.clients {
                let client = CoreClient(member: settings.home(ofClient: number), isWriter: isWriter)
                clients.append(client)
                let start = Int(
                    faultRandom.next(below: UInt64(settings.requestInterval.microseconds)))
                events.add(at: now + start, .sendRequest(client: clients.count - 1))
            }
        }
    }

    /// Whether the client is still waiting for the response to attempt `number`.
    func isWaiting(_ client: Int, _ number: Int) -> Bool {
        clients[client].isWaiting && clients[client].number == number
    }

    /// Sends a client's next request, or retries its current one.
    mutating func sendRequest(_ client: Int) {
        leaveFaultedMember(client)
        clients[client].number += 1
        clients[client].began = now
        clients[client].isWaiting = true
        let number = clients[client].number
        let member = clients[client].member
        guard clients[client].isWriter || settings.readsByLease else {
            let context = UInt64(client) << 32 | UInt64(number)
            return deliver(member, .readIndex(ReadContext(context)))
        }
        guard let leader = members[member].node.leader else { return retry(client) }
        let target = Int(leader.rawValue) - 1
        if target == member { return handleRequest(client, number, at: member) }
        guard reaches[member][target] else { return }
        events.add(
            at: arrival(from: member, to: target),
            .forwarded(client: client, number: number, to: target))
    }

    /// Moves the client to another member if its member is down or a target of the fault.
    private mutating func leaveFaultedMember(_ client: Int) {
        let avoided = avoided
        guard avoided.count < members.count else { return }
        while avoided.contains(clients[client].member) {
            clients[client].member = (clients[client].member + 1) % members.count
        }
    }

    /// The members that clients avoid.
    private var avoided: [Int] {
        let hasBegun = record.fault.map { now >= $0.time } ?? false
        let faulted = hasBegun ? faultedMembers : []
        return members.indices.filter { !members[$0].isUp || faulted.contains($0) }
    }

    /// Immediately resends pending requests elsewhere if their member is down or a target of the fault.
    mutating func moveClients() {
        let avoided = avoided
        for client in clients.indices
        where clients[client].isWaiting && avoided.contains(clients[client].member) {
            sendRequest(client)
        }
    }

    private mutating func retry(_ client: Int) {
        events.add(
            at: now + Self.retryMicroseconds,
            .retry(client: client, number: clients[client].number))
    }

    /// Handles a write or a lease read at the presumed leader.
    mutating func handleRequest(_ client: Int, _ number: Int, at member: Int) {
        guard !clients[client].isWriter else { return propose(client, number, at: member) }
        let node = members[member].node
        // A leader's commit index may be stale until it commits an entry of its own term (Ongaro's thesis, §6.4).
        guard node.role == .leader, node.commit > .zero,
            node.entry(at: node.commit).id.term == node.term
        else {
            if isWaiting(client, number) { retry(client) }
            return
        }
        respond(client, number, from: member)
    }

    /// Responds to a client, over the network if the client is connected to another member.
    private mutating func respond(_ client: Int, _ number: Int, from member: Int) {
        let home = clients[client].member
        if home == member { return completeRequest(client, number) }
        guard reaches[member][home] else { return }
        events.add(
            at: arrival(from: member, to: home), .responseArrived(client: client, number: number))
    }

    /// Proposes a client's write, and schedules a retry if the member drops the proposal.
    private mutating func propose(_ client: Int, _ number: Int, at member: Int) {
        let before = members[member].node.last
        proposed[member].append(
            ProposedWrite(
                id: EntryID(term: members[member].node.term, index: before.index.next),
                client: client, number: number))
        deliver(member, .propose([Self.payload(now)]))
        guard members[member].node.last.index == before.index else { return }
        proposed[member].removeAll { $0.client == client && $0.number == number }
        if isWaiting(client, number) { retry(client) }
    }

    /// Encodes the proposal time as a payload, so that `notifyWatcher` recognizes writes proposed after the fault.
    private static func payload(_ time: Int) -> [UInt8] {
        (0..<8).map { UInt8(truncatingIfNeeded: time >> ($0 * 8)) }
    }

    /// Applies committed entries on a member, completing the writes, reads and watch that wait for them.
    mutating func apply(_ range: Range<LogIndex>, at member: Int) {
        guard settings.clients > 0 else { return }
        notifyWatcher(range, at: member)
        while let write = proposed[member].first, write.id.index < range.upperBound {
            proposed[member].removeFirst()
            guard members[member].node.entry(at: write.id.index).id == write.id else {
                if isWaiting(write.client, write.number) { retry(write.client) }
                continue
            }
            respond(write.client, write.number, from: member)
        }
        serveReads(at: member)
    }

    private mutating func notifyWatcher(_ range: Range<LogIndex>, at member: Int) {
        guard let fault = record.fault, now >= fault.time, !record.isWatchNotified,
            !faultedMembers.contains(member)
        else { return }
        for entry in members[member].node.entries(in: range) where entry.payload.count == 8 {
            let began = entry.payload.reversed().reduce(0) { $0 << 8 | Int($1) }
            guard began >= fault.time else { continue }
            record.isWatchNotified = true
            record.clients.note(client: clients.count, .watch, began: began, ended: now)
            return
        }
    }

    /// Queues a read whose read index the member has received.
    mutating func readConfirmed(_ read: ReadState, at member: Int) {
        record.reads.append(CoreRecord.Read(state: read, member: member))
        serveReads(at: member)
    }

    /// Completes the reads whose read index the member has applied.
    private mutating func serveReads(at member: Int) {
        let applied = members[member].node.commit
        var ready: [ReadContext] = []
        record.reads.removeAll { read in
            guard read.member == member, read.state.index <= applied else { return false }
            ready.append(read.state.context)
            return true
        }
        for context in ready { completeRequest(Self.client(context), Self.number(context)) }
    }

    mutating func readFailed(_ context: ReadContext) {
        let client = Self.client(context)
        if isWaiting(client, Self.number(context)) { retry(client) }
    }

    private static func client(_ context: ReadContext) -> Int { Int(context.rawValue >> 32) }
    private static func number(_ context: ReadContext) -> Int {
        Int(context.rawValue & 0xFFFF_FFFF)
    }

    /// Records a response and schedules the client's next request.
    mutating func completeRequest(_ client: Int, _ number: Int) {
        guard isWaiting(client, number) else { return }
        clients[client].isWaiting = false
        let began = clients[client].began
        record.clients.note(
            client: client, clients[client].isWriter ? .write : .read, began: began, ended: now)
        events.add(
            at: max(now, began + settings.requestInterval.microseconds),
            .sendRequest(client: client))
    }

    /// Resends the pending requests of a member's clients, which may have been lost with the previous leader.
    mutating func resendRequests(at member: Int) {
        for client in clients.indices
        where clients[client].member == member && clients[client].isWaiting {
            sendRequest(client)
        }
    }
}
