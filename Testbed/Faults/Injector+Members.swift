// Injector+Members.swift: the faults of members: kill, freeze, partition and quorum.
// Belongs here: their steps and proofs. Never here: healing, which follows every fault (Injector.swift).

import Formatting
import SimulationShared

extension Injector {
    private func connections(to member: Member) -> [Connection] {
        proxy.connections.filter { $0.member === member }
    }

    private func watches(on member: Member) -> [Watch] {
        liveWatches.filter { $0.call.connection.member === member }
    }

    /// Restarts killed members, and accepts connections for them again.
    func restart(_ members: [Member]) async throws {
        try await cluster.heal()
        for member in members { try await proxy.listen(for: member) }
    }

    func kill(_ fault: Fault) async throws {
        let member = try await member(for: fault)
        let (connections, watches) = (connections(to: member), watches(on: member))
        begin(fault, lanes: [member.index])
        fault.proof =
            "killed \(member.name), which had \(Units.count(connections.count, "connection"))"
        try await proxy.pausing {
            proxy.refuse(for: member)
            interruptLeases(on: connections)
            try await member.kill()
            try await changeKeys(of: watches)
        }
        try await sleep(microseconds: fault.duration ?? .seconds(1))
        try await restart([member])
    }

    func freeze(_ fault: Fault) async throws {
        let member = try await member(for: fault)
        begin(fault, lanes: [member.index])
        try await member.freeze()
        let connections = connections(to: member)
        fault.proof =
            "froze \(member.name), which had \(Units.count(connections.count, "connection"))"
        interruptLeases(on: connections)
        try await changeKeys(of: watches(on: member))
        try await awaitDetection(of: fault, on: connections) {}
    }

    func partition(_ fault: Fault) async throws {
        let member = try await member(for: fault)
        let (connections, watches) = (connections(to: member), watches(on: member))
        begin(fault, lanes: [member.index])
        cluster.isolate(member)
        try await changeKeys(of: watches)
        try await awaitLeaderLoss(on: member, interrupting: connections)
        fault.proof = "partitioned \(member.name), which then had no leader"
        func stuck() -> [(Connection, [String])] {
            connections.compactMap { connection in
                connection.client.watches.stuckWatch(on: connection).flatMap {
                    $0.watch.call.requiresLeader ? nil : (connection, $0.evidence)
                }
            }
        }
        try await wait(atMost: fault.duration ?? journal.grace) {
            fault.duration == nil && fault.began.age > .seconds(2) && stuck().isEmpty
        }
        for (connection, evidence) in stuck() where fault.duration == nil {
            let end =
                "\(member.name) had no leader for \(durationText(journal.grace)), and the client kept waiting for it."
            connection.client.reporter.report(.staleWatch, evidence + [end])
        }
    }

    func loseQuorum(_ fault: Fault) async throws {
        let member = try await member(for: fault)
        let (connections, watches) = (proxy.connections, liveWatches)
        let others = cluster.members.filter { $0 !== member }
        begin(fault, lanes: others.map { $0.index })
        for other in others {
            proxy.refuse(for: other)
            try await other.kill()
        }
        try await awaitLeaderLoss(on: member, interrupting: connections)
        fault.proof = "killed the peers of \(member.name), which then had no leader"
        try await sleep(microseconds: fault.duration ?? .seconds(2))
        try await proxy.pausing {
            try await restart(others)
            // A client that has resumed on the surviving member is checked on its new watch instead.
            let broken = watches.filter { old in
                old.isBroken && !liveWatches.contains { $0.bounds == old.bounds }
            }
            try await changeKeys(of: broken + liveWatches)
        }
    }

    private func awaitLeaderLoss(on member: Member, interrupting connections: [Connection])
        async throws
    {
        interruptLeases(on: connections)
        // Repeat afterward, because a leader keeps renewing leases until it notices that it has no quorum.
        defer { interruptLeases(on: connections) }
        let isLost = try await wait(atMost: .seconds(30)) {
            await cluster.admin.isLeaderless(member)
        }
        guard isLost else { throw TestbedError("\(member.name) keeps a leader without a quorum") }
    }
}
