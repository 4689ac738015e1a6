// Executor+Lease.swift: granting, revoking and checkpointing leases.
// Belongs here: lease changes that go through the log. Never here: keepalives and TTL queries (Replica+Lease.swift).
// Source: Rules.md L1, L2, L11.

internal import Etcd
internal import Storage

extension Executor {
    /// The maximum TTL that a client may request, in seconds (L1).
    package static let leaseTTLMax: Int64 = 9_000_000_000

    func grant(_ request: LeaseGrantRequest) throws(RequestFailure) -> [UInt8] {
        #if SIMULATION
            if ServerBug.leaseCutShort.isPlanted, request.ttl > settings.minimumLeaseTTL {
                var short = request
                short.ttl = settings.minimumLeaseTTL
                return try grant(short)
            }
        #endif
        guard request.ttl <= Self.leaseTTLMax else { throw .refused(.leaseTTLTooLarge) }
        guard request.id == 0 || leases[request.id] == nil else { throw .refused(.leaseExists) }
        try admit(cost: 64)
        guard leases.count < batch.budget.leasesMax else { throw .refused(.tooManyRequests) }
        let id = request.id == 0 ? makeLeaseID() : request.id
        let ttl = max(request.ttl, settings.minimumLeaseTTL)
        try storing { () throws(StorageError) in
            try leaseTable.set(LeaseRow(id: id, timeToLive: ttl, remaining: ttl))
        }
        leases.insert(
            Lease(
                id: id, timeToLive: ttl, deadline: now.advanced(milliseconds: UInt64(ttl) * 1000),
                persistedTimeToLive: ttl, entry: batch.logIndex))
        batch.granted(id)
        #if SIMULATION
            if ServerBug.leaseHalved.isPlanted {
                leases.insert(
                    Lease(
                        id: id, timeToLive: ttl,
                        deadline: now.advanced(milliseconds: UInt64(ttl) * 500),
                        persistedTimeToLive: ttl))
            }
        #endif
        var writer = ProtoWriter()
        writer.leaseGrantResponse(header(revision: keys.revision), id: id, ttl: ttl)
        return writer.take()
    }

    func revoke(_ request: LeaseRevokeRequest) throws(RequestFailure) -> [UInt8] {
        try refuseIfCorrupt()
        guard leases[request.id] != nil else { throw .refused(.leaseNotFound) }
        try refuseIfTooLarge(lease: request.id)
        let isWhole = try deleteKeys(ofLease: request.id) { _ in !allowance.isSpent }
        guard isWhole else { throw .refused(.requestTooLarge) }
        try storing { () throws(StorageError) in try end(request.id) }
        var writer = ProtoWriter()
        writer.leaseRevokeResponse(header(revision: visibleRevision))
        return writer.take()
    }

    /// Refuses the revocation of a lease whose keys exceed the limits of a request.
    private func refuseIfTooLarge(lease id: Int64) throws(RequestFailure) {
        var count = 0
        var bytes = 0
        try storing { () throws(StorageError) in
            try keys.reader.forEachKey(
                ofLease: id, limit: limits.deletionsMax + 1,
                while: { bytes <= limits.deletedBytesMax }
            ) { key, _ in
                sendHeartbeatsIfDue()
                count += 1
                bytes += key.count + RequestLimits.rowBytes
            }
        }
        guard count <= limits.deletionsMax, bytes <= limits.deletedBytesMax else {
            throw .refused(.requestTooLarge)
        }
    }

    /// Deletes the keys of a lease in key order, as long as `admit` returns true; returns whether none is left.
    private func deleteKeys(
        ofLease id: Int64, while admit: (Bytes) -> Bool
    ) throws(RequestFailure) -> Bool {
        #if SIMULATION
            if ServerBug.leaseKeysForgotten.isPlanted { return true }
        #endif
        return try storing { () throws(StorageError) in
            while true {
                var chunk = DeletionChunk()
                try keys.reader.forEachKey(ofLease: id, while: { !chunk.isFull }) {
                    chunk.add($0, $1)
                }
                for (key, record) in chunk.keys {
                    guard admit(key) else { return false }
                    try delete(key, record)
                    batch.countDeletions()
                    #if SIMULATION
                        if ServerBug.leaseEndsTorn.isPlanted { keys.finishRequest() }
                    #endif
                }
                guard chunk.isFull else { return true }
            }
        }
    }

