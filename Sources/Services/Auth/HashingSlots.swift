// HashingSlots.swift: limits concurrent password hashing; each running or queued hash takes one slot.
// Belongs here: counting slots per host. Never here: the threads and their queue (ComputePool.swift).
// An unauthenticated client can request any number of hashes, so without a per-host limit it could block other logins.

internal import Member
internal import Synchronization

/// Counts the running and queued password hashes of each host; shared by all event loops.
final class HashingSlots: Sendable {
    enum Outcome: Sendable {
        case slot(HashingSlot)
        /// Another event loop is already verifying the same password.
        case alreadyInProgress
        /// All slots are taken, or half are taken and the host has used up its share.
        case full
    }

    private struct Usage {
        // Looked up by host, never iterated. Hosts without slots have no entry.
        var byHost: [String: Int] = [:]
        /// Digests of the passwords that are being compared with a stored hash.
        var digestsInProgress: Set<[UInt8]> = []
        var count = 0
    }

    private let usage = Mutex(Usage())

    /// Acquires a slot, which `HashingSlot.use` or `release` frees.
    ///
    /// - Parameter password: the `PasswordCache.digest` of a password to verify; nil for a password that is being set.
    func acquire(for host: String, comparing password: [UInt8]? = nil) -> Outcome {
        usage.withLock { usage -> Outcome in
            if let password, usage.digestsInProgress.contains(password) {
                return .alreadyInProgress
            }
            let count = usage.byHost[host, default: 0]
            // A host may exceed its share while slots are plentiful: many users can be behind one proxy.
            guard usage.count < AuthLimits.hashesWaitingMax,
                count < AuthLimits.hashesPerHostMax || usage.count < AuthLimits.hostLimitThreshold
            else { return .full }
            usage.byHost[host] = count + 1
            usage.count += 1
            if let password { usage.digestsInProgress.insert(password) }
            return .slot(HashingSlot(of: host, comparing: password, in: self))
        }
    }

    fileprivate func release(_ host: String, _ password: [UInt8]?) {
        usage.withLock { usage in
            let count = usage.byHost[host, default: 0]
            precondition(count > 0, "\(host) has no place")
            usage.byHost[host] = count == 1 ? nil : count - 1
            usage.count -= 1
            if let password { usage.digestsInProgress.remove(password) }
        }
    }
}

/// The slot of one hashing job, which also counts the calls that wait for the job's result.
package final class HashingSlot: Sendable {
    private let host: String
    private let password: [UInt8]?
    private let slots: HashingSlots
    private let waiterCount = Atomic(0)

    fileprivate init(of host: String, comparing password: [UInt8]?, in slots: HashingSlots) {
        self.host = host
        self.password = password
        self.slots = slots
    }

    var hasWaiters: Bool { waiterCount.load(ordering: .relaxed) > 0 }

    /// Adds a waiting call, before or after the job has started.
    func join(_ call: any ServiceCall) {
        waiterCount.wrappingAdd(1, ordering: .relaxed)
        call.work = .hashing(self)
    }

    /// Removes a canceled call; a job that has no waiters when it starts is skipped.
    ///
    /// The slot stays taken until the job is dequeued; otherwise one host could fill the queue by canceling calls.
    func abandon() { waiterCount.wrappingSubtract(1, ordering: .relaxed) }

    /// Runs `work` if any call still waits, and frees the slot; called once, on any thread.
    func use(_ work: () -> [UInt8]?) -> [UInt8]? {
        defer { release() }
        return hasWaiters ? work() : nil
    }

    /// Frees the slot of a job that could not be queued; `use` frees the slot itself.
    func release() { slots.release(host, password) }
}
