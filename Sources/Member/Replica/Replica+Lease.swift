// Replica+Lease.swift: lease requests that the leader serves from memory.
// Belongs here: keepalive, time to live, lease list. Never here: logged requests (Executor+Lease.swift).
// Source: Rules.md L3-L5, L9.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Responds to a keepalive or a lease query, and returns the size of a query's response.
    @discardableResult
    func respondToLeaseQuery(_ request: ReplicaRequest, on executor: Executor) -> Int {
        responder.keepForRetry(request)
        guard checkAuthorization(for: request, on: executor) else { return 0 }
        if case .leaseKeepAlive(let renewal) = request.body {
            keepAlive(renewal.id, for: request)
            return 0
        }
        let message: [UInt8]
        do throws(RequestFailure) {
            message = try response(toQuery: request, on: executor)
        } catch {
            switch error {
            case .refused(let reason): responder.fail(request.origin, reason)
            case .store(let error): failRead(request.origin, after: error)
            }
            return 0
        }
        let response = ProposedBatch.Response(to: request.origin, .message(message))
        // As in etcd, the list of leases may be stale (L5), so skip the leadership check if everything is committed.
        if case .leaseLeases = request.body, pipeline.isEmpty, hasCommittedInTerm {
            post(response, dependingOn: pages.tipState.logIndex)
        } else {
            respond([response], isConfirmed: isConfirmed(by: request))
        }
        return message.count
    }

    private func response(
        toQuery request: ReplicaRequest, on executor: Executor
    ) throws(RequestFailure) -> [UInt8] {
        let header = executor.header(
            revision: publisher.revision, respondingAs: member(respondingTo: request.origin))
        var writer = ProtoWriter(capacity: Executor.responseBytesExpected)
        switch request.body {
        case .leaseTimeToLive(let query):
            guard let lease = executor.leases[query.id] else {
                writer.beginLeaseTimeToLiveResponse(header, id: query.id, ttl: -1, grantedTTL: 0)
                break
            }
            #if SIMULATION
                if ServerBug.leaseTimeStands.isPlanted {
                    writer.beginLeaseTimeToLiveResponse(
                        header, id: lease.id, ttl: lease.timeToLive, grantedTTL: lease.timeToLive)
                    break
                }
            #endif
            let remaining =
                executor.isReadOnly ? lease.timeToLive : Int64(lease.deadline.since(now) / 1000)
            writer.beginLeaseTimeToLiveResponse(
                header, id: lease.id, ttl: remaining, grantedTTL: lease.timeToLive)
            guard query.keys else { break }
            let bytesMax = resources.capacity.budget.messageBytes
            try storing { () throws(StorageError) in
                try executor.keys.reader.forEachKey(
                    ofLease: lease.id, while: { writer.count <= bytesMax }
                ) { key, _ in
                    executor.sendHeartbeatsIfDue()
                    writer.appendLeaseKey(key)
                }
            }
            guard writer.count <= bytesMax else { throw .refused(.responseTooLarge) }
        case .leaseLeases:
            // Send heartbeats first: sorting a million leases takes long enough to trigger an election.
            if executor.leases.count >= ReplicaLimits.changesPerBatchMax {
                executor.sendHeartbeats()
            }
            writer.leaseLeasesResponse(
                header, ids: executor.leases.bySoonestExpiry().map { $0.id })
        default: preconditionFailure("\(request.body) is no question about leases")
        }
        return writer.take()
    }

    private func keepAlive(_ id: Int64, for request: ReplicaRequest) {
        guard let lease = renew(id, for: request.origin) else { return }
        #if SIMULATION
            if ServerBug.leaseAnsweredLate.isPlanted {
                let early = keepAliveResponse(id, ttl: lease.timeToLive, to: request.origin)
                return respond(
                    [ProposedBatch.Response(to: request.origin, .message(early))],
                    isConfirmed: isConfirmed(by: request))
            }
        #endif
        respond(
            [ProposedBatch.Response(to: request.origin, renewing: id)], dependingOn: lease.entry,
            isConfirmed: isConfirmed(by: request))
    }

    /// Responds to a keepalive that had to wait for a commit or for confirmation of leadership.
    ///
    /// The lease may have expired meanwhile; otherwise its full TTL restarts now.
    func confirmRenewal(of id: Int64, to origin: RequestOrigin) {
        guard let executor = tip?.executor else { return retry(origin) }
        guard let lease = renew(id, for: origin) else { return }
        // On a sole voter, share a committed lease with the event loops, so that they can renew it without the replica.
        if status.raft.leadsAsSoleVoter, lease.entry <= status.published.applied {
            executor.leases.share(lease)
        }
        responder.deliver(
            .message(keepAliveResponse(id, ttl: lease.timeToLive, to: origin)), to: origin)
    }

    /// Restarts a lease's TTL; returns nil if the lease has expired or its TTL must first be persisted.
    private func renew(_ id: Int64, for origin: RequestOrigin) -> Lease? {
        if let executor = tip?.executor,
            executor.isReadOnly || executor.standby.holdsWrites(inTerm: node.term.rawValue)
        {
            responder.deliver(.failure(executor.standby.refusal), to: origin)
            return nil
        }
        guard let lease = tip?.executor.leases.renew(id, now: now) else {
            respondLeaseExpired(id, to: origin)
            return nil
        }
        // A lease checkpoint has persisted a shorter remaining time, which the next leader would use. So persist the
        // full TTL again before promising it to the client (L11).
        guard lease.persistedTimeToLive >= lease.timeToLive else {
            let response = ProposedBatch.Response(to: origin, renewing: id)
            if admitDependent(response) { background.checkpointSoon(id, respondingWith: response) }
            return nil
        }
        return lease
    }

    /// Responds that a lease has expired, but only after its keys are deleted (L3).
    private func respondLeaseExpired(_ id: Int64, to origin: RequestOrigin) {
        let ended = ProposedBatch.Response(
            to: origin, .message(keepAliveResponse(id, ttl: 0, to: origin)))
        guard tip?.executor.leases[id] != nil else { return respond([ended]) }
        if admitDependent(ended) { background.expireNow(id, respondingWith: ended) }
    }

    private func keepAliveResponse(
        _ id: Int64, ttl: Int64, to origin: RequestOrigin
    ) -> [UInt8] {
        guard let executor = tip?.executor else { return [] }
        let header = executor.header(
            revision: publisher.revision, respondingAs: member(respondingTo: origin))
        var writer = ProtoWriter(capacity: Executor.responseBytesExpected)
        writer.leaseKeepAliveResponse(header, id: id, ttl: ttl)
        return writer.take()
    }

    /// Returns whether the auth state on the tip permits a request; if not, sends the caller an error.
    func checkAuthorization(for request: ReplicaRequest, on executor: Executor) -> Bool {
        do throws(RequestFailure) {
            try executor.authorize(request.body, by: request.principal)
            return true
        } catch {
            switch error {
            case .refused(let reason):
                respond([ProposedBatch.Response(to: request.origin, .failure(reason.status))])
            case .store(let error): failRead(request.origin, after: error)
            }
            return false
        }
    }

    /// Fails a request that hit a storage error outside a batch; it has only read, so other requests are unaffected.
    private func failRead(_ origin: RequestOrigin, after error: StorageError) {
        output.report(.requestFailed(error))
        integrity.checkForCorruption()
        responder.deliver(.failure(integrity.badPageStatus(error)), to: origin)
    }

    /// Sends responses that were computed on the tip, once the entries that they may depend on are committed.
    ///
    /// If there are other voters, a round of heartbeats must also confirm that this member still leads. Otherwise a
    /// client could rely on a renewal that the next leader knows nothing about (L12). The commit of a batch that is
    /// already in flight is no such proof, because followers may have acknowledged it before the request arrived.
    ///
    /// - Parameters:
    ///   - entry: the last entry that the responses depend on; nil for all entries in flight.
    ///   - isConfirmed: whether the request itself has already confirmed leadership.
    func respond(
        _ responses: [ProposedBatch.Response], dependingOn entry: LogIndex? = nil,
        isConfirmed: Bool = false
    ) {
        let entry = entry ?? pipeline.indexes?.upperBound ?? .zero
        // A new leader cannot confirm its leadership before its first commit.
        let awaitsCommit = entry > status.published.applied || !hasCommittedInTerm
        let responses = awaitsCommit ? responses.filter(admitDependent) : responses
        guard status.raft.leadsAsSoleVoter || isConfirmed else {
            for respond in responses {
                status.requests.countRead()
                reads.add(.response(respond, after: entry))
            }
            return
        }
        if entry > status.published.applied, pipeline.hold(responses, until: entry) { return }
        for respond in responses { post(respond, dependingOn: entry) }
    }

    /// Returns whether one more response may wait for a commit, and otherwise fails its request.
    ///
    /// No queue limits these responses, and they outlive their calls: while commits stall, retries would pile up.
    private func admitDependent(_ response: ProposedBatch.Response) -> Bool {
        var count = reads.dependentCount + pipeline.dependentCount + background.dependentCount
        if !hasCommittedInTerm { count += reads.unconfirmedCount }
        // Renewals have a reserve, so that queries cannot cost a client its lease.
        let factor = if case .renewed = response.content { 2 } else { 1 }
        guard count >= factor * settings.memory.dependentResponsesMax, !response.mayHaveChangedState
        else { return true }
        responder.fail(response.origin, .tooManyRequests)
        return false
    }
}