    /// Removes a lease whose keys are deleted.
    func end(_ id: Int64) throws(StorageError) {
        try leaseTable.remove(id)
        leases.unshare(id)
        if let lease = leases[id] { batch.ended(lease) }
        leases.remove(id)
        authRegistry.ended(id)
    }

    /// Restores the in-memory leases that the open batch removed, because the batch is being discarded.
    func restoreEndedLeases() {
        for lease in batch.takeEndedLeases() { leases.insert(lease) }
    }

    /// Revokes an expired lease; does nothing if the lease is gone or was granted again under the same ID.
    ///
    /// - Parameter stepMax: a reduced limit on the key changes in this revision, set after an attempt proved too large.
    /// - Returns: false if the keys do not fit into one revision; then only some are deleted, and the lease stays.
    func expire(_ id: Int64, stepMax: Int? = nil) throws(RequestFailure) -> Bool {
        defer { keys.finishRequest() }
        allowance.begin()
        // A request of this batch may have begun a hold, after which the lease must still expire.
        guard expiresLeases else { return false }
        guard let lease = leases[id], lease.deadline <= now else { return true }
        // In the original store format (`plain`), a batch cannot span several log entries, so it needs a limit.
        let isPlain = converter.state.current == .plain
        let limit = min(
            limits.deletionsMax, stepMax ?? (isPlain ? ReplicaLimits.changesPerExpiryMax : .max))
        var first = [Bytes]()
        var count = 0
        var changes = 0
        let isWhole = try deleteKeys(ofLease: id) { key in
            changes += Self.changes(deleting: key)
            // Leave a quarter of the page budget for changes still in SQLite's cache and the batch's other work.
            let fits = changes <= limit && writtenBytes() < batch.budget.batchPageBytes / 4 * 3
            guard fits && !allowance.isSpent || count == 0 else { return false }
            if count < LeaseExpiry.keysMax { first.append(key) }
            count += 1
            return true
        }
        batch.expired(
            LeaseExpiry(
                lease: id, revision: count == 0 ? keys.revision : keys.nextRevision, keys: first,
                keyCount: count))
        if isWhole {
            try storing { () throws(StorageError) in try end(id) }
            return true
        }
        try storing { () throws(StorageError) in
            try leaseTable.set(LeaseRow(id: id, timeToLive: lease.timeToLive, remaining: 0))
        }
        leases.checkpoint(id, remaining: 0, entry: lease.entry)
        return false
    }

    /// Persists a lease's remaining TTL, so that a new leader does not restart it in full (L11).
    func checkpoint(_ id: Int64) throws(RequestFailure) {
        // Skip a partly deleted lease (`persistedTimeToLive` is 0), because a checkpoint would extend it. Skip an
        // expired lease too, or each attempt to revoke it would first wait for a checkpoint entry.
        guard !isReadOnly, let lease = leases[id], lease.persistedTimeToLive > 0,
            lease.deadline > now
        else {
            return
        }
        // Round up, so that a just-renewed lease is stored with its full TTL and its next renewals need no log entry.
        // Cap at the TTL: each new leader extends deadlines by a grace period, and those would otherwise accumulate.
        let seconds = Int64((lease.deadline.since(now) + 999) / 1000)
        let remaining = min(max(seconds, 1), lease.timeToLive)
        try storing { () throws(StorageError) in
            try leaseTable.set(
                LeaseRow(id: id, timeToLive: lease.timeToLive, remaining: remaining))
        }
        leases.checkpoint(id, remaining: remaining, entry: batch.logIndex)
    }
}
