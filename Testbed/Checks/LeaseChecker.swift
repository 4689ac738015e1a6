// LeaseChecker.swift: checks that a program keeps renewing its leases, and restores the keys of those that expire.
// Belongs here: leases and their keys. Never here: locks (LockChecker.swift).

import Calls
import Etcd
import Formatting
import SimulationShared

final class LeaseChecker: Checker {
    /// Uses of a dead lease are ignored for this long after the notification, to allow for requests in flight.
    private static let inFlight = UInt64.seconds(1)
    private static let deadUsesMax = 3
    /// The checker waits a full TTL for a renewal only if the TTL is at most this many grace periods.
    static let gracePeriodsMax: UInt64 = 4
    /// Keys that are attached later than this after the grant may be temporary.
    private static let registrationTime = UInt64.seconds(2)

    /// Bounds the cost of each request.
    private static let leasesMax = 200

    private let journal: Journal
    /// Oldest first; an ID occurs twice if the program has granted it again.
    private var leases: [Lease] = []

    /// The latest grant of a lease that has other keys than restored ones, and is kept alive.
    private var newestWork = Moment.zero

    init(_ journal: Journal) { self.journal = journal }

    private subscript(id: Int64?) -> Lease? { leases.last { $0.id == id } }

    /// The leases that are kept alive, or else the newest.
    var current: [Lease] {
        let live = leases.filter { !$0.hasEnded && !$0.isPastTTL }
        return live.contains { $0.isKeptAlive } ? live.filter { $0.isKeptAlive } : live.suffix(1)
    }

    /// The leases whose renewals a fault has disrupted, and that have not been renewed since.
    var interrupted: [Lease] { leases.filter { $0.interruption?.isDirect == true && !$0.hasEnded } }

    var expectations: [Expectation] { leases.compactMap { expectation(of: $0) } }

    private func expectation(of lease: Lease) -> Expectation? {
        if lease.needsReplacement {
            return Expectation(rule: .leaseNotReplaced, action: "replace \(lease.name)")
        }
        if let notifiedAt = lease.notifiedAt {
            guard lease.isRenewing, !journal.isOverdue(since: notifiedAt) else { return nil }
            return Expectation(
                rule: .deadLeaseUsed, action: "give up \(lease.name)", isOptional: true)
        }
        if lease.interruption != nil {
            return Expectation(rule: .renewalStopped, action: "renew \(lease.name)")
        }
        guard let time = lease.revokedByTestbed, lease.isRenewing, !journal.isOverdue(since: time)
        else { return nil }
        return Expectation(
            rule: .deadLeaseUsed, action: "notice the end of \(lease.name)", isOptional: true)
    }

    /// Expects another renewal of each lease that is being renewed.
    func interrupt(wasAvailable: Bool = false, affecting isAffected: (Connection) -> Bool) {
        for lease in leases where lease.isRenewing && !lease.isPastTTL && !lease.hasEnded {
            lease.interruption = Lease.Interruption(
                what: "a connection or a member failed", wasClusterAvailable: wasAvailable,
                isDirect: isAffected(lease.connection))
        }
    }

    func willRevoke(_ id: Int64) {
        guard let lease = self[id] else { return }
        lease.revokedByTestbed = .now
        if lease.isRenewing, !lease.keys.isEmpty {
            lease.interruption = Lease.Interruption(what: "the testbed ended that lease")
        }
    }

    func forget() { leases = [] }

    // MARK: observing

    func observe(_ observation: Observation) {
        let call = observation.call
        switch observation {
        case .request(_, let message) where call.method == .leaseRevoke:
            guard let lease = self[LeaseRevokeRequest(valid: message)?.id] else { return }
            // Revoking a dead lease is only cleanup; a replacement is still expected.
            if lease.hasEnded { markNotified(lease) } else { leases.removeAll { $0 === lease } }
            retire(lease)
        case .response where call.method == .lock || call.method == .campaign:
            if let lock = call.lock { self[lock.lease]?.lockKeys.insert(lock.key) }
        case .request where call.releasedKey != nil:
            if let key = call.releasedKey { deleted(KeyBounds(start: key, end: .single)) }
        case .request: for lease in call.leases.compactMap({ self[$0] }) { use(lease, in: call) }
        case .response(_, let message) where [.leaseGrant, .leaseKeepAlive].contains(call.method):
            if let response = ReceivedLeaseResponse(valid: message) { handle(response, of: call) }
        case .ended(_, .status(let status)) where status == EtcdError.leaseNotFound.status:
            if Set(call.leases).count == 1 { markNotified(self[call.leases.first]) }
        case .ended(_, .canceled) where call.method == .leaseKeepAlive && call.waitingSince == nil:
            // Closing an idle stream is how a client stops renewing. Some also close it after each renewal.
            if let lease = self[call.leases.first], lease.troubledSince == nil,
                lease.renewed.age > Self.inFlight / 4
            {
                lease.isRenewing = false
            }
        default: break
        }
    }

