// ReadBatcher.swift: lets the linearizable reads of one event loop share read index requests.
// Belongs here: which read joins which request. Never here: getting the index (Replica+Reads.swift), reading.
// Source: Rules.md G7; thesis §6.4. Invariant: a read shares only a request that the replica receives after the read
// arrived. An earlier request could return an index from before a write that the read must see.

internal import Etcd
internal import Member

/// Reads that wait for a read index; confined to an event loop.
///
/// The reads of one turn share a request; the replica merges the requests of all loops (`ReadRequests`).
struct ReadBatcher {
    struct Read {
        let call: any ServiceCall
        let run: () -> Void
        let deadline: Tick
    }

    /// The `CallTicket.slot` reserved for read index requests; no client call uses it.
    private static let slot = UInt32.max

    /// The maximum number of requests in flight per loop; further reads wait and share the next request.
    static let requestsMax = 64

    /// Reads that share one read index request.
    private struct Group {
        let number: UInt32
        /// The turn in which the request was submitted, or nil before that; reads may join until that turn ends.
        var turn: UInt64?
        var reads: [Read]
    }

    private let loop: Int32
    /// The groups, oldest first.
    ///
    /// A group stays until its response arrives, even if all its reads have expired. It thus keeps counting toward
    /// `requestsMax`, so that requests cannot pile up at the replica while there is no leader.
    private var groups: [Group] = []
    private var lastNumber: UInt32 = 0
    private(set) var count = 0

    init(loop: Int32) {
        self.loop = loop
    }

    static func owns(_ ticket: CallTicket) -> Bool { ticket.slot == slot }

    /// Adds a read; returns a ticket if the caller has to submit a new read index request.
    mutating func add(_ read: Read, turn: UInt64) -> CallTicket? {
        count += 1
        if let last = groups.indices.last, groups[last].turn ?? turn == turn {
            groups[last].reads.append(read)
            return nil
        }
        lastNumber &+= 1
        groups.append(Group(number: lastNumber, turn: nil, reads: [read]))
        return next(turn: turn)
    }

    /// The ticket for the group that is not yet submitted; nil if there is none, or too many requests are in flight.
    mutating func next(turn: UInt64) -> CallTicket? {
        guard let last = groups.indices.last, groups[last].turn == nil,
            groups.count <= Self.requestsMax
        else { return nil }
        guard !groups[last].reads.isEmpty else {
            groups.removeLast()
            return nil
        }
        groups[last].turn = turn
        return CallTicket(loop: loop, slot: Self.slot, generation: groups[last].number)
    }

    /// Removes and returns the reads of a request.
    mutating func take(_ ticket: CallTicket) -> [Read] {
        guard let index = groups.firstIndex(where: { $0.number == ticket.generation }) else {
            return []
        }
        let ready = groups.remove(at: index).reads
        count -= ready.count
        return ready
    }

    /// Removes and returns the reads whose deadline has passed.
    mutating func takeExpired(now: Tick) -> [Read] {
        guard count > 0 else { return [] }
        var expired: [Read] = []
        for index in groups.indices {
            expired += groups[index].reads.filter { $0.deadline <= now }
            groups[index].reads.removeAll { $0.deadline <= now }
        }
        count -= expired.count
        return expired
    }
}
