// SharedLeases.swift: leases that event loops may renew directly, without a request to the replica.
// Belongs here: renewal. Never here: expiry, and when a deadline applies (LeaseClock.swift).
// Source: Rules.md L3. Only a sole voter shares leases, because no other member can become leader and revoke them.
//
//   renewed through the replica --> shared --(revoked, expired, persisted, leadership lost)--> removed
//
// Invariants: a shared lease is committed and not revoked. `remove` returns the deadline in the same atomic step, so
// the replica misses no acknowledged renewal and never expires a lease early. Once a lease's deadline has passed, event
// loops leave its keepalives to the replica.

package import Etcd
internal import Storage

/// Lease state shared by the event loops and the replica; at most one entry per lease.
package final class SharedLeases: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `entries`.
    private struct Entry {
        let timeToLive: Int64
        var deadline: Tick
    }

    private let monitor = Monitor()
    // Looked up by id, never iterated.
    private var entries: [Int64: Entry] = [:]

    /// Renews a lease from an event loop; returns its TTL, or nil if the request must go to the replica.
    package func renew(_ id: Int64, now: Tick) -> Int64? {
        monitor.lock()
        defer { monitor.unlock() }
        guard let index = entries.index(forKey: id), entries.values[index].deadline > now else {
            return nil
        }
        let timeToLive = entries.values[index].timeToLive
        let deadline = now.advanced(milliseconds: UInt64(timeToLive) * 1000)
        entries.values[index].deadline = max(entries.values[index].deadline, deadline)
        return timeToLive
    }

    /// The deadline including renewals by event loops; nil if the lease is not shared.
    func deadline(of id: Int64) -> Tick? {
        monitor.lock()
        defer { monitor.unlock() }
        return entries[id]?.deadline
    }

    func put(_ id: Int64, timeToLive: Int64, deadline: Tick) {
        monitor.lock()
        defer { monitor.unlock() }
        entries[id] = Entry(timeToLive: timeToLive, deadline: deadline)
    }

    /// Stops sharing a lease; returns its deadline including renewals by event loops.
    func remove(_ id: Int64) -> Tick? {
        monitor.lock()
        defer { monitor.unlock() }
        return entries.removeValue(forKey: id)?.deadline
    }

    /// Stops sharing all leases, discarding renewals by event loops.
    func clear() {
        monitor.lock()
        defer { monitor.unlock() }
        entries = [:]
    }
}