    private func handle(_ response: ReceivedLeaseResponse, of call: Call) {
        guard response.ttl > 0 else { return markNotified(self[response.id]) }
        if call.method == .leaseGrant {
            // The program may have abandoned its older leases, so expect no renewals until it sends one.
            for old in leases
            where call.client.mayContinue(old.connection.client, from: old.renewed) {
                if old.keys.isEmpty { retire(old) } else { old.isRenewing = false }
            }
        }
        if call.method == .leaseGrant || self[response.id] == nil && leases.count < Self.leasesMax {
            let idle = leases.indices.filter { leases[$0].troubledSince == nil }
            if idle.count >= Self.leasesMax {
                leases.remove(at: idle.first { !leases[$0].isKeptAlive } ?? idle[0])
            }
            leases.append(Lease(response.id, on: call.connection))
        }
        guard let lease = self[response.id] else { return }
        lease.ttl = .seconds(UInt64(min(response.ttl, 1 << 32)))
        lease.renewed = .now
        guard call.method == .leaseKeepAlive, lease.revokedByTestbed == nil else { return }
        lease.renewalCount += 1
        // The program may have just timed out on a renewal that a fault has delayed, so it needs to send another.
        if lease.interruption != nil, lease.requested.age > Self.inFlight / 2,
            journal.wasDisturbed(since: lease.requested)
        {
            return
        }
        if lease.interruption?.isDirect == true { journal.pass(.renewalStopped) }
        lease.isKeptAlive = true
        lease.isRenewing = true
        lease.interruption = nil
    }

    /// Expects no more renewals of a lease that the program has given up in an orderly way.
    private func retire(_ lease: Lease) {
        if lease.notifiedAt != nil, lease.isKeptAlive, lease.isRenewing || lease.interruption != nil
        {
            journal.pass(.deadLeaseUsed)
        } else if lease.interruption?.isDirect == true {
            journal.pass(.renewalStopped)
        }
        lease.isRenewing = false
        lease.interruption = nil
    }

    func observe(_ execution: Execution, of call: Call) {
        for (request, _) in execution.steps where request.isWrite {
            guard let bounds = request.bounds else { continue }
            guard case .put(let put) = request else {
                deleted(bounds)
                continue
            }
            if let lease = self[put.lease] {
                attach(put.key, to: lease, isLock: call.lock?.key == put.key)
            } else if !put.ignoreLease {
                // A lost key that returns without a lease would outlive the program, so it still counts as lost.
                for lease in leases where !lease.hasEnded { lease.keys[put.key] = nil }
            }
        }
    }

    /// A program may let a lease expire once it has deleted the lease's last key.
    private func deleted(_ bounds: KeyBounds) {
        for lease in leases where !lease.keys.isEmpty || !lease.lockKeys.isEmpty {
            let keys =
                bounds.end == .single
                ? [bounds.start]
                : (lease.keys.keys + Array(lease.lockKeys)).filter { bounds.contains($0) }
            for key in keys { lease.keys[key] = nil }
            lease.lockKeys.subtract(keys)
            if lease.keys.isEmpty, lease.lockKeys.isEmpty { retire(lease) }
        }
    }

    private func attach(_ key: Bytes, to lease: Lease, isLock: Bool) {
        guard lease.keys[key] == nil else { return }
        let former = predecessor(of: key, in: lease)
        if isLock {
            lease.lockKeys.insert(key)
        } else {
            lease.keys[key] = .now
            journal.test.features.insert(.leases)
        }
        guard let (old, oldKey) = former else { return lease.hasNewKeys = true }
        old.keys[oldKey] = nil
        old.restoredCount = old.restoredCount + 1
        if old.isKeptAlive, old.troubledSince != nil, !lease.isKeptAlive {
            lease.interruption = Lease.Interruption(what: "it replaced \(old.name) with that one")
        }
        guard old.keys.isEmpty else { return }
        if old.hasEnded {
            journal.pass(.leaseNotReplaced)
        } else if !old.isKeptAlive, journal.wasDisturbed(since: old.granted) {
            // Some programs refresh their keys with a new lease each time.
            journal.pass(.renewalStopped)
        }
        retire(old)
    }

    /// The key that a put restores: the same one, or one that differs only in IDs, such as the lease's.
    private func predecessor(of key: Bytes, in new: Lease) -> (Lease, Bytes)? {
        if let old = leases.first(where: { $0.keys[key] != nil }) { return (old, key) }
        let pattern = Self.pattern(of: key)
        for old in leases where old.troubledSince ?? .never < new.granted {
            if let match = old.keys.keys.first(where: { Self.pattern(of: $0) == pattern }) {
                return (old, match)
            }
        }
        return nil
    }

