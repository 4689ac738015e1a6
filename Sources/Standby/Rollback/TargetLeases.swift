// TargetLeases.swift: keeps the leases of the etcd of a rollback alive, under this cluster's IDs.
// Belongs here: grants, renewals and revocations. Never here: when the keys allow them (RollbackSession.swift).
// A lease ends there only after this cluster has ended it, because its expiry would take a revision.

internal import Etcd
internal import Member
internal import Storage

final class TargetLeases {
    /// etcd raises a TTL to one and a half election timeouts, and allows a timeout of up to 50 s.
    private static let raisedSecondsMax: Int64 = 75
    private static let renewalsPerPassMax = 500

    private let source: SourceClient
    /// The leases that etcd has; iterated only in sorted order.
    private var known: [Int64: (seconds: Int64, due: Tick, expiry: Tick)] = [:]
    private var nextRenewal = Tick(milliseconds: .max)

    init(_ source: SourceClient) { self.source = source }

    private var now: Tick { source.store.host.now }

    /// Lists and renews all of etcd's leases, the shortest first.
    func load() throws(StandbyFailure) {
        let ours = Dictionary(
            uniqueKeysWithValues: try source.store.leases().map { ($0.id, $0.timeToLive) })
        try renew(try source.leaseIDs().map { (ours[$0] ?? 0, $0) }.sorted(by: <).map(\.1))
    }

    func renewAll() throws(StandbyFailure) { try renew(known.keys.sorted()) }

    /// Renews some of the leases that are due, those first that would expire first; returns whether any was due.
    func renewDue() throws(StandbyFailure) -> Bool {
        guard now >= nextRenewal else { return false }
        // Renewing a little early lets many leases share one pass.
        let start = now
        let soon = now.advanced(milliseconds: 250)
        let due = known.compactMap { $1.due <= soon ? ($1.expiry, $0) : nil }.sorted(by: <)
        try renew(due.prefix(Self.renewalsPerPassMax).map(\.1))
        // The replay gets some time even if renewals are always due.
        nextRenewal = max(
            known.values.map(\.due).min() ?? Tick(milliseconds: .max),
            now.advanced(milliseconds: min(now.since(start) / 4, 100)))
        return true
    }

    func renew(_ ids: [Int64]) throws(StandbyFailure) {
        try call(.leaseKeepAlive, for: ids) { id in
            LeaseKeepAliveRequest.with { $0.id = id }.encoded()
        }
    }

    /// Makes calls that restart leases, and notes when each is due again.
    private func call(_ method: Method, for ids: [Int64], _ request: (Int64) -> [UInt8])
        throws(StandbyFailure)
    {
        for start in stride(from: 0, to: ids.count, by: SourceClient.callsPerPipeline) {
            let step = ids[start...].prefix(SourceClient.callsPerPipeline)
            let sent = now
            for (id, lease) in zip(
                step, try source.pipeline(method, step.map(request)) as [ReceivedLeaseResponse])
            {
                let remaining = UInt64(clamping: min(lease.ttl, 3600)) * 1000
                let due = sent.advanced(milliseconds: remaining / 4)
                known[id] =
                    remaining > 0
                    ? (lease.ttl, due, sent.advanced(milliseconds: remaining)) : nil
                nextRenewal = min(nextRenewal, due)
            }
        }
    }

    /// - Parameter ours: this cluster's TTLs by ID, without the leases that have ended since.
    func grantMissing(_ ids: some Collection<Int64>, as ours: [Int64: Int64]) throws(StandbyFailure)
    {
        // An interrupted round may have left a placeholder for an ended lease, whose ID is in use again.
        for id in ids.filter({ hasOtherTTL($0, than: ours) }).sorted()
        where try keyCount(of: id) == 0 {
            _ = try revoke([id])
        }
        try call(.leaseGrant, for: ids.filter(lacks).sorted()) { id in
            LeaseGrantRequest.with {
                $0.id = id
                $0.ttl = ours[id] ?? Executor.unknownLeaseSeconds
            }.encoded()
        }
    }

    func hasOtherTTL(_ id: Int64, than ours: [Int64: Int64]) -> Bool {
        guard let seconds = ours[id], let theirs = known[id]?.seconds else { return false }
        return !(seconds...max(seconds, Self.raisedSecondsMax)).contains(theirs)
    }

    func lacks(_ id: Int64) -> Bool { known[id] == nil }

    /// Makes etcd's leases equal to `ours`; its keys must be equal already.
    func reconcile(with ours: [Int64: Int64]) throws(StandbyFailure) {
        #if SIMULATION
            if StandbyBug.leasesNotReconciled.isPlanted { return }
        #endif
        let obsolete = known.keys.filter { ours[$0] == nil || hasOtherTTL($0, than: ours) }.sorted()
        for id in obsolete where ours[id] != nil {
            guard try keyCount(of: id) == 0 else {
                throw .diverged(
                    "lease \(UInt64(bitPattern: id).idText) was granted again with another TTL: "
                        + RollbackSession.restoreAdvice)
            }
        }
        _ = try revoke(obsolete)
        try grantMissing(ours.keys, as: ours)
    }

    func revoke(_ ids: [Int64]) throws(StandbyFailure) -> [ResponseHeader] {
        for id in ids { known[id] = nil }
        let requests = ids.map { id in LeaseRevokeRequest.with { $0.id = id }.encoded() }
        return (try source.pipeline(.leaseRevoke, requests) as [ReceivedHeaderResponse]).map(
            \.header)
    }

    func keyCount(of id: Int64) throws(StandbyFailure) -> Int {
        let request = LeaseTimeToLiveRequest.with {
            $0.id = id
            $0.keys = true
        }
        return (try source.call(.leaseTimeToLive, request.encoded()) as ReceivedLeaseResponse).keys
            .count
    }
}
