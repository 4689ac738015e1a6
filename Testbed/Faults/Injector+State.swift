// Injector+State.swift: the faults of stored state: compact, restore, expire, rival and token.
// Belongs here: their steps and proofs. Never here: the requests (Administrator.swift).

import Etcd
import Formatting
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
            let revision = try await compactNow()
            fault.proof =
                "compacted to revision \(revision) while a disconnected watch needed \(watches[0].delivered + 1)"
            armCompaction(fault, of: watches.map { $0.bounds }, after: revision)
        }
        try await wait(atMost: journal.grace / 3) { interception == nil && interceptedCount == 0 }
    }

    /// Creates and deletes the scratch key, and returns the new revision.
    @discardableResult
    private func advanceRevision() async throws -> Int64 {
        try await cluster.admin.put(Self.scratchKey)
        return try await cluster.admin.delete(Self.scratchKey)
    }

    /// Compacts the whole history, and returns the revision.
    private func compactNow() async throws -> Int64 {
        // The compacted revision itself can still be watched, so it must not change a watched key.
        let revision = try await advanceRevision()
        if !program.views.isEmpty { _ = try await history.update(from: cluster.admin) }
        try await cluster.admin.compact(to: revision)
        return revision
    }

    /// Compacts again just before the next watch, if the program has avoided the error by listing first.
    private func armCompaction(_ fault: Fault, of ranges: [KeyBounds], after compacted: Int64) {
        interception = { [self] call in
            guard call.method == .watch,
                case .create(let watch) = WatchRequest(valid: call.request),
                ranges.contains(watch.bounds)
            else { return false }
            guard watch.startRevision >= compacted else { return true }
            program.watches.dropLearnedChanges()
            let list = WatchWindows.View(
                bounds: watch.bounds, revision: watch.startRevision - 1, client: call.client,
                isList: true)
            try await changeViewedKeys()
            let (key, changed) = try await change(watch.bounds)
            let revision = try await compactNow()
            program.watches.expectOfNextWatch(
                key, at: changed, in: watch.bounds, after: list, fault)
            fault.proof =
                "compacted to revision \(revision) just before a watch from \(watch.startRevision)"
            return true
        }
    }

    /// The number of changes to watched keys that a restore rolls back.
    private static let lostChanges = 20
    /// The number of changes to the scratch key before those; more than the testbed makes after the restore.
    private static let scratchChanges = 20

    func restore(_ fault: Fault) async throws {
        let bounds = try await watch(for: fault).bounds
        begin(fault, lanes: cluster.members.map { $0.index })
        try await cluster.backUp()
        // A client may have handled only the first lost change. It cannot detect a restore after which the cluster
        // has reached that revision again, so the changes begin above the revisions that the testbed will reuse.
        if !bounds.contains(Self.scratchKey) {
            for _ in 1...Self.scratchChanges / 2 { try await advanceRevision() }
        }
        let first = try await cluster.admin.touch(bounds, value: testKeys.firstValue).revision
        var before = first
        for _ in 2...Self.lostChanges {
            before = try await cluster.admin.touch(bounds, value: testKeys.firstValue).revision
        }
        _ = try await find("watch that followed the changes") {
            liveWatches.first { $0.bounds == bounds && $0.delivered >= before }
        }
        let watches = liveWatches
        try await proxy.pausing {
            for member in cluster.members { proxy.refuse(for: member) }
            history.invalidate()
            try await cluster.restore()
            history.invalidate()
            program.leaders.excuse()
            program.watches.revisionsRolledBack(firstLost: first)
            let after = try await changeKeys(of: watches.filter { $0.bounds == bounds })
            fault.proof = "restored all members: the revision went from \(before) to \(after)"
            try await restart(cluster.members)
        }
    }

    func expire(_ fault: Fault) async throws {
        if [.lock, .campaign].contains(fault.event)
            || fault.count == 0 && !program.locks.held().isEmpty
        {
            return try await expireLocks(fault)
        }
        let lane = try await find("lease") { program.leases.current.last?.connection.client.lane }
        begin(fault, lanes: [lane])
        var ended: [String] = []
        try await proxy.pausing {
            // A test that asks for the fault means one lease, and a scenario tests them all.
            let leases = program.leases.current.sorted { $0.renewed < $1.renewed }
            for lease in leases.suffix(fault.isRequested ? 1 : Self.targetsMax)
            where try await revoke(lease.id) {
                ended.append(lease.name)
            }
        }
        guard let first = ended.first else { throw Miss(reason: "the lease had ended already") }
        fault.proof = "ended \(ended.count == 1 ? first : Units.count(ended.count, "lease"))"
    }

    /// Simulates expiry, which a client cannot tell from a revocation; returns whether the lease existed.
    func revoke(_ lease: Int64) async throws -> Bool {
        program.leases.willRevoke(lease)
        program.leaders.excuse()
        var revision: Int64?
        try await proxy.pausing {
            revision = try await cluster.admin.revoke(lease)
            program.locks.ended(lease, at: revision ?? 0)
        }
        return revision != nil
    }

    private static func rivalKey(of lock: LockKey?) -> Bytes? {
        lock?.queue.map { Bytes($0 + "testbed".utf8) }
    }

    /// Arranges for a competing key to be queued ahead of the next lock or election request.
    func armRival(_ fault: Fault) {
        fault.call = nil
        interception = { [self] call in
            guard let key = Self.rivalKey(of: call.lock) else { return false }
            begin(fault, lanes: [call.client.lane])
            try await cluster.admin.put(key)
            fault.call = call
            return true
        }
    }

    func rival(_ fault: Fault) async throws {
        let call = try await find("lock or election with a queue of candidates") { fault.call }
        guard let lock = call.lock, let key = Self.rivalKey(of: lock) else { return }
        do {
            _ = try await find("candidate that waited") {
                program.locks.held().first { $0.key == lock.key }
            }
            try await sleep(microseconds: fault.duration ?? .milliseconds(500))
            guard try await revoke(lock.lease) else {
                throw Miss(reason: "the candidate's lease had ended already")
            }
            fault.proof = "ended the lease of \(lock.key.text) while it waited behind a rival"
        } catch let miss as Miss {
            fault.failure = miss.reason
        }
        try await cluster.admin.delete(key)
    }

    func invalidateTokens(_ fault: Fault) async throws {
        begin(fault, lanes: proxy.clients.suffix(1).map { $0.lane })
        let endsLeases = fault.event == .keepalive || fault.event == .lease
        try await proxy.pausing {
            try await cluster.admin.invalidateTokens()
            for lease in program.leases.current.suffix(Self.targetsMax) where endsLeases {
                _ = try await revoke(lease.id)
            }
        }
        let invalidated = Moment.now
        // A watch keeps the token with which it began, so its client needs a token only when it reconnects.
        for watch in liveWatches.suffix(1) where !endsLeases {
            try await disconnect(watch.call.connection)
        }
        fault.isInEffect = true
        fault.proof = try await find("request that needed a token") {
            if program.logins.lastRefusal > fault.began {
                return "a member refused the program's token"
            }
            return program.logins.lastLogin > invalidated
                ? "invalidated the token, and the program logged in again before using it" : nil
        }
    }
}
