// Injector+Members.swift: the faults of members: kill, freeze, partition and quorum.
// Belongs here: their steps and proofs. Never here: healing, which follows every fault (Injector.swift).

import Formatting
import SimulationShared

extension Injector {
    func connections(to member: Member) -> [Connection] {
        proxy.connections.filter { $0.member === member }
    }

    private func watches(on member: Member) -> [Watch] {
        liveWatches.filter { $0.call.connection.member === member }
    }

    private func interruptLeases(on members: [Member]) {
        program.leases.interrupt { connection in members.contains { $0 === connection.member } }
    }

    /// Restarts killed members, and accepts connections for them again.
    func restart(_ members: [Member]) async throws {
        try await cluster.heal()
        for member in members { try await proxy.listen(for: member) }
    }

    func kill(_ fault: Fault) async throws {
        let member = try await member(for: fault)
        let connections = connections(to: member)
        let clients = clients(of: member, for: fault)
        let watches = watches(on: member)
        begin(fault, lanes: [member.index])
        fault.proof =
            "killed \(member.name), which had \(Units.count(connections.count, "connection"))"
        try await proxy.pausing {
            proxy.refuse(for: member)
            interruptLeases(on: [member])
            try await member.kill()
            try await changeKeys(of: watches)
        }
        try await sleep(microseconds: fault.duration ?? .seconds(1))
        try await awaitFailover(of: clients, from: member, fault)
        try await restart([member])
    }

    func freeze(_ fault: Fault) async throws {
        let member = try await member(for: fault)
        let clients = clients(of: member, for: fault)
        begin(fault, lanes: [member.index])
        try await member.freeze()
        let connections = connections(to: member)
        fault.proof =
            "froze \(member.name), which had \(Units.count(connections.count, "connection"))"
        interruptLeases(on: [member])
        try await changeKeys(of: watches(on: member))
        try await awaitDetection(of: fault, on: { self.connections(to: member) })
        try await awaitFailover(of: clients, from: member, fault)
    }

    func partition(_ fault: Fault) async throws {
        let member = try await member(for: fault)
        let watches = watches(on: member)
        let clients = clients(of: member, for: fault)
        begin(fault, lanes: [member.index])
        cluster.isolate(member)
        try await changeKeys(of: watches)
        try await awaitLeaderLoss(on: member, interrupting: [member])
        fault.proof = "partitioned \(member.name), which then had no leader"
        if let duration = fault.duration { return try await sleep(microseconds: duration) }
        func stuck() -> [(watch: Watch, evidence: [String])] {
            program.watches.stuckWatches.filter { watch, _ in
                // A program may reopen its watch on the same member after each timeout.
                watch.call.connection.member === member && !watch.call.requiresLeader
                    && watch.end?.time.age ?? 0 < .seconds(2)
            }
        }
        try await wait(atMost: journal.grace) {
            fault.began.age > .seconds(2) && stuck().isEmpty
                // The member takes a few election timeouts to cancel the watches that require a leader.
                && !watches.contains { $0.call.requiresLeader && $0.end == nil }
        }
        if !watches.isEmpty, stuck().isEmpty { journal.pass(.staleWatch) }
        for (watch, evidence) in stuck() {
            let end =
                "\(member.name) had no leader for \(journal.graceText), and the client kept waiting for it."
            journal.report(
                .staleWatch, in: watch.call.client, evidence + [end],
                isSuspicion: journal.test.isLock(watch.bounds))
        }
        if stuck().isEmpty { try await awaitFailover(of: clients, from: member, fault) }
    }

    func loseQuorum(_ fault: Fault) async throws {
        let member = try await member(for: fault)
        let watches = liveWatches
        let others = cluster.members.filter { $0 !== member }
        begin(fault, lanes: others.map { $0.index })
        for other in others {
            proxy.refuse(for: other)
            try await other.kill()
        }
        try await awaitLeaderLoss(on: member, interrupting: cluster.members)
        fault.proof = "killed the peers of \(member.name), which then had no leader"
        try await sleep(microseconds: fault.duration ?? .seconds(2))
        try await proxy.pausing {
            try await restart(others)
            // A client that has resumed on the surviving member is checked on its new watch instead.
            let broken = watches.filter { old in
                old.isBroken
                    && !liveWatches.contains {
                        $0.bounds == old.bounds && $0.call.client === old.call.client
                    }
            }
            try await changeKeys(of: broken + liveWatches)
        }
    }

    func awaitLeaderLoss(on member: Member, interrupting members: [Member])
        async throws
    {
        interruptLeases(on: members)
        // Repeat afterward, because a leader keeps renewing leases until it notices that it has no quorum.
        defer { interruptLeases(on: members) }
        let isLost = try await wait(atMost: .seconds(30)) {
            await cluster.admin.isLeaderless(member)
        }
        guard isLost else { throw TestbedError("\(member.name) keeps a leader without a quorum") }
    }
}
