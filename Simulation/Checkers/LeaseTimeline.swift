// LeaseTimeline.swift: bounds on each lease's lifetime, derived from the responses that clients received.
// Belongs here: times of leases. Never here: their keys (ModelStore), verdicts (LeaseChecker).
// Source: Rules.md L1, L3, L6, L7. A renewal occurs between request and response, but clients count the TTL from the
// response. The checker therefore counts from when the leader responded, if it knows that time, and otherwise from the
// request.

/// The facts about clocks and leaders that are needed to check leases.
package struct LeaseTerms: Hashable, Sendable {
    /// An uninterrupted period under one leader, in microseconds.
    package struct LeaderPeriod: Hashable, Sendable {
        package var from: UInt64
        package var until: UInt64

        package init(from: UInt64, until: UInt64) {
            self.from = from
            self.until = until
        }
    }

    /// The maximum drift of a leader's clock, in parts per million.
    package var driftPerMillion: UInt64
    /// How long a lease may outlive its TTL under one leader, in microseconds.
    ///
    /// This covers the interval between expiry checks, the rate limit on revocations, and the extension that a new
    /// leader gives every lease (Rules.md L6, L7).
    package var lateMax: UInt64
    /// The periods with a leader; late expiry is checked only within them.
    package var leaderPeriods: [LeaderPeriod]
    /// The earliest time at which the leader can have responded to each keepalive, by operation number, where known.
    package var earliestResponseTimes: [Int: UInt64]

    package init(
        driftPerMillion: UInt64 = 0, lateMax: UInt64 = 0, leaderPeriods: [LeaderPeriod] = [],
        earliestResponseTimes: [Int: UInt64] = [:]
    ) {
        self.driftPerMillion = driftPerMillion
        self.lateMax = lateMax
        self.leaderPeriods = leaderPeriods
        self.earliestResponseTimes = earliestResponseTimes
    }
}

