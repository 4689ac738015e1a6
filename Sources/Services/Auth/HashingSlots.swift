// HashingSlots.swift: limits concurrent password hashing, so that no host can occupy all slots.
// Belongs here: counting slots per host. Never here: the threads and their queue (ComputePool.swift).
// An unauthenticated client can request any number of hashes; without a limit it could block all other logins.

internal import Member
internal import Synchronization

/// Counts the running and queued password hashes of each host; shared by all event loops.
final class HashingSlots: Sendable {
    /// What whoever asks for a place gets.
    enum Outcome: Sendable {
        case slot(HashingSlot)
        /// The same password has one already, which another event loop took.
        case alreadyInProgress
        /// All are taken; or half of them, and the host has its share.
        case full
    }

    private struct Usage {
        // Looked up by host, never iterated. Hosts without any are not in it.
        var byHost: [String: Int] = [:]
        /// Digests of the passwords that are compared with a stored hash.
        var compared: Set<[UInt8]> = []
        var count = 0
    }

    private let usage = Mutex(Usage())

    /// Takes a place, which is given back by the work that is done in it.
    ///
    /// - Parameter password: the digest of one that is compared (`PasswordCache.digest`); nil for one that is set.
    func acquire(for host: String, comparing password: [UInt8]? = nil) -> Outcome {
        usage.withLock { usage -> Outcome in
            if let password, usage.compared.contains(password) { return .alreadyInProgress }
            let count = usage.byHost[host, default: 0]
            // Many users may come by one address, as behind a proxy.
            guard usage.count < AuthLimits.hashesWaitingMax,
                count < AuthLimits.hashesPerHostMax || usage.count < AuthLimits.hashesFreeMax
            else { return .full }
            usage.byHost[host] = count + 1
            usage.count += 1
            if let password { usage.compared.insert(password) }
            return .slot(HashingSlot(of: host, comparing: password, in: self))
        }
    }

    fileprivate func release(_ host: String, _ password: [UInt8]?) {
        usage.withLock { usage in
            let count = usage.byHost[host, default: 0]
            precondition(count > 0, "\(host) has no place")
            usage.byHost[host] = count == 1 ? nil : count - 1
            usage.count -= 1
            if let password { usage.compared.remove(password) }
        }
    }
}

/// The slot of one hashing job.
///
/// Calls hold it until the job is done, so its release shows that no call is waiting.
package final class HashingSlot: Sendable {
    private let host: String
    private let password: [UInt8]?
    private let slots: HashingSlots
    /// Calls that wait for the work.
    private let callers = Atomic(0)

    fileprivate init(of host: String, comparing password: [UInt8]?, in slots: HashingSlots) {
        self.host = host
        self.password = password
        self.slots = slots
    }

    /// Whether any call still waits.
    var hasWaiters: Bool { callers.load(ordering: .relaxed) > 0 }

    /// Lets a call wait for the work, before or after it has begun.
    func join(_ call: any ServiceCall) {
        callers.wrappingAdd(1, ordering: .relaxed)
        call.work = .hashing(self)
    }

    /// A call has ended: work that has not begun, and that nobody waits for, is not done any more.
    ///
    /// Its place in the queue stays taken until it is its turn: else one host could fill the queue after all.
    func abandon() { callers.wrappingSubtract(1, ordering: .relaxed) }

    /// Does the work, if anybody waits for it, and gives the place back; on any thread, once.
    func use(_ work: () -> [UInt8]?) -> [UInt8]? {
        defer { release() }
        return hasWaiters ? work() : nil
    }

    /// Gives the place back; to be called only if `use` never is.
    func release() { slots.release(host, password) }
}
