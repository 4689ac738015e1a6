// SharedLeases.swift: leases that event loops may renew themselves, without asking the replica.
// Belongs here: renewing. Never here: expiry, and when a deadline counts (LeaseClock.swift).
// Source: Rules.md L3. Only for a sole voter that leads: nobody else can end a lease meanwhile.
//
//   kept alive through the replica --> on the board --(revoked, expired, written down, leadership lost)--> off
//
// Invariants: a lease on the board is committed and not revoked; taking it off and learning its deadline are one
// step, so that no lease whose renewal was answered expires. Past its deadline only the replica can say what
// becomes of it.

internal import Storage

/// What loops and the replica share about leases; at most one entry for each lease.
package final class SharedLeases: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `entries`.
    private struct Entry {
        let timeToLive: Int64
        var deadline: Tick
    }

    private let monitor = Monitor()
    // Looked up by id, never iterated.
    private var entries: [Int64: Entry] = [:]

    /// Renews a lease from an event loop; its time to live, or nil if the replica has to be asked.
    package func renew(_ id: Int64, now: Tick) -> Int64? {
        monitor.lock()
        defer { monitor.unlock() }
        guard let place = entries.index(forKey: id), entries.values[place].deadline > now else {
            return nil
        }
        let timeToLive = entries.values[place].timeToLive
        let deadline = now.advanced(milliseconds: UInt64(timeToLive) * 1000)
        entries.values[place].deadline = max(entries.values[place].deadline, deadline)
        return timeToLive
    }

    /// When a lease ends by what loops did; nil if it is not here.
    func deadline(of id: Int64) -> Tick? {
        monitor.lock()
        defer { monitor.unlock() }
        return entries[id]?.deadline
    }

    /// Lets loops renew a lease from now on.
    func put(_ id: Int64, timeToLive: Int64, deadline: Tick) {
        monitor.lock()
        defer { monitor.unlock() }
        entries[id] = Entry(timeToLive: timeToLive, deadline: deadline)
    }

    /// Ends that for one lease, and says when it ends by what loops did.
    func takeOff(_ id: Int64) -> Tick? {
        monitor.lock()
        defer { monitor.unlock() }
        return entries.removeValue(forKey: id)?.deadline
    }

    /// Ends that for all leases; what loops renewed is forgotten.
    func clear() {
        monitor.lock()
        defer { monitor.unlock() }
        entries = [:]
    }
}
