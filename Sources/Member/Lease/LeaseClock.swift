// LeaseClock.swift: tracks when each lease expires, by the leader's monotonic clock.
// Belongs here: deadlines and their order. Never here: stored leases (Storage), revoking (Replica).
// Source: Rules.md L1, L3-L7, L11. Invariant: each lease whose deadline has not passed has a heap entry at or before
// that deadline, so none is missed; an outdated entry is pushed again when it reaches the top.

internal import Etcd
internal import Raft

/// A lease that is granted and not yet revoked.
package struct Lease: Equatable, Sendable {
    let id: Int64
    /// The granted TTL in seconds.
    let timeToLive: Int64
    var deadline: Tick
    /// The remaining TTL in seconds as last persisted; below `timeToLive` only after a lease checkpoint.
    var persistedTimeToLive: Int64
    /// The last log entry that persisted the lease; the lease must not be relied on until that entry commits.
    var entry: LogIndex = .zero

    /// Extends the deadline to a full TTL from `now`, unless it is already later.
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
    // Iterated only where the order cannot affect the result, to stay deterministic.
    private var leases: [Int64: Lease] = [:]
    // A binary heap, soonest first; ties by id, so that expiry is the same on every run.
    private var heap: [(deadline: Tick, id: Int64)] = []
    // The "shared" leases, which event loops renew without the replica; all copies of this struct use one object.
    private var shared = SharedLeases()
    // The last long turn (`compensateForStall`): before `until`, only deadlines up to `began` count as passed.
    private var stall = (began: Tick(milliseconds: 0), until: Tick(milliseconds: 0))
    /// The commit index; a lease does not expire before the entry that persisted it is committed.
    var committedIndex: LogIndex = .zero

    /// The heap is rebuilt once it exceeds two entries per lease by this many.
    private static let heapSpare = 64

    var count: Int { leases.count }

    var deadlineCount: Int { heap.count }

    subscript(id: Int64) -> Lease? { leases[id].map(withRenewal) }

    private func withRenewal(_ lease: Lease) -> Lease {
        var lease = lease
        if let deadline = shared.deadline(of: lease.id) { lease.extend(to: deadline) }
        return lease
    }

    mutating func insert(_ lease: Lease) {
        _ = shared.remove(lease.id)
        leases[lease.id] = lease
        push((lease.deadline, lease.id))
    }

    mutating func remove(_ id: Int64) {
        _ = shared.remove(id)
        // The heap entry is discarded when it reaches the top.
        leases[id] = nil
    }

    /// Renews a lease for its full TTL; nil if it does not exist or has expired (Rules.md L3).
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

    /// Postpones expiry after a long turn, because keepalives that arrived during the turn may still be unread.
    mutating func compensateForStall(from began: Tick, to end: Tick) {
        stall = (began, end.advanced(milliseconds: ReplicaLimits.leaseCheckMilliseconds))
    }

    /// Whether a lease is past its deadline, and no keepalive that arrived in time can still be waiting to be read.
    private func isExpired(_ lease: Lease, now: Tick) -> Bool {
        lease.deadline <= (now < stall.until ? stall.began : now)
    }

    /// Restarts a lease's TTL when its grant commits, which is when the client gets the response.
    mutating func begin(_ id: Int64, now: Tick) {
        unshare(id)
        leases[id]?.renew(now: now)
    }

    /// Stops sharing a lease with the event loops, keeping their renewals.
    mutating func unshare(_ id: Int64) {
        if let deadline = shared.remove(id) { leases[id]?.extend(to: deadline) }
    }

    /// Stops sharing all leases, so that only the replica renews them and this clock's deadlines reflect every renewal.
    mutating func unshareAll() {
        for id in leases.keys { unshare(id) }
    }

    /// Copies from `former` the stall compensation, and the deadlines of the leases that both clocks have.
    ///
    /// Nothing else is copied, because `former` may reflect grants and lease checkpoints of a discarded batch.
    mutating func keepDeadlines(of former: LeaseClock) {
        stall = former.stall
        for var lease in leases.values {
            guard let old = former[lease.id], old.timeToLive == lease.timeToLive else { continue }
            lease.deadline = old.deadline
            insert(lease)
        }
    }

    /// Records a lease checkpoint, which persisted the remaining seconds in log entry `entry`.
    mutating func checkpoint(_ id: Int64, remaining: Int64, entry: LogIndex) {
        // The next renewal must go through the replica, which persists the reset of the TTL.
        unshare(id)
        leases[id]?.persistedTimeToLive = remaining
        leases[id]?.entry = entry
    }

    /// Clears `shared` and uses it to share leases from now on.
    mutating func use(_ shared: SharedLeases) {
        shared.clear()
        self.shared = shared
    }

    /// Lets event loops renew a lease, unless its next renewal must be persisted.
    func share(_ lease: Lease) {
        guard lease.persistedTimeToLive >= lease.timeToLive else { return }
        shared.put(lease.id, timeToLive: lease.timeToLive, deadline: lease.deadline)
    }

    /// When to check for expired leases next; nil if the heap is empty.
    var nextDeadline: Tick? { heap.first?.deadline }

    /// Returns up to `limit` expired leases, earliest first; they stay registered until `remove`.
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

    /// All leases, soonest expiry first (Rules.md L5).
    func bySoonestExpiry() -> [Lease] {
        leases.values.map(withRenewal).sorted { ($0.deadline, $0.id) < ($1.deadline, $1.id) }
    }

    /// The `limit` leases that expire first among those with a TTL above `seconds`, earliest first.
    ///
    /// There may be a million leases, so at most twice `limit` are sorted at a time.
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

    /// Adds a heap entry for a lease that is already in `leases`.
    private mutating func push(_ entry: (deadline: Tick, id: Int64)) {
        // Rebuild to drop stale entries: each lease that is removed and granted again with the same ID leaves one.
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
