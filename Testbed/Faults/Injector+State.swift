// Injector+State.swift: the faults of stored state: compact, restore, expire, rival and token.
// Belongs here: their steps and proofs. Never here: the requests (Administrator.swift).

import Etcd
import SimulationShared

extension Injector {
    private static let scratchKey: Bytes = "martlet-testbed"

    func compact(_ fault: Fault) async throws {
        let connection = try await watch(for: fault).call.connection
        let watches = liveWatches.filter { $0.call.connection === connection }
        begin(fault, lanes: [connection.client.lane])
        try await proxy.pausing {
            connection.reset()
            try await changeKeys(of: watches)
            // The compacted revision itself can still be watched, so it must not change a watched key.
            try await cluster.admin.put(Self.scratchKey)
            let revision = try await cluster.admin.delete(Self.scratchKey)
            try await cluster.admin.compact(to: revision)
            fault.proof =
                "compacted to revision \(revision) while a disconnected watch needed \(watches[0].delivered + 1)"
        }
    }

    /// The minimum number of revisions that a restore rolls back.
    private static let lostRevisions = 20

    func restore(_ fault: Fault) async throws {
        let bounds = try await watch(for: fault).bounds
        begin(fault, lanes: cluster.members.map { $0.index })
        try await cluster.backUp()
        var before: Int64 = 0
        for _ in 1...Self.lostRevisions { before = try await cluster.admin.touch(bounds).revision }
        _ = try await find("watch that followed the changes") {
            liveWatches.first { $0.bounds == bounds && $0.delivered >= before }
        }
        let watches = liveWatches
        try await proxy.pausing {
            for member in cluster.members { proxy.refuse(for: member) }
            try await cluster.restore()
            for client in proxy.clients { client.watches.revisionsRolledBack() }
            let after = try await changeKeys(of: watches.filter { $0.bounds == bounds })
            fault.proof = "restored all members: the revision went from \(before) to \(after)"
            try await restart(cluster.members)
        }
    }

    func expire(_ fault: Fault) async throws {
        let prefersLock = [.lock, .campaign].contains(fault.event) || fault.count == 0
        let (client, lease) = try await find(prefersLock && fault.count > 0 ? "lock" : "lease") {
            for client in clients(for: fault) {
                let held = prefersLock ? client.locks.newestLease : nil
                let other = prefersLock && fault.count > 0 ? nil : client.leases.newest
                if let lease = held ?? other { return (client, lease) }
            }
            return nil
        }
        begin(fault, lanes: [client.lane])
        try await revoke(lease, of: client)
        fault.proof = "ended lease \(String(lease, radix: 16))"
    }

    /// Simulates expiry: a client cannot distinguish a revoked lease from one that expired while it was paused.
    private func revoke(_ lease: Int64, of client: Client) async throws {
        client.leases.willRevoke(lease)
        try await proxy.pausing {
            guard let revision = try await cluster.admin.revoke(lease) else {
                throw Miss(reason: "lease \(String(lease, radix: 16)) had ended already")
            }
            for client in proxy.clients { client.locks.revoked(lease, at: revision) }
        }
    }

    private static func rivalKey(of lock: LockKey?) -> Bytes? {
        lock?.queue.map { Bytes($0 + "testbed".utf8) }
    }

    /// Arranges for a competing key to be queued ahead of the next lock or election request.
    func armRival(_ fault: Fault) {
        fault.call = nil
        interception = { [self] call in
            guard let key = Self.rivalKey(of: call.lock) else { return false }
            begin(fault, lanes: [call.connection.client.lane])
            try await cluster.admin.put(key)
            fault.call = call
            return true
        }
    }

    func rival(_ fault: Fault) async throws {
        let call = try await find("lock or election with a queue of candidates") { fault.call }
        guard let lock = call.lock, let key = Self.rivalKey(of: lock) else { return }
        let client = call.connection.client
        do {
            _ = try await find("candidate that waited") {
                client.locks.newestLease == lock.lease ? lock : nil
            }
            try await sleep(microseconds: fault.duration ?? .milliseconds(500))
            try await revoke(lock.lease, of: client)
            fault.proof = "ended the lease of \(lock.key.text) while it waited behind a rival"
        } catch let miss as Miss {
            fault.failure = miss.reason
        }
        try await cluster.admin.delete(key)
    }

    func invalidateTokens(_ fault: Fault) async throws {
        begin(fault, lanes: clients(for: fault).prefix(1).map { $0.lane })
        try await cluster.admin.invalidateTokens()
        // A watch keeps the token with which it began, so its client needs a token only when it reconnects.
        for watch in liveWatches.suffix(1) { try await disconnect(watch.call.connection) }
        fault.isInEffect = true
        fault.proof = try await find("request that needed a token") {
            for client in proxy.clients {
                if client.logins.lastRefusal > fault.began {
                    return "a member refused the token of \(client.name)"
                }
                if client.logins.lastLogin > fault.began {
                    return
                        "invalidated the token of \(client.name), which logged in again before using it"
                }
            }
            return nil
        }
    }
}
