// LeaseMirror.swift: keeps a standby's leases equal to the source's, which has no watch for them.
// Belongs here: polling, and whether leases are still renewed. Never here: the promotion itself.

internal import Etcd
internal import Member
internal import Storage

/// The leases of one session.
final class LeaseMirror {
    private let store: StandbyStore
    private let source: SourceClient
    /// The stored TTLs by lease ID.
    private var known: [Int64: Int64] = [:]
    /// Leases that have lost no key since their TTL was read, so that their IDs were not granted again.
    private var attached: Set<Int64> = []
    private var hasSynchronized = false
    private(set) var schedule = Schedule(milliseconds: 5000, pauseFactor: 50)

    init(store: StandbyStore, source: SourceClient) {
        self.store = store
        self.source = source
    }

    /// Notes the leases that changes refer to, and whose TTLs have to be read.
    func note(_ changes: [SourceChange]) throws(StandbyFailure) {
        if !attached.isEmpty, changes.contains(where: { !$0.record.isLive }) {
            try store.read { (keys, _) throws(StorageError) in
                for change in changes where !change.record.isLive {
                    let record = try change.key.withUnsafeBytes { (key) throws(StorageError) in
                        try keys.record(of: key)
                    }
                    attached.remove(record?.lease ?? 0)
                }
            }
        }
        let ids = Set(changes.lazy.map(\.record.lease)).filter { $0 != 0 && !attached.contains($0) }
        store.unreadLeases.formUnion(ids)
        // Among deletions, a lease may have ended again.
        if changes.allSatisfy(\.record.isLive) { attached.formUnion(ids) }
    }

    func readUnread() throws(StandbyFailure) {
        let ids = exchange(&store.unreadLeases, with: [])
        do throws(StandbyFailure) {
            try apply(try source.leases(ids.sorted()))
        } catch {
            store.unreadLeases.formUnion(ids)
            throw error
        }
    }

    /// Adds and removes leases to match the source's list; returns the leases whose TTLs it has read.
    ///
    /// - Parameter readsAll: whether to read the TTLs of known leases too, whose IDs may have been granted again.
    @discardableResult
    func synchronize(readsAll: Bool = false) throws(StandbyFailure) -> [ReceivedLeaseResponse] {
        let start = store.host.now
        let ids = try source.leaseIDs()
        schedule.ran(for: store.host.now.since(start), until: store.host.now)
        let stored = try store.leases()
        let listed = Set(ids)
        attached.formIntersection(listed)
        known = Dictionary(
            uniqueKeysWithValues: stored.filter { listed.contains($0.id) }.map {
                ($0.id, $0.timeToLive)
            })
        try store.apply(leases: [], removed: stored.map(\.id).filter { !listed.contains($0) })
        // An earlier leader may have stored a lease without reading its TTL.
        let isInDoubt = !hasSynchronized && store.record.relays
        let leases = try source.leases(
            ids.filter {
                readsAll || known[$0] == nil
                    || isInDoubt && known[$0] == Executor.unknownLeaseSeconds
            })
        try apply(leases)
        try readUnread()
        hasSynchronized = true
        return leases
    }

    private func apply(_ leases: [ReceivedLeaseResponse])
        throws(StandbyFailure)
    {
        let changed = leases.filter { known[$0.id] != $0.granted }
        try store.apply(
            leases: changed.map {
                LeaseRow(id: $0.id, timeToLive: $0.granted, remaining: $0.granted)
            })
        for lease in changed { known[lease.id] = lease.granted }
    }

    /// The lease whose next renewal is furthest from being overdue; nil if all are overdue or never renewed.
    ///
    /// - Parameter interval: the longest time between two renewals, in seconds; 0 for half of the TTL.
    func longestWait(among leases: [ReceivedLeaseResponse], interval: Int64) throws(StandbyFailure)
        -> (
            lease: ReceivedLeaseResponse, seconds: Int64
        )?
    {
        #if SIMULATION
            if StandbyBug.renewalsIgnored.isPlanted { return nil }
        #endif
        let waits = leases.filter { $0.granted != SourceClient.witnessSeconds }.map { lease in
            // One second makes up for the rounding of `remaining`, and another for a late renewal.
            let age = lease.granted - max(0, min(lease.ttl, 2 * lease.granted + 60))
            return (
                lease: lease,
                seconds: (interval > 0 ? min(interval, lease.granted) : lease.granted / 2) + 2 - age
            )
        }
        return try store.read { (keys, _) throws(StorageError) in
            let isKubernetes = try keys.holdsKubernetes()
            for wait in waits.filter({ $0.seconds > 0 }).sorted(by: { $0.seconds > $1.seconds })
            where try !(keys.hasKubernetesObject(lease: wait.lease.id) ?? isKubernetes) {
                return wait
            }
            return nil
        }
    }

    /// Those of the leases that have keys, other than Kubernetes objects.
    func withClientKeys(_ leases: [ReceivedLeaseResponse]) throws(StandbyFailure)
        -> [ReceivedLeaseResponse]
    {
        try store.read { (keys, _) throws(StorageError) in
            var found: [ReceivedLeaseResponse] = []
            for lease in leases where try keys.hasKubernetesObject(lease: lease.id) == false {
                found.append(lease)
            }
            return found
        }
    }
}

// kube-apiserver uses leases only to delete objects after a while, and never renews one.
extension KeyReader {
    /// Whether a lease's first key has a Kubernetes object, possibly encrypted; nil if the lease has no keys.
    fileprivate func hasKubernetesObject(lease id: Int64) throws(StorageError) -> Bool? {
        var first: PackedRevision?
        try forEachKey(ofLease: id, limit: 1) { first = $1.revision }
        guard let first else { return nil }
        return try withChange(at: first) { _, _, value in
            value.starts(with: "k8s\0".utf8) || value.starts(with: "k8s:enc:".utf8)
        }
    }

    fileprivate func holdsKubernetes() throws(StorageError) -> Bool {
        try Bytes("/registry/namespaces/kube-system").withUnsafeBytes {
            (key) throws(StorageError) in
            try record(of: key)?.isLive == true
        }
    }
}
