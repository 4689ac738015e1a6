// Injector+Races.swift: the faults that hold back a request, and act in the window before it arrives.
// Belongs here: race, conflict, and the loss of a lock. Never here: finding the windows (Checks/).

import Etcd
import SimulationShared

extension Injector {
    /// Changes a key after the program has listed it or has stopped watching it, and before its next page or watch.
    func race(_ fault: Fault, before call: Call) async throws {
        // The testbed cannot write without a quorum, and a restore would undo its write.
        if journal.isFaultActive, active?.kind == .quorum || active?.kind == .restore { return }
        guard let window = program.watches.window(before: call, since: fault.began) else { return }
        let wasHit = fault.proof != nil
        defer { if !wasHit, fault.proof != nil { idleSince = .now } }
        switch window {
        case .closed(let bounds):
            fault.proof = fault.proof ?? "the watch of \(bounds.text) left no window for a write"
            journal.pass(.watchGap, under: fault)
        // A program that watches again after each event would otherwise never come to rest.
        case .open(let bounds, let view)
        where raced.count < Self.targetsMax && raced.insert(bounds).inserted:
            if let (key, revision) = view.pages?.change, view.pages?.isChangeSeen == false,
                bounds.contains(key)
            {
                fault.proof = "changed \(key.text) between two pages of a list"
                return program.watches.expectOfNextWatch(
                    key, at: revision, in: bounds, after: view, fault)
            }
            let (key, revision) = try await change(
                view.bounds.covers(bounds) ? bounds : view.bounds)
            fault.proof = "changed \(key.text) just before the program watched it"
            program.watches.expectOfNextWatch(key, at: revision, in: bounds, after: view, fault)
        // The change is judged only if a watch follows. Pinned pages get one too, since their headers are not pinned.
        case .betweenPages(let earlier, let list)
        where fault.pageChangeCount < Self.targetsMax && !raced.contains(list.bounds):
            fault.pageChangeCount += 1
            if let (key, revision) = try await changeExistingKey(in: earlier) {
                program.watches.changed(key, at: revision, betweenPagesOf: list)
            }
        case .open, .betweenPages: break
        }
    }

    /// Arranges for a key to change between the program's read of it and its write.
    func armConflict(_ fault: Fault) {
        interception = { [self] call in
            guard program.locks.held(for: call).isEmpty,
                let key = program.updates.updatedKey(of: call)
            else { return false }
            begin(fault, lanes: [call.client.lane])
            let revision = try await change(KeyBounds(start: key, end: .single)).revision
            program.updates.changed(key, at: revision, before: call)
            fault.proof = "changed \(key.text) between the program's read and its write"
            return true
        }
    }

    /// Ends the leases of the program's locks, just before a guarded write if one comes, and lets a rival take them.
    func expireLocks(_ fault: Fault) async throws {
        let locks = program.locks
        interception = { [self] call in
            guard locks.isGuarded(call) || locks.isBareRelease(call) else { return false }
            locks.willDelay(call)
            return try await take(locks.held(for: call), fault, "just before a \(call.name)")
        }
        // A test that asks for the fault relies on the lease having ended when it continues.
        try await wait(atMost: fault.count == 0 ? 0 : journal.grace / 3) { fault.proof != nil }
        if fault.count > 0 {
            _ = try await find("lock") { fault.proof ?? locks.held().first?.key.text }
        }
        try await disarm()
        if fault.proof == nil, try await !take(locks.held(), fault, "while it was held") {
            throw Miss(reason: "the program had released its lock")
        }
        try await wait(atMost: journal.grace / 3) { locks.takenOver.isEmpty }
        locks.takenOver = []
        try await cluster.admin.deleteCreatedKeys()
    }

    /// Returns whether any of the locks still existed.
    private func take(_ locks: [LockKey], _ fault: Fault, _ when: String) async throws -> Bool {
        begin(fault, lanes: proxy.clients.suffix(1).map { $0.lane })
        var lost: [LockKey] = []
        try await proxy.pausing {
            // Candidates that wait go first, or the end of the holder's lease would let them in.
            for lock in locks.suffix(Self.targetsMax).reversed() {
                // The newest lock counts even if its lease has expired, since the program has not released it.
                guard try await revoke(lock.lease) || lock.lease == locks.last?.lease else {
                    continue
                }
                lost.append(lock)
                if lock.queue == nil, fault.count > 0,
                    try await cluster.admin.create(lock.key) != nil
                {
                    program.locks.takenOver.insert(lock.key)
                }
            }
        }
        fault.proof = lost.last.map { "ended the lease of \($0.key.text) \(when)" }
        return fault.proof != nil
    }
}
