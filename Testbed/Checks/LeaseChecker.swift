// LeaseChecker.swift: checks that a client keeps renewing its leases, and replaces those that have expired.
// Belongs here: leases and their keys. Never here: locks (LockChecker.swift).

import Calls
import Etcd
import EtcdResponses
import SimulationShared

final class LeaseChecker: Checker {
    private final class Lease {
        let id: Int64
        var ttl: UInt64 = 0
        var renewed = Moment.now
        /// Whether the client has renewed the lease and has not stopped renewing it.
        var isRenewing = false
        /// A key attached to the lease, other than a lock key.
        var key: Bytes?
        /// The disruption since which the lease has not been renewed, and whether the cluster stayed available.
        var interruption: (time: Moment, what: String, wasAvailable: Bool)?
        var revokedByTestbed: Moment?
        /// When the client was notified that the lease no longer exists.
        var notifiedAt: Moment?
        var usesAfterEnd = 0
        var isReplaced = false

        init(_ id: Int64) { self.id = id }

        var name: String { "lease \(String(id, radix: 16))" }
        var isPastTTL: Bool { renewed.age > ttl }
        var needsReplacement: Bool { notifiedAt != nil && key != nil && isRenewing && !isReplaced }
    }

    /// Uses of a dead lease are ignored for this long after the notification, to allow for requests in flight.
    private static let inFlight = UInt64.seconds(1)
    private static let deadUsesMax = 3
    /// The checker waits a full TTL for a renewal only if the TTL is at most this many grace periods.
    private static let gracePeriodsMax: UInt64 = 4

    private let reporter: Reporter
    private var leases: [Int64: Lease] = [:]

    init(_ reporter: Reporter) { self.reporter = reporter }

    /// The lease that was granted or renewed last.
    var newest: Int64? {
        leases.values.filter { $0.notifiedAt == nil }.max { $0.renewed < $1.renewed }?.id
    }

    var expectation: String? {
        for lease in leases.values {
            if lease.needsReplacement { return "replace \(lease.name)" }
            guard lease.notifiedAt == nil else { continue }
            if lease.interruption != nil { return "renew \(lease.name)" }
            if lease.revokedByTestbed != nil, lease.isRenewing, !lease.isPastTTL {
                return "notice the end of \(lease.name)"
            }
        }
        return nil
    }

    /// Expects another renewal of each lease that is being renewed.
    func interrupt(wasAvailable: Bool) {
        for lease in leases.values where lease.isRenewing && !lease.isPastTTL {
            lease.interruption = (.now, "its connection or its member failed", wasAvailable)
        }
    }

    func willRevoke(_ id: Int64) { leases[id]?.revokedByTestbed = .now }

    func forget() { leases = [:] }

    // MARK: observing

    func observe(_ observation: Observation) {
        let call = observation.call
        switch observation {
        case .request(_, let message) where call.method == .leaseRevoke:
            // Revoking a lease that the client knows is dead is only cleanup; a replacement is still expected.
            if let id = LeaseRevokeRequest(valid: message)?.id, leases[id]?.notifiedAt == nil {
                leases[id] = nil
            }
        case .request: for id in call.leases { use(id) }
        case .response(_, let message) where [.leaseGrant, .leaseKeepAlive].contains(call.method):
            if let response = DecodedLeaseResponse(valid: message) {
                handle(response, of: call.method)
            }
        case .ended(_, .status(let status)) where status == EtcdError.leaseNotFound.status:
            if call.leases.count == 1 { markNotified(call.leases[0]) }
        case .ended(_, .canceled) where call.method == .leaseKeepAlive && call.waitingSince == nil:
            // Closing an idle stream is how a client stops renewing. Some also close it after each renewal.
            for id in call.leases
            where leases[id]?.notifiedAt == nil && leases[id]?.interruption == nil {
                if let lease = leases[id], lease.renewed.age > Self.inFlight / 4 {
                    lease.isRenewing = false
                }
            }
        default: break
        }
    }

