// World+Service.swift: checks that every voter of a healed cluster promptly serves reads, writes, leases and watches.
// Belongs here: the probes and their deadlines. Never here: whether the responses are correct (Checkers/).
// Why: timeouts are legal during faults, so only this phase detects a server that drops or wrongly refuses requests.

import Raft

@testable import Member

extension World {
    /// Sends every voter writes, reads and lease requests, which must succeed unless an election interferes.
    ///
    /// A warm-up write comes first and may be retried, because ports may not be open yet or a connection may be stale.
    func probeEveryMember() {
        let voters = votingNodes
        var left = voters.count
        for node in voters {
            writeUntilSuccess([node.machine]) { [self] in
                probe(node, Self.probeRequests(node)) { left -= 1 }
            }
        }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { left == 0 }
        guard failure == nil, left > 0 else { return }
        fail("service", "\(left) members do not serve after all faults were healed")
    }

    /// Reads all keys, so that their revisions reveal the effects of requests with unknown outcomes.
    func readEverything() {
        guard let node = votingNodes.first else { return }
        var isRead = false
        probe(node, [.range(RangeRead(.everything))]) { isRead = true }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { isRead }
        guard failure == nil, !isRead else { return }
        fail("service", "\(node.name) does not serve after all faults were healed")
    }

    /// Waits for leases to expire, then queries the TTL of every lease ever granted.
    ///
    /// Only such a query shows whether a lease without keys has expired. One extra lease is granted that outlives the
    /// wait, to check that the remaining TTL decreases.
    func checkLeaseExpiry(until end: Moment) {
        guard let node = votingNodes.first else { return run(until: end) }
        var long: Int64?
        clients.run(
            ClientGroup.prober, node.machine, .leaseGrant(id: 0, ttl: Self.longLeaseSeconds),
            timeout: .seconds(2) + delayMax
        ) { outcome in
            guard case .answered(_, let response) = outcome,
                case .leaseGrant(let id, _) = response.body
            else { return }
            long = id
        }
        run(until: end)
        let granted = clients.history.operations.compactMap { operation -> Int64? in
            guard case .leaseGrant(let id, _)? = operation.completion?.response.body else {
                return nil
            }
            return id
        }
        var left = granted.count
        for id in granted {
            var requests: ArraySlice<Request> = [.leaseTimeToLive(id: id)]
            if id == long { requests.append(.leaseRevoke(id: id)) }
            probe(node, requests) { left -= 1 }
        }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { left == 0 }
        guard failure == nil, left > 0 else { return }
        fail(
            "service",
            "all faults are healed, but \(node.name) does not report the TTL of \(left) leases")
    }

    /// A TTL longer than any wait for the workloads' leases.
    private static let longLeaseSeconds: Int64 = 60

    /// Checks that every watch has caught up and receives a response to a progress request.
    func checkWatchProgress() {
        var end = now.after(microseconds: .seconds(5) + delayMax)
        repeat {
            let position = clients.watchPosition
            // Retry, because a lagging member ignores progress requests for a watch that is ahead of it (Rules.md W15).
            clients.requestProgress(reaching: finalRevision)
            run(until: min(end, now.after(microseconds: .seconds(1)))) { !clients.awaitsProgress }
            // Under a tiny memory limit watches catch up slowly, so extend the deadline as long as they advance.
            if setup.memoryLimits != nil, clients.watchPosition > position {
                end = now.after(microseconds: .seconds(5) + delayMax)
            }
        } while clients.awaitsProgress && now < end
        guard clients.awaitsProgress else { return }
        fail("service", "a watch on an idle cluster got no response to a progress request")
    }

    /// Checks that every watch with `progress_notify` receives periodic progress notifications (Rules.md W14).
    func awaitProgressNotifications() {
        clients.expectProgressNotification()
        // Events in the first interval suppress its notification, so allow several intervals.
        let timeout: UInt64 =
            .milliseconds(4 * setup.progressMilliseconds) + .seconds(1) + delayMax
        run(until: now.after(microseconds: timeout)) { !clients.awaitsProgressNotification }
        guard failure == nil, clients.awaitsProgressNotification else { return }
        fail("service", "a watch on an idle cluster gets no periodic progress notifications")
    }

    /// The extra latency that an election and the slowest packets can add to a request.
    var delayMax: UInt64 {
        .milliseconds(2 * setup.electionMilliseconds) + 64 * setup.network.delayMicroseconds
    }

    /// The running voters; learners are excluded because they reject most requests.
    var votingNodes: [SimulatedNode] {
        activeNodes.filter { node in
            node.process?.replica.node.membership.voters.contains(
                node.identity.member) ?? false
        }
    }

    private static func probeRequests(_ node: SimulatedNode) -> ArraySlice<Request> {
        let key = Array("asked \(node.name)".utf8)
        let put = Put(key, Array("put".utf8))
        var local = RangeRead(KeySpan(key))
        local.serializable = true
        return [
            .put(put), .txn(Txn(success: [.put(put)])), .range(RangeRead(KeySpan(key))),
            .range(local), .leaseGrant(id: 0, ttl: 60),
        ]
    }

    /// Sends the requests sequentially; a granted lease is then renewed and revoked.
    private func probe(
        _ node: SimulatedNode, _ requests: ArraySlice<Request>, _ done: @escaping () -> Void
    ) {
        guard let request = requests.first else { return done() }
        let requestedAt = now
        var timeout: UInt64 = .seconds(2) + delayMax
        // A read may queue behind a read index request that a faulty link dropped, until that is repeated.
        if case .range(let read) = request, !read.serializable, let fault = node.lastLinkFault {
            let backoff: UInt64 = .milliseconds(ReplicaLimits.readRetryMillisecondsMax)
            timeout += fault.after(microseconds: backoff).since(now)
        }
        clients.run(ClientGroup.prober, node.machine, request, timeout: timeout) { [self] outcome in
            guard case .answered(_, let response) = outcome else {
                // A previously partitioned member may still cause one leader change, so retry. Do not retry a
                // revocation: the first attempt may already have removed the lease.
                let hasLeader = nodes.contains { $0.process?.replica.isLeading ?? false }
                if !hasLeader || lastElectionTime.after(microseconds: delayMax) > requestedAt {
                    if case .leaseRevoke = request { return done() }
                    return probe(node, requests, done)
                }
                return fail(
                    "service",
                    "all faults are healed, but \(node.name) failed \(request.method): \(outcome)")
            }
            var rest = requests.dropFirst()
            if case .leaseGrant(let id, _) = response.body {
                rest += [.leaseKeepAlive(id: id), .leaseRevoke(id: id)]
            }
            probe(node, rest, done)
        }
    }
}
