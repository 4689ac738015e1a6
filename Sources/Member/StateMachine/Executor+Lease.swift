// Executor+Lease.swift: granting, revoking and writing down leases.
// Belongs here: what goes through the log. Never here: keep-alives and expiry (Replica+Lease.swift).
// Source: Rules.md L1, L2, L11.

internal import Etcd
internal import Storage

extension Executor {
    /// The greatest time to live a client may ask for, in seconds (L1).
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
        let id = request.id == 0 ? makeLeaseID() : request.id
        let ttl = max(request.ttl, settings.minimumLeaseTTL)
        try storing { () throws(StorageError) in
            try leaseTable.set(LeaseRow(id: id, timeToLive: ttl, remaining: ttl))
        }
        leases.insert(
            Lease(
                id: id, timeToLive: ttl, deadline: now.advanced(milliseconds: UInt64(ttl) * 1000),
                checkpointed: ttl, entry: batch.logIndex))
        batch.granted(id)
        #if SIMULATION
            if ServerBug.leaseHalved.isPlanted {
                leases.insert(
                    Lease(
                        id: id, timeToLive: ttl,
                        deadline: now.advanced(milliseconds: UInt64(ttl) * 500), checkpointed: ttl))
            }
        #endif
        var writer = ProtoWriter()
        writer.leaseGrantResponse(header(revision: keys.revision), id: id, ttl: ttl)
        return writer.take()
    }

    func revoke(_ request: LeaseRevokeRequest) throws(RequestFailure) -> [UInt8] {
        try refuseIfCorrupt()
        guard leases[request.id] != nil else { throw .refused(.leaseNotFound) }
        let attached = try keys(ofLease: request.id, limit: settings.changesPerRequestMax + 1)
        guard attached.count <= settings.changesPerRequestMax else {
            throw .refused(.requestTooLarge)
        }
        try end(request.id, with: attached)
        var writer = ProtoWriter()
        writer.leaseRevokeResponse(header(revision: visibleRevision))
        return writer.take()
    }

    /// Some of the keys that hang on a lease.
    private func keys(
        ofLease id: Int64, limit: Int
    ) throws(RequestFailure) -> [(key: Bytes, record: KeyRecord)] {
        var attached: [(key: Bytes, record: KeyRecord)] = []
        try storing { () throws(StorageError) in
            try keys.reader.forEachKey(ofLease: id, limit: limit) { key, record in
                showLifeIfDue()
                attached.append((Bytes(Array(key)), record))
            }
        }
        return attached
    }

    /// Removes a lease with all of its keys, in one revision (L2).
    private func end(
        _ id: Int64, with attached: [(key: Bytes, record: KeyRecord)]
    ) throws(RequestFailure) {
        try storing { () throws(StorageError) in
            #if SIMULATION
                if ServerBug.leaseKeysForgotten.isPlanted { return try leaseTable.remove(id) }
            #endif
            for (key, record) in attached {
                try delete(key, record)
                #if SIMULATION
                    if ServerBug.leaseEndsTorn.isPlanted { keys.finishRequest() }
                #endif
            }
            batch.countDeletions(attached.count)
            try leaseTable.remove(id)
        }
        leases.settle(id)
        if let lease = leases[id] { batch.ended(lease) }
        leases.remove(id)
        authBook.ended(id)
    }

    /// Gives the clock back the leases that the open batch has ended, for the batch is void.
    func reviveLeases() {
        for lease in batch.takeEndedLeases() { leases.insert(lease) }
    }

    /// Revokes a lease whose time is over; gone already is no error, nor is one granted anew under its id.
    ///
    /// - Parameter fitsOneEntry: whether the batch must not need several entries, which format 1 never allows.
    /// - Returns: false if it has more keys than go in one revision: some of them are deleted, and the lease stays.
    func expire(_ id: Int64, fitsOneEntry: Bool = false) throws(RequestFailure) -> Bool {
        defer { keys.finishRequest() }
        guard let lease = leases[id], lease.deadline <= now else { return true }
        let isSmall = fitsOneEntry || converter.state.current == .plain
        let limit = isSmall ? ReplicaLimits.changesPerExpiryMax : settings.changesPerRequestMax
        let attached = try keys(ofLease: id, limit: limit + 1)
        var changes = 0
        let fitting = attached.prefix { key, _ in
            let more = Self.changes(deleting: key)
            guard changes == 0 || changes + more <= limit else {
                return false
            }
            changes += more
            return true
        }
        batch.expired(
            LeaseExpiry(
                lease: id, revision: fitting.isEmpty ? keys.revision : keys.nextRevision,
                keys: fitting.prefix(LeaseExpiry.keysMax).map { $0.key }, keyCount: fitting.count))
        guard fitting.count < attached.count else {
            try end(id, with: attached)
            return true
        }
        try storing { () throws(StorageError) in
            for (key, record) in fitting { try delete(key, record) }
            batch.countDeletions(fitting.count)
            try leaseTable.set(LeaseRow(id: id, timeToLive: lease.timeToLive, remaining: 0))
        }
        leases.checkpoint(id, remaining: 0, entry: lease.entry)
        return false
    }

    /// Writes down what is left of a lease, so that a new leader does not start it anew (L11).
    func checkpoint(_ id: Int64) throws(RequestFailure) {
        // One that has lost some of its keys gets no more time; one whose time is over would wait for this entry each
        // time that it is to end.
        guard let lease = leases[id], lease.checkpointed > 0, lease.deadline > now else { return }
        // Rounded up: what was renewed a moment ago is written down as full, and then renewed from memory. What a new
        // leader adds is not written down, or a lease would grow with each.
        let seconds = Int64((lease.deadline.since(now) + 999) / 1000)
        let remaining = min(max(seconds, 1), lease.timeToLive)
        try storing { () throws(StorageError) in
            try leaseTable.set(
                LeaseRow(id: id, timeToLive: lease.timeToLive, remaining: remaining))
        }
        leases.checkpoint(id, remaining: remaining, entry: batch.logIndex)
    }
}
