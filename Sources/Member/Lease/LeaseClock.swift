// LeaseClock.swift: when each lease runs out, by the leader's monotonic clock.
// Belongs here: deadlines and their order. Never here: stored leases (Storage), revoking (Replica).
// Source: Rules.md L1, L3-L7, L11. Invariant: each lease has at least one heap entry at or before
// its deadline, so none is forgotten; a stale entry is pushed again when it comes up.

internal import Etcd

/// Milliseconds of a clock that never goes back; its zero means nothing.
package struct Tick: Hashable, Comparable, Sendable {
    package let milliseconds: UInt64

    package init(milliseconds: UInt64) {
        self.milliseconds = milliseconds
    }

    package static func < (left: Tick, right: Tick) -> Bool {
        left.milliseconds < right.milliseconds
    }

    package func advanced(milliseconds: UInt64) -> Tick {
        Tick(milliseconds: self.milliseconds + milliseconds)
    }

    /// Milliseconds from `earlier` to this; 0 if it lies ahead.
    package func since(_ earlier: Tick) -> UInt64 {
        milliseconds > earlier.milliseconds ? milliseconds - earlier.milliseconds : 0
    }
}

/// A lease that is granted and not yet revoked.
package struct Lease: Equatable, Sendable {
    let id: Int64
    /// Granted seconds.
    let timeToLive: Int64
    var deadline: Tick
    /// Seconds last written down by `LeaseTable`; below `timeToLive` only after a checkpoint.
    var checkpointed: Int64
    /// The last log entry that wrote it down: before that is committed nobody may rely on the lease.
    var entry: UInt64 = 0

    /// Gives it its full time again, from `now` on or from a later renewal.
    mutating func renew(now: Tick) {
        #if SIMULATION
            if ServerBug.leaseHalved.isPlanted {
                return extend(to: now.advanced(milliseconds: UInt64(timeToLive) * 500))
            }
        #endif
        extend(to: now.advanced(milliseconds: UInt64(timeToLive) * 1000))
    }

    fileprivate mutating func extend(to later: Tick) {
        deadline = max(deadline, later)
    }
}

/// All leases with their deadlines; on the leader only.
struct LeaseClock: Sendable {
    // Looked up by id; iterated only where no order shows.
    private var leases: [Int64: Lease] = [:]
    // A binary heap, soonest first; ties by id, so that expiry is the same on every run.
    private var heap: [(deadline: Tick, id: Int64)] = []
    // Where loops renew leases; copies of this share it.
    private var shared = SharedLeases()
    // When the last long turn began, and until when leases are judged as of then.
    private var stall = (began: Tick(milliseconds: 0), until: Tick(milliseconds: 0))
    /// The last log entry that is committed: no lease ends before the entry that wrote it down is.
    var committedIndex: UInt64 = 0

    /// Entries of the heap beyond two for each lease before it is made anew.
    private static let heapSpare = 64

    /// The number of leases.
    var count: Int { leases.count }

    /// The number of deadlines that are kept for them.
    var deadlineCount: Int { heap.count }

    subscript(id: Int64) -> Lease? { leases[id].map(withRenewal) }

    private func withRenewal(_ lease: Lease) -> Lease {
        var lease = lease
        if let deadline = shared.deadline(of: lease.id) { lease.extend(to: deadline) }
        return lease
    }

    /// Adds a lease or replaces one of the same id.
    mutating func insert(_ lease: Lease) {
        _ = shared.remove(lease.id)
        leases[lease.id] = lease
        push((lease.deadline, lease.id))
    }

    /// Forgets a lease.
    mutating func remove(_ id: Int64) {
        _ = shared.remove(id)
        // Its heap entry goes when it comes up.
        leases[id] = nil
    }

    /// Gives a lease its full time again; nil if there is none, or if its time is over (L3).
    mutating func renew(_ id: Int64, now: Tick) -> Lease? {
        #if SIMULATION
            if ServerBug.leaseRenewalIgnored.isPlanted { return leases[id] }
        #endif
        unshare(id)
        guard var lease = leases[id], !isExpired(lease, now: now) else { return nil }
        lease.renew(now: now)
        leases[id] = lease
        return lease
    }

    /// Notes a long turn: what came since it began to keep leases alive may not have been heard yet.
    mutating func compensateForStall(from began: Tick, to end: Tick) {
        stall = (began, end.advanced(milliseconds: ReplicaLimits.leaseCheckMilliseconds))
    }

    /// Whether a lease's time is over, and no keep-alive that came in time can still be unheard.
    private func isExpired(_ lease: Lease, now: Tick) -> Bool {
        lease.deadline <= (now < stall.until ? stall.began : now)
    }

