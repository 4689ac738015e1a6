// LockChecker.swift: checks that a client does not write unconditionally after it has lost a lock or an election.
// Belongs here: lock keys, and the keys that are written under them. Never here: recognizing locks (Call+Keys.swift).

import Calls
import Etcd
import EtcdResponses
import SimulationShared

final class LockChecker: Checker {
    private struct Lock {
        let lease: Int64
        let since = Moment.now
        var loss: (time: Moment, revision: Int64)?
    }

    private let reporter: Reporter
    private var locks: [Bytes: Lock] = [:]
    /// Keys that the client wrote while it had a lock key (`protected`) and while it had none (`unprotected`).
    private var protected: Set<Bytes> = []
    private var unprotected: Set<Bytes> = []

    init(_ reporter: Reporter) { self.reporter = reporter }

    /// The lease of the newest lock key that exists.
    var newestLease: Int64? {
        locks.values.filter { $0.loss == nil }.max { $0.since < $1.since }?.lease
    }

    var expectation: String? {
        lost.flatMap {
            reporter.journal.isOverdue(since: $0.time) ? nil : "notice the loss of \($0.key.text)"
        }
    }

    /// A lock that the client has lost; nil if it still has any lock.
    private var lost: (key: Bytes, time: Moment, revision: Int64)? {
        guard newestLease == nil, let (key, lock) = locks.first, let loss = lock.loss else {
            return nil
        }
        return (key, loss.time, loss.revision)
    }

    func revoked(_ lease: Int64, at revision: Int64) {
        for (key, lock) in locks where lock.lease == lease { locks[key]?.loss = (.now, revision) }
    }

    func forget() { (locks, protected, unprotected) = ([:], [], []) }

    func evaluate() {}

    private func acquire(_ lock: LockKey) {
        locks = locks.filter { $0.value.loss == nil }
        locks[lock.key] = Lock(lease: lock.lease)
    }

    func observe(_ observation: Observation) {
        switch (observation, observation.call.method) {
        // The lock and election services create the key at once, but respond only when it is the oldest.
        case (.request(let call, _), .lock), (.request(let call, _), .campaign):
            if let lock = call.lock { acquire(lock) }
        case (.ended(let call, let ending), .lock), (.ended(let call, let ending), .campaign):
            if ending != .status(.ok), let lock = call.lock { locks[lock.key] = nil }
        case (.request(_, let message), .unlock):
            if let request = UnlockRequest(valid: message) { locks[request.key] = nil }
        case (.request(_, let message), .resign):
            if let leader = ResignRequest(valid: message)?.leader { locks[leader.key] = nil }
        case (.request(_, let message), .leaseRevoke):
            let id = LeaseRevokeRequest(valid: message)?.id
            locks = locks.filter { $0.value.lease != id }
        default: break
        }
    }

    func observe(_ execution: Execution, of call: Call) {
        if let lock = call.lock {
            if execution.succeeded { acquire(lock) }
            return
        }
        // Deleting the lock key counts as a release, even if the condition failed because the lock was lost.
        for case .deleteRange(let request) in call.txn?.operations ?? [] {
            let bounds = KeyBounds(key: request.key, rangeEnd: request.rangeEnd)
            guard locks.keys.contains(where: { bounds.contains($0) }) else { continue }
            locks = locks.filter { !bounds.contains($0.key) }
            return
        }
        guard call.txn?.compare.isEmpty == true else { return }
        for step in execution.steps where step.request.isWrite {
            if case .put(let put) = step.request, put.lease != 0 { continue }
            if let key = step.request.bounds?.start { wrote(key, at: execution.revision) }
        }
    }

    private func wrote(_ key: Bytes, at revision: Int64) {
        guard !unprotected.contains(key) else { return }
        if locks.isEmpty {
            unprotected.insert(key)
        } else if let lost, revision > lost.revision {
            var evidence = [
                "At \(lost.time.text) its lease ended, which deleted \(lost.key.text) at revision \(lost.revision).",
                "At \(Moment.now.text) it wrote \(key.text) without a condition, at revision \(revision).",
            ]
            evidence.append(
                protected.contains(key)
                    ? "Before that, it had written this key only while it had the lock."
                    : "The testbed cannot tell whether the lock is meant to protect this key.")
            // A program may also write keys that the lock does not protect, such as its own status.
            reporter.report(.writeWithoutLock, evidence, isSuspicion: true)
            locks = [:]
        } else {
            protected.insert(key)
        }
    }
}