    private func handle(_ response: DecodedLeaseResponse, of method: Method) {
        guard response.ttl > 0 else { return markNotified(response.id) }
        let lease = (method == .leaseGrant ? nil : leases[response.id]) ?? Lease(response.id)
        leases[lease.id] = lease
        (lease.ttl, lease.renewed) = (.seconds(UInt64(min(response.ttl, 1 << 32))), .now)
        (lease.isRenewing, lease.interruption) = (method == .leaseKeepAlive, nil)
        guard method == .leaseGrant else { return }
        // A new grant may mean that the client abandoned its older leases, so expect no renewals until it sends one.
        for old in leases.values where old.notifiedAt == nil {
            (old.isRenewing, old.interruption) = (false, nil)
        }
    }

    func observe(_ execution: Execution, of call: Call) {
        for case (.put(let put), _) in execution.steps where put.lease != 0 {
            if call.lock == nil { leases[put.lease]?.key = put.key }
            for lease in leases.values where lease.notifiedAt != nil || lease.key == put.key {
                guard lease.id != put.lease else { continue }
                if lease.needsReplacement, let new = leases[put.lease], !new.isRenewing {
                    new.interruption = (.now, "it replaced \(lease.name) with that one", false)
                }
                lease.isReplaced = true
            }
        }
    }

    private func markNotified(_ id: Int64) {
        guard let lease = leases[id], lease.notifiedAt == nil else { return }
        lease.notifiedAt = .now
        guard let fault = lease.interruption, fault.wasAvailable, lease.revokedByTestbed == nil
        else { return }
        let late = "At \(Moment.now.text) it used the lease again, which had expired."
        reporter.report(.renewalStopped, Self.history(lease) + [late])
    }

    private func use(_ id: Int64) {
        guard let lease = leases[id], let notifiedAt = lease.notifiedAt,
            notifiedAt.age > Self.inFlight
        else {
            return
        }
        lease.usesAfterEnd += 1
        guard lease.usesAfterEnd == Self.deadUsesMax else { return }
        reporter.report(
            .deadLeaseUsed,
            [
                "At \(notifiedAt.text) it was told that \(lease.name) no longer exists.",
                "By \(Moment.now.text) it had used that lease in \(Self.deadUsesMax) more requests.",
            ])
        leases[id] = nil
    }

    // MARK: evaluating

    private static func history(_ lease: Lease) -> [String] {
        let verb = lease.isRenewing ? "renewed" : "was granted"
        return ["At \(lease.renewed.text) it \(verb) \(lease.name) for \(durationText(lease.ttl))."]
            + [lease.interruption].compactMap { $0.map { "At \($0.time.text) \($0.what)." } }
    }

    func evaluate() {
        let (journal, grace) = (reporter.journal, durationText(reporter.journal.grace))
        for lease in leases.values {
            if let notifiedAt = lease.notifiedAt {
                guard lease.needsReplacement, journal.isOverdue(since: notifiedAt) else { continue }
                reporter.report(
                    .leaseNotReplaced,
                    [
                        "At \(notifiedAt.text) it was told that \(lease.name) no longer exists.",
                        "It had attached \(lease.key?.text ?? "a key") to that lease.",
                        "It attached no key to another lease within \(grace).",
                    ])
                lease.isReplaced = true
            } else if let fault = lease.interruption {
                guard journal.isOverdue(since: fault.time) else { continue }
                if lease.ttl > Self.gracePeriodsMax * journal.grace {
                    journal.addRemark(
                        "Not judged: the TTL of \(lease.name) is too long to wait for a renewal. Raise --grace."
                    )
                    lease.interruption = nil
                    continue
                }
                guard lease.isPastTTL else { continue }
                let end =
                    "After \(grace) with a healthy cluster, it had neither renewed nor replaced it."
                reporter.report(.renewalStopped, Self.history(lease) + [end])
                leases[lease.id] = nil
            } else if lease.key == nil, !lease.isRenewing, lease.isPastTTL {
                leases[lease.id] = nil
            }
        }
    }
}