    /// Begins the time of a lease whose grant is committed: whoever asked for it hears of it now.
    mutating func begin(_ id: Int64, now: Tick) {
        unshare(id)
        leases[id]?.renew(now: now)
    }

    /// Takes a lease off the board, with what loops did to it.
    mutating func unshare(_ id: Int64) {
        if let deadline = shared.remove(id) { leases[id]?.extend(to: deadline) }
    }

    /// Takes all leases off the board: from now on only the replica renews them, and what is said of them
    /// misses no renewal.
    mutating func unshareAll() {
        for id in leases.keys { unshare(id) }
    }

    /// Takes over the deadlines of leases that both know, with what excuses them, and nothing else: what
    /// `former` noted as written down, or granted anew, may have been in the batch that is void.
    mutating func keepDeadlines(of former: LeaseClock) {
        stall = former.stall
        for var lease in leases.values {
            guard let old = former[lease.id], old.timeToLive == lease.timeToLive else { continue }
            lease.deadline = old.deadline
            insert(lease)
        }
    }

    /// Notes what was written down.
    mutating func checkpoint(_ id: Int64, remaining: Int64, entry: UInt64) {
        // The next renewal has to come by the replica again, which writes down that it was one.
        unshare(id)
        leases[id]?.checkpointed = remaining
        leases[id]?.entry = entry
    }

    /// Begins to share leases by an empty board.
    mutating func use(_ shared: SharedLeases) {
        shared.clear()
        self.shared = shared
    }

    /// Lets event loops renew a lease, unless a renewal has to be written down.
    func share(_ lease: Lease) {
        guard lease.checkpointed >= lease.timeToLive else { return }
        shared.put(lease.id, timeToLive: lease.timeToLive, deadline: lease.deadline)
    }

    /// When to look again; nil without leases.
    var nextDeadline: Tick? { heap.first?.deadline }

    /// Up to `limit` leases whose time is over, soonest first.
    ///
    /// They stay until `remove`.
    mutating func expired(now: Tick, limit: Int) -> [Int64] {
        var ids: [Int64] = []
        while ids.count < limit, let first = heap.first, first.deadline <= now {
            pop()
            unshare(first.id)
            guard let lease = leases[first.id] else { continue }
            #if SIMULATION
                if ServerBug.leaseOverstays.isPlanted, now.since(lease.deadline) < 60_000 {
                    push((now.advanced(milliseconds: 1000), first.id))
                    continue
                }
            #endif
            if lease.deadline > now {
                push((lease.deadline, lease.id))
            } else if lease.entry > committedIndex || !isExpired(lease, now: now) {
                push((now.advanced(milliseconds: ReplicaLimits.leaseCheckMilliseconds), lease.id))
            } else if ids.last != first.id {
                ids.append(first.id)
            }
        }
        return ids
    }

    /// Puts back expired leases that could not be revoked now.
    mutating func retry(_ ids: [Int64], at tick: Tick) {
        for id in ids where leases[id] != nil {
            push((tick, id))
        }
    }

    /// All leases, soonest expiry first (L5).
    func bySoonestExpiry() -> [Lease] {
        leases.values.map(withRenewal).sorted { ($0.deadline, $0.id) < ($1.deadline, $1.id) }
    }

    /// The leases of more than so many seconds that run out first, soonest first.
    ///
    /// There may be a million: only twice as many as asked for are ever sorted together.
    func soonest(_ limit: Int, longerThan seconds: Int64) -> [Int64] {
        var found: [(deadline: Tick, id: Int64)] = []
        for lease in leases.values where lease.timeToLive > seconds {
            found.append((withRenewal(lease).deadline, lease.id))
            guard found.count == 2 * limit else { continue }
            found.sort(by: <)
            found.removeSubrange(limit...)
        }
        return found.sorted(by: <).prefix(limit).map(\.id)
    }

    /// Adds the entry of a lease that is there.
    private mutating func push(_ entry: (deadline: Tick, id: Int64)) {
        // Each lease that is removed and granted anew under its id leaves one behind.
        guard heap.count <= 2 * leases.count + Self.heapSpare else {
            heap = leases.values.map { ($0.deadline, $0.id) }.sorted(by: <)
            return
        }
        heap.append(entry)
        var child = heap.count - 1
        while child > 0 {
            let parent = (child - 1) / 2
            guard heap[child] < heap[parent] else { break }
            heap.swapAt(child, parent)
            child = parent
        }
    }

    private mutating func pop() {
        heap.swapAt(0, heap.count - 1)
        heap.removeLast()
        var parent = 0
        while true {
            var smallest = parent
            for child in [2 * parent + 1, 2 * parent + 2]
            where child < heap.count && heap[child] < heap[smallest] {
                smallest = child
            }
            guard smallest != parent else { return }
            heap.swapAt(parent, smallest)
            parent = smallest
        }
    }
}