/// The lifetimes of all leases in a history.
package struct LeaseTimeline: Sendable {
    /// One grant of a lease ID; the ID may be granted again once the lease is gone.
    private struct Lifetime {
        let grantInvoked: UInt64
        let grantReturned: UInt64
        var mustLiveUntil: UInt64
        var mayLiveUntil: UInt64
        let ttl: Int64
    }

    private let terms: LeaseTerms
    /// The lifetimes of each lease ID, in time order.
    private var lifetimes: [Int64: [Lifetime]] = [:]
    /// For each lease, the start of the first call with an unknown outcome that may have granted or renewed it.
    private var uncertainSince: [Int64: UInt64] = [:]

    package init(history: History, terms: LeaseTerms) {
        self.terms = terms
        let ordered = history.operations.filter(Self.isAboutLeases).sorted {
            ($0.invoked, $0.number) < ($1.invoked, $1.number)
        }
        for operation in ordered { addGrant(operation) }
        for operation in ordered { addRenewal(operation) }
    }

    private static func isAboutLeases(_ operation: Operation) -> Bool {
        switch operation.request {
        case .leaseGrant, .leaseKeepAlive: true
        default: false
        }
    }

    private mutating func addGrant(_ operation: Operation) {
        guard case .leaseGrant(let id, _) = operation.request else { return }
        if let completion = operation.completion,
            case .leaseGrant(let id, let ttl) = completion.response.body
        {
            lifetimes[id, default: []].append(
                Lifetime(
                    grantInvoked: operation.invoked, grantReturned: completion.at,
                    mustLiveUntil: operation.invoked + minimumLifetime(ttl),
                    mayLiveUntil: completion.at + maximumLifetime(ttl), ttl: ttl))
        } else if case .unknown = operation.outcome {
            uncertainSince[id] = min(uncertainSince[id] ?? .max, operation.invoked)
        }
    }

    private mutating func addRenewal(_ operation: Operation) {
        guard case .leaseKeepAlive(let id) = operation.request else { return }
        if case .unknown = operation.outcome {
            uncertainSince[id] = min(uncertainSince[id] ?? .max, operation.invoked)
        }
        guard let completion = operation.completion, let grants = lifetimes[id],
            case .leaseKeepAlive(let ttl) = completion.response.body, ttl > 0
        else { return }
        guard let position = grants.lastIndex(where: { $0.grantInvoked <= operation.invoked })
        else {
            return
        }
        // If the keepalive overlaps a regrant of the same ID, it is unknown which lifetime was renewed.
        if position + 1 < grants.count, grants[position + 1].grantInvoked <= completion.at {
            return
        }
        if grants[position].grantReturned > operation.invoked, position > 0 { return }
        let must = earliestResponseTime(to: operation) + minimumLifetime(ttl)
        let may = completion.at + maximumLifetime(ttl)
        lifetimes[id]?[position].mustLiveUntil = max(grants[position].mustLiveUntil, must)
        lifetimes[id]?[position].mayLiveUntil = max(grants[position].mayLiveUntil, may)
    }

    /// The earliest time at which the server can have responded to a call.
    ///
    /// The response must reflect the state at that time or later.
    package func earliestResponseTime(to operation: Operation) -> UInt64 {
        max(operation.invoked, terms.earliestResponseTimes[operation.number] ?? 0)
    }

    private func minimumLifetime(_ ttl: Int64) -> UInt64 {
        let whole = UInt64(max(0, ttl)) * 1_000_000
        // Servers count whole milliseconds, rounded down.
        return whole - min(whole, whole / 1_000_000 * terms.driftPerMillion + 1000)
    }

    private func maximumLifetime(_ ttl: Int64) -> UInt64 {
        let whole = UInt64(max(0, ttl)) * 1_000_000
        return whole + whole / 1_000_000 * terms.driftPerMillion
    }

    /// Whether the lease may have been granted by `time`.
    package func mayExist(_ lease: Int64, by time: UInt64) -> Bool {
        if let since = uncertainSince[lease], since <= time { return true }
        return (lifetimes[lease] ?? []).contains { $0.grantInvoked <= time }
    }

    /// Whether the ID may have been granted more than once, so that its expiries cannot be told apart.
    ///
    /// Conservatively also true if no grant was acknowledged, or if a keepalive had an unknown outcome.
    package func mayBeReused(_ lease: Int64) -> Bool {
        uncertainSince[lease] != nil || lifetimes[lease]?.count != 1
    }

    /// The granted TTL in seconds; nil if `mayBeReused` holds for the lease.
    package func timeToLive(of lease: Int64) -> Int64? {
        mayBeReused(lease) ? nil : lifetimes[lease]?.first?.ttl
    }

    /// The earliest allowed expiry of a lease that was granted by `time`; 0 if there is no guarantee.
    ///
    /// If the ID was granted several times, any of those leases may have expired, so the minimum applies.
    package func mustLive(_ lease: Int64, by time: UInt64) -> UInt64 {
        let begun = (lifetimes[lease] ?? []).filter { $0.grantInvoked <= time }
        return begun.map(\.mustLiveUntil).min() ?? 0
    }

    /// Whether the ID has exactly one acknowledged grant, and that grant completed before `time`.
    package func wasGranted(_ lease: Int64, before time: UInt64) -> Bool {
        guard let grants = lifetimes[lease], grants.count == 1 else { return false }
        return grants[0].grantReturned < time
    }

    /// The latest allowed expiry of a lease that is observed at `time`; nil if unknown.
    ///
    /// The TTL counts from the last grant or renewal, or from the leader's election if that is later, and `lateMax` is
    /// added.
    package func mustBeGone(_ lease: Int64, seenAt time: UInt64) -> UInt64? {
        if let since = uncertainSince[lease], since <= time { return nil }
        guard let last = (lifetimes[lease] ?? []).last(where: { $0.grantInvoked <= time }),
            let period = terms.leaderPeriods.last(where: { $0.from <= time && time <= $0.until })
        else { return nil }
        return max(last.mayLiveUntil, period.from + maximumLifetime(last.ttl)) + terms.lateMax
    }
}