    /// A key's path, without the parts that contain a digit.
    private static func pattern(of key: Bytes) -> [ArraySlice<UInt8>] {
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        return key.array.split(separator: UInt8(ascii: "/")).map {
            $0.contains(where: digits.contains) ? [] : $0
        }
    }

    private func markNotified(_ lease: Lease?) {
        guard let lease, lease.notifiedAt == nil else { return }
        lease.notifiedAt = .now
        guard lease.revokedByTestbed == nil, lease.isKeptAlive, lease.isPastTTL else { return }
        let isAfterReset = lease.interruption?.wasClusterAvailable == true
        guard isAfterReset || !journal.wasDisturbed(since: lease.renewed) else { return }
        journal.report(
            .renewalStopped, in: lease.connection.client,
            lease.history + ["It renewed too late, although the cluster was available."],
            isSuspicion: !isAfterReset)
    }

    private func use(_ lease: Lease, in call: Call) {
        if call.method == .leaseKeepAlive {
            lease.isKeptAlive = true
            lease.isRenewing = true
            lease.connection = call.connection
            lease.requested = .now
            if lease.hasNewKeys { newestWork = max(newestWork, lease.granted) }
        }
        guard let notifiedAt = lease.notifiedAt, notifiedAt.age > Self.inFlight else { return }
        lease.usesAfterEnd += 1
        guard lease.usesAfterEnd == Self.deadUsesMax else { return }
        let uses =
            "By \(Moment.now.text) it had used that lease in \(Self.deadUsesMax) more requests."
        journal.report(.deadLeaseUsed, in: call.client, lease.history + [uses])
        leases.removeAll { $0 === lease }
    }

    // MARK: evaluating

    func evaluate() { leases = leases.filter { !isFinished($0) } }

    /// Decides a lease's overdue expectation, and returns whether the lease can be forgotten.
    private func isFinished(_ lease: Lease) -> Bool {
        guard let since = lease.notifiedAt ?? lease.interruption?.time else {
            if isAbandoned(lease) {
                let end = "It never renewed it, so its keys disappeared while the process ran."
                journal.report(
                    .renewalStopped, in: lease.connection.client, lease.history + [end],
                    isSuspicion: true)
            }
            return lease.renewed.age > lease.ttl + Self.gracePeriodsMax * journal.grace
        }
        guard journal.isOverdue(since: since) else { return false }
        if lease.needsReplacement {
            reportLostKeys(of: lease)
        } else if lease.notifiedAt != nil {
            return since.age > Self.gracePeriodsMax * journal.grace
        } else if lease.ttl > Self.gracePeriodsMax * journal.grace {
            journal.leaveUndecided(
                lease.hasEnded ? .leaseNotReplaced : .renewalStopped,
                "the TTL of \(lease.name) is too long to wait for a renewal; raise --grace")
            lease.interruption = nil
            return false
        } else if !lease.isPastTTL {
            return false
        } else if lease.restoredCount > 0 {
            reportLostKeys(of: lease)
        } else {
            // A single renewal may have been meant to extend the lease just once.
            let end =
                "After \(journal.graceText) with a healthy cluster, it had neither renewed nor replaced it."
            journal.reportOmission(
                .renewalStopped, in: lease.connection.client, lease.history + [end],
                isSuspicion: hasMovedOn(from: lease) || lease.renewalCount == 1)
        }
        return true
    }

    /// Whether a lease with keys has expired, in a test that cannot pass without the renewal that has never come.
    private func isAbandoned(_ lease: Lease) -> Bool {
        lease.renewed.age > lease.ttl + Self.inFlight && !lease.hasEnded
            && !(lease.keys.isEmpty && lease.lockKeys.isEmpty)
            && journal.test.faults.contains {
                $0.isRequired && $0.event == .keepalive && $0.eventsSeen == 0 && $0.count > 0
            } && lease.connection.client.isAlive
    }

    /// Whether the program has since begun other work under a new lease, so the lost keys may have marked a job.
    private func hasMovedOn(from lease: Lease) -> Bool {
        lease.troubledSince ?? .never < newestWork
    }

    private func reportLostKeys(of lease: Lease) {
        guard let (key, attached) = lease.keys.min(by: { $0.value < $1.value }) else { return }
        let all = Units.count(lease.restoredCount + lease.keys.count, "key")
        let end =
            "Within \(journal.graceText) it attached \(lease.restoredCount) of its \(all) to another lease; "
            + "\(key.text) is missing."
        journal.reportOmission(
            .leaseNotReplaced, in: lease.connection.client, lease.history + [end],
            isSuspicion: lease.restoredCount > 0
                ? attached.since(lease.granted) > Self.registrationTime : hasMovedOn(from: lease))
    }
}
