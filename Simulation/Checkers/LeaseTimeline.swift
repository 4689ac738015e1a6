// LeaseTimeline.swift: how long each lease must live, and may live, by what its clients were told.
// Belongs here: times of leases. Never here: their keys (ModelStore), verdicts (LeaseChecker).
// Source: Rules.md L1, L3, L6, L7. A renewal took place somewhere between call and answer; but the client counts the
// time it is told from the answer on, and so does this wherever it is known when that was given.

/// What a checker must know of clocks and leaders to judge leases.
package struct LeaseTerms: Hashable, Sendable {
    /// A span of time in which one leader led without a break, in microseconds.
    package struct LeaderPeriod: Hashable, Sendable {
        package var from: UInt64
        package var until: UInt64

        package init(from: UInt64, until: UInt64) {
            self.from = from
            self.until = until
        }
    }

    /// The most by which a leader's clock runs wrong, in parts of a million.
    package var driftPerMillion: UInt64
    /// The most by which a lease may outlive its time under one leader, in microseconds: the
    /// leader's checks, the rate of revoking, and what a new leader grants on top (L6, L7).
    package var lateMax: UInt64
    /// Spans with a leader; without any, lateness is not judged.
    package var leaderPeriods: [LeaderPeriod]
    /// By the number of a keep-alive, the earliest time at which its leader can have given the
    /// answer; where there is none, all that is known is when the call began.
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

/// The lives of all leases of a history.
package struct LeaseTimeline: Sendable {
    /// A lease from one grant on; the same number may be granted again after its end.
    private struct Lifetime {
        let grantInvoked: UInt64
        let grantReturned: UInt64
        var mustLiveUntil: UInt64
        var mayLiveUntil: UInt64
        let ttl: Int64
    }

    private let terms: LeaseTerms
    /// By lease, in order of time.
    private var lifetimes: [Int64: [Lifetime]] = [:]
    /// Leases that a call of unknown outcome may have granted or renewed, with the first such time.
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
        if let completion = operation.completion, case .leaseGrant(let id, let ttl) = completion.response.body {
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
        guard let position = grants.lastIndex(where: { $0.grantInvoked <= operation.invoked }) else {
            return
        }
        // Near another grant of the same number nobody can tell which life was renewed.
        if position + 1 < grants.count, grants[position + 1].grantInvoked <= completion.at { return }
        if grants[position].grantReturned > operation.invoked, position > 0 { return }
        let must = earliestResponseTime(to: operation) + minimumLifetime(ttl)
        let may = completion.at + maximumLifetime(ttl)
        lifetimes[id]?[position].mustLiveUntil = max(grants[position].mustLiveUntil, must)
        lifetimes[id]?[position].mayLiveUntil = max(grants[position].mayLiveUntil, may)
    }

    /// The earliest time at which the server can have answered a call: what it said was true then,
    /// or later.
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

    /// Whether anybody was, or may have been, granted the lease by a time.
    package func mayExist(_ lease: Int64, by time: UInt64) -> Bool {
        if let since = uncertainSince[lease], since <= time { return true }
        return (lifetimes[lease] ?? []).contains { $0.grantInvoked <= time }
    }

    /// Whether the number may have been granted more than once, so that ends cannot be told apart.
    package func mayBeReused(_ lease: Int64) -> Bool {
        uncertainSince[lease] != nil || lifetimes[lease]?.count != 1
    }

    /// For how many seconds a lease was granted; nil if its number may have been granted more than once.
    package func timeToLive(of lease: Int64) -> Int64? {
        mayBeReused(lease) ? nil : lifetimes[lease]?.first?.ttl
    }

    /// The time before which a lease, alive at or before `time`, must not have expired; 0 if
    /// nothing is promised.
    ///
    /// With several lives by then, the end may have been that of any: the least promise counts.
    package func mustLive(_ lease: Int64, by time: UInt64) -> UInt64 {
        let begun = (lifetimes[lease] ?? []).filter { $0.grantInvoked <= time }
        return begun.map(\.mustLiveUntil).min() ?? 0
    }

    /// Whether the lease was certainly granted before a time, in its only life.
    package func wasGranted(_ lease: Int64, before time: UInt64) -> Bool {
        guard let grants = lifetimes[lease], grants.count == 1 else { return false }
        return grants[0].grantReturned < time
    }

    /// The time after which a lease must be gone, if it can be told from one reign: its last
    /// renewal or the reign's start, the whole time to live, and the allowed lateness.
    package func mustBeGone(_ lease: Int64, seenAt time: UInt64) -> UInt64? {
        if let since = uncertainSince[lease], since <= time { return nil }
        guard let last = (lifetimes[lease] ?? []).last(where: { $0.grantInvoked <= time }),
            let period = terms.leaderPeriods.last(where: { $0.from <= time && time <= $0.until })
        else { return nil }
        return max(last.mayLiveUntil, period.from + maximumLifetime(last.ttl)) + terms.lateMax
    }
}
