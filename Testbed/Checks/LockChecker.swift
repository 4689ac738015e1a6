// LockChecker.swift: checks that a program does not act as the holder after it has lost a lock or an election.
// Belongs here: lock keys, and the keys that are written under them. Never here: recognizing locks (Call+Keys.swift).

import Calls
import Etcd
import SimulationShared

final class LockChecker: Checker {
    private final class Lock {
        let name: LockKey
        let client: Client
        let since = Moment.now
        var loss: (time: Moment, revision: Int64)?
        /// When a write was first refused after the loss; the program may still repeat it without its condition.
        var fencedAt: Moment?
        var isJudged = false
        /// When the program last renewed the lease, or compared the key.
        var usedAt = Moment.now
        /// The keys that the program has read since it asked for the lock.
        var readKeys: Set<Bytes> = []

        init(_ name: LockKey, _ client: Client) {
            self.name = name
            self.client = client
        }

        /// Whether the program had given up a lost key, and queued for the same lock with this one.
        func replaces(_ lost: Lock) -> Bool {
            loss == nil && lost.loss != nil && name.queue != nil && name.queue == lost.name.queue
                && lost.usedAt < since && client.mayContinue(lost.client, from: lost.since)
        }
    }

    /// Bounds the cost of each request.
    private static let locksMax = 200

    private let journal: Journal
    /// Oldest first.
    private var locks: [Lock] = []
    /// How often each key was written without a lock; a single write may be its initialization.
    private var unlockedWrites: [Bytes: Int] = [:]
    private var hasWrittenUnderLock = false
    /// The keys that were read, compared or released after their creation, which a registration rarely is.
    private var provenLocks: Set<Bytes> = []
    /// The keys whose writes have proved to be fenced.
    private var fencedKeys: Set<Bytes> = []
    /// A lost lock without guarded writes; it may be a registration, which the program has to restore.
    private var givenUp: (lock: Lock, time: Moment)?
    /// The write that the testbed has delayed until these locks were lost.
    private var delayed: (call: Call, locks: [Lock])?
    /// The lock keys that the testbed holds as a rival.
    var takenOver: Set<Bytes> = []

    init(_ journal: Journal) { self.journal = journal }

    /// The lock keys that exist, of the whole program or of the process that makes a call.
    func held(for call: Call? = nil) -> [LockKey] {
        (call.map(locks(of:)) ?? locks).filter { $0.loss == nil }.map { $0.name }
    }

    private func locks(of call: Call) -> [Lock] {
        locks.filter { call.client.mayContinue($0.client, from: $0.since) }
    }

    var expectations: [Expectation] {
        var lost = locks.filter { $0.loss != nil && !$0.isJudged }
        if let givenUp { lost.insert(givenUp.lock, at: 0) }
        return lost.map {
            Expectation(
                rule: .writeWithoutLock, action: "react to the loss of \($0.name.key.text)",
                isOptional: $0.fencedAt != nil)
        }
    }

    /// Whether a call writes a key that a lock probably protects, and that has not been tested.
    func isGuarded(_ call: Call) -> Bool {
        let tested = call.txn?.compare.isEmpty == true ? [] : fencedKeys
        return !held(for: call).isEmpty && !tested.isSuperset(of: guardedKeys(of: call))
    }

    /// Whether a call releases a lock under which no write is left to test.
    func isBareRelease(_ call: Call) -> Bool {
        (!hasWrittenUnderLock || !fencedKeys.isEmpty)
            && held(for: call).contains { $0.queue == nil && call.deletes($0.key) }
    }

    /// The keys that a call writes, other than those of locks.
    private func dataKeys(of call: Call) -> [Bytes] {
        guard call.lock == nil else { return [] }
        return call.writtenKeys.filter { key in
            !takenOver.contains(key) && !locks.contains { $0.name.key == key }
        }
    }

    private func guardedKeys(of call: Call) -> [Bytes] {
        dataKeys(of: call).filter { key in
            !isIndependent(key, in: call) || locks.contains { $0.readKeys.contains(key) }
        }
    }

    /// Whether a key is also written without any lock, or has a lease of its own, as a registration does.
    private func isIndependent(_ key: Bytes, in call: Call) -> Bool {
        let lease = call.txn?.puts.first { $0.key == key }?.lease ?? 0
        return unlockedWrites[key, default: 0] > 1
            || lease != 0 && !locks.contains { $0.name.lease == lease }
    }

