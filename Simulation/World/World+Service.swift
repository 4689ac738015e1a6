// World+Service.swift: a healed cluster answers at once, whichever member is asked for whatever.
// Belongs here: what is asked, and how long an answer may take. Never here: whether it is right (Checkers/).
// Why: while things break, a call without an answer proves nothing. So an answer that is lost in the servers
// themselves, or refused without a reason, shows only here.

import Raft

@testable import Member

extension World {
    /// Asks every voter for one of everything; each question has to be answered at the first attempt.
    ///
    /// But for one before them: it may come before the ports are open, or find out that a connection is broken.
    func probeEveryMember() {
        let voters = votingNodes
        var left = voters.count
        for node in voters {
            writeUntilSuccess([node.machine]) { [self] in probe(node, Self.probeRequests(node)) { left -= 1 } }
        }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { left == 0 }
        guard failure == nil, left > 0 else { return }
        fail("service", "\(left) members do not serve after all faults were healed")
    }

    /// A client reads all keys: what calls of unknown outcome did shows in their revisions.
    func readEverything() {
        guard let node = votingNodes.first else { return }
        var isRead = false
        probe(node, [.range(RangeRead(.everything))]) { isRead = true }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { isRead }
        guard failure == nil, !isRead else { return }
        fail("service", "\(node.name) does not serve after all faults were healed")
    }

    /// Waits while leases end, and then asks of each that was ever granted how long it has yet: those without keys
    /// leave no other trace.
    ///
    /// One more outlives them all: of that one less has to be left by then.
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
            guard case .leaseGrant(let id, _)? = operation.completion?.response.body else { return nil }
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

    /// More than any wait for the leases of clients takes.
    private static let longLeaseSeconds: Int64 = 60

    /// Every watch has caught up by now, and is to be told so.
    func checkWatchProgress() {
        var end = now.after(microseconds: .seconds(5) + delayMax)
        repeat {
            let position = clients.watchPosition
            // A member that lags does not answer for a watch that is ahead of it: clients repeat the question (W15).
            clients.requestProgress(reaching: finalRevision)
            run(until: min(end, now.after(microseconds: .seconds(1)))) { !clients.awaitsProgress }
            // With the simulator's tiny memory limits, watches catch up by a few revisions at a time.
            if setup.memoryLimits != nil, clients.watchPosition > position {
                end = now.after(microseconds: .seconds(5) + delayMax)
            }
        } while clients.awaitsProgress && now < end
        guard clients.awaitsProgress else { return }
        fail("service", "a watch on an idle cluster got no response to a progress request")
    }

    /// Watches that want that are told the same from time to time, though nobody asks (W14).
    func awaitProgressNotifications() {
        clients.expectProgressNotification()
        // In the first interval they may have had events.
        let timeout: UInt64 =
            .milliseconds(4 * setup.progressMilliseconds) + .seconds(1) + delayMax
        run(until: now.after(microseconds: timeout)) { !clients.awaitsProgressNotification }
        guard failure == nil, clients.awaitsProgressNotification else { return }
        fail("service", "a watch on an idle cluster gets no periodic progress notifications")
    }

    /// What an election and the slowest packets add to anything.
    var delayMax: UInt64 {
        .milliseconds(2 * setup.electionMilliseconds) + 64 * setup.network.delayMicroseconds
    }

    /// Those that clients may ask for anything: a learner answers little.
    var votingNodes: [SimulatedNode] {
        activeNodes.filter { node in
            node.process?.replica.node.membership.voters.contains(
                MemberID(node.identity.memberID)) ?? false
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

    /// Asks one question after the other; a lease that is granted is renewed and revoked.
    private func probe(
        _ node: SimulatedNode, _ requests: ArraySlice<Request>, _ done: @escaping () -> Void
    ) {
        guard let request = requests.first else { return done() }
        let requestedAt = now
        clients.run(
            ClientGroup.prober, node.machine, request, timeout: .seconds(2) + delayMax
        ) { [self] outcome in
            guard case .answered(_, let response) = outcome else {
                // Leadership may still move once, by what one that was cut off says. An end that was asked for twice
                // would find nothing.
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
