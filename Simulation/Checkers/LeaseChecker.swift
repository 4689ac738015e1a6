// LeaseChecker.swift: checks that leases expire neither early nor too late.
// Belongs here: checking expiry times and reported TTLs. Never here: which keys a lease had (RevisionReplay.swift).
// Source: Rules.md L1 to L4, L6, L7, L10, P3. Unknown outcomes and reused lease IDs only make the checker more lenient.

/// Checks all leases of a history.
package struct LeaseChecker {
    private let linearization: Linearization
    private let leaseTimeline: LeaseTimeline
    /// The seconds by which a remaining TTL may exceed the granted TTL, because a new leader extends leases.
    private let graceSeconds: Int64
    /// For each lease, the earliest time by which it had certainly expired or been revoked.
    private var goneBy: [Int64: UInt64] = [:]
    /// For each lease, the time of the first revocation request.
    private var revokeBegun: [Int64: UInt64] = [:]

    package init(_ linearization: Linearization, terms: LeaseTerms) {
        self.linearization = linearization
        leaseTimeline = LeaseTimeline(history: linearization.history, terms: terms)
        graceSeconds = Int64((terms.lateMax + 999_999) / 1_000_000)
        for operation in self.linearization.history.operations {
            guard case .leaseRevoke(let id) = operation.request else { continue }
            if case .refused = operation.outcome { continue }
            revokeBegun[id] = min(revokeBegun[id] ?? .max, operation.invoked)
            if let completion = operation.completion {
                goneBy[id] = min(goneBy[id] ?? .max, completion.at)
            }
        }
        for (position, writer) in self.linearization.writers.enumerated() {
            guard case .expiry(let id, true) = writer else { continue }
            goneBy[id] = min(
                goneBy[id] ?? .max, self.linearization.knowledge.firstSeen(Int64(position) + 2))
        }
    }

    /// Returns all violations, those of expiries first and then those of calls in history order.
    package func check() -> [Violation] {
        var violations = checkExpiries()
        var late: Set<Int64> = []
        for operation in linearization.history.operations {
            switch operation.outcome {
            case .answered(let time, let response):
                violations += checkResponse(operation, response.body, at: time)
                violations += checkLate(operation, response.body, &late)
            case .refused(let time, let refusal):
                violations += checkRefusal(operation, refusal, at: time)
            case .unknown: continue
            }
        }
        return violations
    }

    private func checkExpiries() -> [Violation] {
        var violations: [Violation] = []
        for (position, writer) in linearization.writers.enumerated() {
            guard case .expiry(let lease, let whole) = writer else { continue }
            let revision = Int64(position) + 2
            let seen = linearization.knowledge.firstSeen(revision)
            let must = leaseTimeline.mustLive(lease, by: seen)
            if must > seen {
                violations.append(
                    Violation(
                        .leaseEarly,
                        "lease \(lease) must live until \(must), but its keys were deleted at"
                            + " revision \(revision), seen at \(seen)"))
            }
            if !whole {
                violations.append(
                    Violation(
                        .leaseTorn,
                        "only some keys of lease \(lease) were deleted at revision \(revision)"))
            }
        }
        return violations
    }

    private func checkResponse(
        _ operation: Operation, _ body: ResponseBody, at time: UInt64
    ) -> [Violation] {
        switch (operation.request, body) {
        case (.leaseGrant(let requestedID, let seconds), .leaseGrant(let id, let ttl)):
            let matchesRequest =
                (requestedID == 0 || id == requestedID)
                && ttl == max(seconds, Self.grantedSecondsMin)
            return matchesRequest
                ? [] : [violation(.leaseTime, operation, "got lease \(id) for \(ttl) s")]
        case (.leaseKeepAlive(let id), .leaseKeepAlive(let ttl)):
            guard ttl > 0 else { return checkGone([id], operation, time) }
            return checkAlive(id, operation, time) + checkGranted(id, ttl, operation)
        case (.leaseTimeToLive(let id), .leaseTimeToLive(let ttl, let granted)):
            guard ttl >= 0 else { return checkGone([id], operation, time) }
            return checkAlive(id, operation, time) + checkGranted(id, granted, operation)
                + checkRemaining(id, ttl, of: granted, operation)
        case (.leaseRevoke(let id), _): return checkAlive(id, operation, time)
        case (.put, _), (.txn, _):
            return Self.leases(of: operation.request, body).flatMap {
                checkAlive($0, operation, time)
            }
        default: return []
        }
    }

    /// The minimum TTL that simulated servers grant, in seconds (Rules.md L1).
    private static let grantedSecondsMin: Int64 = 1

    /// Checks that a response reports the TTL that the lease was granted with.
    private func checkGranted(
        _ lease: Int64, _ seconds: Int64, _ operation: Operation
    ) -> [Violation] {
        guard let granted = leaseTimeline.timeToLive(of: lease), granted != seconds else {
            return []
        }
        return [
            violation(
                .leaseTime, operation,
                "returned a TTL of \(seconds) s, but lease \(lease) was granted for \(granted) s")
        ]
    }

    /// Checks that the remaining TTL exceeds neither the granted TTL plus grace nor the lease's latest allowed expiry.
    private func checkRemaining(
        _ lease: Int64, _ seconds: Int64, of granted: Int64, _ operation: Operation
    ) -> [Violation] {
        guard seconds <= granted + graceSeconds else {
            return [
                violation(
                    .leaseTime, operation, "reported \(seconds) s of \(granted) s remaining")
            ]
        }
        let requestedAt = operation.invoked
        guard let end = leaseTimeline.mustBeGone(lease, seenAt: requestedAt),
            end < requestedAt || UInt64(seconds) > (end - requestedAt) / 1_000_000
        else { return [] }
        return [
            violation(
                .leaseLate, operation,
                "reported \(seconds) s remaining at \(requestedAt), but the lease must expire by \(end)"
            )
        ]
    }

    /// Checks that a call that needs a lease did not succeed before the grant or after the lease was gone.
    ///
    /// A keepalive that began before the lease was gone, but that the leader acknowledged afterward, is also a
    /// violation.
    private func checkAlive(
        _ lease: Int64, _ operation: Operation, _ time: UInt64
    ) -> [Violation] {
        guard leaseTimeline.mayExist(lease, by: time) else {
            return [
                violation(.leaseDead, operation, "used lease \(lease), which was never granted")
            ]
        }
        let respondedAt = leaseTimeline.earliestResponseTime(to: operation)
        guard let gone = goneBy[lease], gone < respondedAt, !leaseTimeline.mayBeReused(lease) else {
            return []
        }
        return [
            violation(
                .leaseDead, operation,
                "used lease \(lease) at \(respondedAt) or later, which had ended by \(gone)")
        ]
    }

    /// Checks that a call did not report a missing lease when all of `leases` were alive throughout the call.
    private func checkGone(
        _ leases: [Int64], _ operation: Operation, _ time: UInt64
    ) -> [Violation] {
        let mayBeGone = leases.contains { lease in
            !leaseTimeline.wasGranted(lease, before: operation.invoked)
                || revokeBegun[lease] ?? .max <= time
                || leaseTimeline.mustLive(lease, by: time) <= time
        }
        guard !mayBeGone, !leases.isEmpty else { return [] }
        return [
            violation(
                .leaseLost, operation,
                "did not find a lease of \(leases), although all were still alive when it ended at \(time)"
            )
        ]
    }

    private func checkRefusal(
        _ operation: Operation, _ refusal: Refusal, at time: UInt64
    ) -> [Violation] {
        switch (refusal, operation.request) {
        case (.leaseExists, .leaseGrant(let id, _)):
            let others = leaseTimeline.mayExist(id, by: time)
            return others
                ? []
                : [violation(.refusal, operation, "was rejected, but lease \(id) does not exist")]
        case (.leaseNotFound, .leaseRevoke(let id)), (.leaseNotFound, .leaseKeepAlive(let id)):
            return checkGone([id], operation, time)
        case (.leaseNotFound, _):
            return checkGone(Self.leases(of: operation.request, nil), operation, time)
        default: return []
        }
    }

    /// Checks that a linearizable read of the current revision returns no key whose lease must have expired.
    private func checkLate(
        _ operation: Operation, _ body: ResponseBody, _ late: inout Set<Int64>
    ) -> [Violation] {
        guard case .range(let read) = operation.request, case .range(let result) = body,
            operation.isLinearizable, read.revision == 0
        else { return [] }
        var violations: [Violation] = []
        for item in result.keyValues where item.lease != 0 && !late.contains(item.lease) {
            guard let end = leaseTimeline.mustBeGone(item.lease, seenAt: operation.invoked),
                end < operation.invoked
            else { continue }
            late.insert(item.lease)
            violations.append(
                violation(
                    .leaseLate, operation,
                    "began at \(operation.invoked) and saw \(Describe.bytes(item.key)) of lease"
                        + " \(item.lease), which must expire by \(end)"))
        }
        return violations
    }

    /// The leases that a request's puts refer to; given a response, only those of the branch taken.
    private static func leases(of request: Request, _ body: ResponseBody?) -> [Int64] {
        switch request {
        case .put(let put): return put.lease == 0 ? [] : [put.lease]
        case .txn(let txn):
            var steps = txn.success + txn.failure
            var responses: [ResponseBody?] = steps.map { _ in nil }
            if case .txn(let succeeded, let nested)? = body {
                steps = succeeded ? txn.success : txn.failure
                responses = nested
            }
            return zip(steps, responses).flatMap { step, response -> [Int64] in
                switch step {
                case .put(let put): leases(of: .put(put), nil)
                case .txn(let inner): leases(of: .txn(inner), response)
                case .range, .deleteRange: []
                }
            }
        default: return []
        }
    }

    private func violation(
        _ rule: Violation.Rule, _ operation: Operation, _ text: String
    ) -> Violation {
        Violation(
            rule, operations: [operation.number], "\(Describe.operation(operation)) \(text)")
    }
}