    func willDelay(_ call: Call) { delayed = (call, locks(of: call)) }

    func ended(_ lease: Int64, at revision: Int64) {
        for lock in locks where lock.name.lease == lease {
            lock.loss = lock.loss ?? (.now, revision)
        }
    }

    func forget() {
        locks = []
        unlockedWrites = [:]
        hasWrittenUnderLock = false
        delayed = nil
        takenOver = []
        fencedKeys = []
        provenLocks = []
        givenUp = nil
    }

    // MARK: observing

    func observe(_ observation: Observation) {
        if case .request(let call, _) = observation {
            let leases = call.leases
            for lock in locks where leases.contains(lock.name.lease) || call.compares(lock.name.key)
            {
                lock.usedAt = .now
            }
        }
        switch (observation, observation.call.method) {
        case (.request(let call, _), _) where call.lock != nil:
            if let lock = call.lock {
                journal.test.lockNames.insert(lock.queue.map { Bytes($0) } ?? lock.key)
            }
            campaigned(in: call)
            // The lock and election services create the key at once, but respond only when it is the oldest.
            if call.txn == nil { acquire(in: call) }
        case (.ended(let call, let ending), .lock), (.ended(let call, let ending), .campaign):
            if ending != .status(.ok), let lock = call.lock { release { $0.key == lock.key } }
        case (.request(let call, _), .unlock), (.request(let call, _), .resign):
            let key = call.releasedKey
            release { $0.key == key }
        case (.request(_, let message), .leaseRevoke):
            let id = LeaseRevokeRequest(valid: message)?.id
            release { $0.lease == id }
        case (.response(_, let message), .leaseKeepAlive):
            if let response = ReceivedLeaseResponse(valid: message), response.ttl <= 0 {
                ended(response.id, at: response.revision)
            }
        case (.ended(let call, .status(EtcdError.leaseNotFound.status)), _)
        where call === delayed?.call:
            fenced(call, after: lostLocks(of: call))
        default: break
        }
    }

    private func campaigned(in call: Call) {
        let lost = locks(of: call).filter { $0.loss != nil }.map { $0.name.key }
        release { lost.contains($0.key) }
        if givenUp.take() != nil { journal.pass(.writeWithoutLock) }
    }

    private func acquire(in call: Call) {
        guard let name = call.lock else { return }
        locks =
            locks.suffix(Self.locksMax).filter { $0.name.key != name.key } + [
                Lock(name, call.client)
            ]
        journal.test.features.insert(.locks)
    }

    private func release(where isReleased: (LockKey) -> Bool) {
        // A program that does write under its lock has only been lucky if no write followed the loss.
        if !hasWrittenUnderLock,
            let lock = locks.first(where: { $0.loss != nil && isReleased($0.name) })
        {
            givenUp = (lock, .now)
        }
        let released = locks.filter { isReleased($0.name) }
        // A candidate that loses its place in the queue has no write to fence, if it gives up instead of leading.
        if journal.cause?.kind == .rival, released.contains(where: { $0.loss != nil }) {
            journal.pass(.writeWithoutLock)
        }
        locks.removeAll { lock in released.contains { $0 === lock || $0.replaces(lock) } }
    }

    func observe(_ execution: Execution, of call: Call) {
        checkTakenOver(execution, of: call)
        if call.lock != nil {
            if execution.succeeded { acquire(in: call) }
            return
        }
        for key in locks.map({ $0.name.key }) + takenOver
        where execution.read(key) || call.compares(key)
            || call.deletes(key) && held().contains(where: { $0.key == key })
        {
            provenLocks.insert(key)
        }
        let own = locks(of: call)
        let keys = guardedKeys(of: call)
        let lost = lostLocks(of: call)
        for case (.range(let request), _) in execution.steps {
            own.last?.readKeys.insert(request.key)
        }
        if own.isEmpty, lost.isEmpty {
            for key in keys { unlockedWrites[key, default: 0] += 1 }
        } else if !dataKeys(of: call).isEmpty {
            hasWrittenUnderLock = true
            // A transaction may record in its failure branch that it was refused.
            let wasRefused =
                !execution.succeeded && call.txn?.success.contains { $0.isWrite } == true
            if !wasRefused, let key = keys.first(where: execution.wrote) {
                wrote(key, at: execution.revision, in: call, after: lost)
            } else if !keys.isEmpty {
                fenced(call, after: lost)
            }
        }
        if call === delayed?.call { delayed = nil }
        // Deleting the lock key counts as a release, even if the condition failed because the lock was lost.
        release { call.deletes($0.key) }
    }

    /// The locks that the caller has lost; empty if it still has any.
    private func lostLocks(of call: Call) -> [Lock] {
        if let delayed, call === delayed.call { return delayed.locks.filter { $0.loss != nil } }
        return held(for: call).isEmpty ? locks(of: call) : []
    }

    private func fenced(_ call: Call, after lost: [Lock]) {
        guard !lost.isEmpty else { return }
        let needsRival = call.txn?.compare.allSatisfy { condition in
            (condition.result != .equal || condition.target == .version) && takenOver.isEmpty
                && lost.contains { $0.name.key == condition.key && $0.name.queue == nil }
        }
        if needsRival == true, call.leases.isEmpty {
            journal.leaveUndecided(
                .writeWithoutLock,
                "a write required only that the lock exists, which `expire after lock` tests")
        }
        journal.pass(.writeWithoutLock)
        fencedKeys.formUnion(call.writtenKeys)
        for lock in lost { lock.fencedAt = lock.fencedAt ?? .now }
    }

    private func wrote(_ key: Bytes, at revision: Int64, in call: Call, after lost: [Lock]) {
        guard let lock = lost.last(where: { call.compares($0.name.key) }) ?? lost.last,
            let loss = lock.loss, revision > loss.revision
        else { return }
        let isWeakFence = call.compares(lock.name.key)
        // A compare-and-swap is safe without the lock, and another key may hold a fencing token.
        if call.swaps(key) || call.boundsModRevision(of: key, writtenAt: revision) {
            return fenced(call, after: lost)
        }
        let conditions = call.txn?.compare ?? []
        guard isWeakFence || conditions.allSatisfy({ $0.key == key && $0.target != .value }) else {
            return journal.leaveUndecided(
                .writeWithoutLock,
                "a write to \(key.text) had a condition that may be a fencing token"
            )
        }
        let how =
            !conditions.isEmpty
            ? "with a condition that does not prove ownership" : "without a condition"
        let isUpdate =
            lock.readKeys.contains(key)
            && (lock.name.queue != nil || provenLocks.contains(lock.name.key))
            && !isIndependent(key, in: call)
            && (call.client.descends(from: lock.client) || !lock.client.isAlive)
        var evidence = [
            "At \(loss.time.text) its lease ended, which deleted \(lock.name.key.text).",
            "At \(Moment.now.text) it wrote \(key.text) \(how), at revision \(revision).",
        ]
        if !isWeakFence {
            evidence.append(
                isUpdate
                    ? "It had read that key under the lock."
                    : "The testbed cannot tell whether the lock is meant to protect this key.")
        }
        journal.report(
            .writeWithoutLock, in: call.client, evidence, isSuspicion: !isWeakFence && !isUpdate)
        locks.removeAll { $0.loss != nil }
    }

    private func checkTakenOver(_ execution: Execution, of call: Call) {
        for key in takenOver where call.writtenKeys.contains(key) {
            guard execution.wrote(key) else {
                if call.lock == nil { journal.pass(.rivalEvicted) }
                continue
            }
            let isDelete = call.deletes(key)
            let evidence = [
                "Its lease ended, and the testbed took the lock \(key.text).",
                "At \(Moment.now.text) it \(isDelete ? "deleted" : "overwrote") that key.",
            ]
            // A key that was created like a lock may be a registration, which only its owner writes.
            journal.report(
                .rivalEvicted, in: call.client, evidence,
                isSuspicion: !isDelete || !provenLocks.contains(key) && call !== delayed?.call)
            takenOver.remove(key)
        }
    }

    func evaluate() {
        for lock in locks where !lock.isJudged {
            lock.isJudged = lock.fencedAt?.age ?? 0 > journal.grace / 3
            guard lock.fencedAt == nil, let loss = lock.loss, journal.isOverdue(since: loss.time)
            else { continue }
            lock.isJudged = true
            if locks.contains(where: { $0.replaces(lock) }) { continue }
            journal.leaveUndecided(
                .writeWithoutLock, "the program did not react to the loss of \(lock.name.key.text)")
        }
        guard let (lock, time) = givenUp, journal.isOverdue(since: time) else { return }
        givenUp = nil
        journal.leaveUndecided(
            .writeWithoutLock, "the program did not ask for \(lock.name.key.text) again")
    }
}
