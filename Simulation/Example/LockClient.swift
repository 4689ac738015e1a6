// LockClient.swift: clients that compete for a lock, and a check of mutual exclusion.
// Belongs here: the example of Documentation/internals/Simulation.md, written as an outside user would: it imports only
// `Simulation`. Never here: faults (lock.txt).

import Simulation

/// Tracks which clients of a world believe that they hold the lock.
final class Lock {
    /// The moment from which a client counts its lease's TTL.
    enum LeaseStart {
        /// When the request was sent; safe, because the server starts the TTL later than the client does.
        case request
        /// When the response arrived; the classic bug, because the response may have been delayed.
        case response
    }

    /// The key that the lock holder creates.
    static let key = Array("lock".utf8)

    private let world: World
    fileprivate let leaseStart: LeaseStart
    private var clients: [LockClient] = []
    private var acquisitions = 0

    private init(_ world: World, _ leaseStart: LeaseStart) {
        self.world = world
        self.leaseStart = leaseStart
    }

    /// Adds four clients to a world, and a check that the lock is acquired at least once.
    static func prepare(_ world: World, countingFrom leaseStart: LeaseStart) {
        let lock = Lock(world, leaseStart)
        lock.clients = (100..<104).map { LockClient(world, number: $0, lock) }
        lock.clients.forEach(world.clients.add)
        world.checks.append { _, _ in
            lock.acquisitions > 0
                ? nil : Failure(rule: "lock", text: "no client ever acquired the lock")
        }
    }

    /// Checks mutual exclusion when a client acquires the lock or renews its lease.
    fileprivate func isHeld(by client: LockClient, isNew: Bool) {
        if isNew { acquisitions += 1 }
        guard client.microsecondsLeft > 0 else { return }
        world.note("client \(client.number) has the lock for \(client.microsecondsLeft / 1000) ms")
        for other in clients where other !== client && other.microsecondsLeft > 0 {
            world.conclude(
                with: Failure(
                    rule: "lock",
                    text: "clients \(other.number) and \(client.number) both hold the lock")
            )
        }
    }
}

/// Repeatedly acquires the lock, holds it for a while and releases it.
final class LockClient: SimulatedClient {
    private let world: World
    let number: Int
    /// Unowned because `Lock` holds the clients, and a retain cycle would leak the world.
    private unowned let lock: Lock
    private var isStopped = false
    private(set) var isBusy = false
    /// The lease attached to the lock key.
    private var lease: Int64 = 0
    /// The client's estimate of when the lease expires.
    private var leaseEnd = Moment.zero
    private var hasLock = false
    private var workEnd = Moment.zero

    private static let leaseSeconds: Int64 = 2

    init(_ world: World, number: Int, _ lock: Lock) {
        self.world = world
        self.number = number
        self.lock = lock
    }

    /// How much longer the client believes that it holds the lock.
    var microsecondsLeft: UInt64 { hasLock ? leaseEnd.since(world.now) : 0 }

    func start() { schedule(.milliseconds(100)) { $0.begin() } }

    func stop() { isStopped = true }

    private func schedule(_ mean: UInt64, _ step: @escaping (LockClient) -> Void) {
        world.schedule(after: world.clientRandom.heavyTail(mean: mean)) { [self] in
            if !isStopped { step(self) }
        }
    }

    private func ask(_ request: Request, _ done: @escaping (LockClient, ResponseBody?) -> Void) {
        isBusy = true
        let machine = world.clientRandom.below(world.machineCount)
        world.clients.run(number, machine, request, timeout: .seconds(3)) { [self] outcome in
            isBusy = false
            guard case .answered(_, let response) = outcome else { return done(self, nil) }
            done(self, response.body)
        }
    }

    private func begin() {
        let requestedAt = world.now
        ask(.leaseGrant(id: 0, ttl: Self.leaseSeconds)) { client, response in
            guard case .leaseGrant(let id, let seconds)? = response else {
                return client.schedule(.milliseconds(100)) { $0.begin() }
            }
            client.lease = id
            client.extendLease(for: seconds, since: requestedAt)
            client.acquire()
        }
    }

    private func extendLease(for seconds: Int64, since requestedAt: Moment) {
        let start = lock.leaseStart == .request ? requestedAt : world.now
        leaseEnd = start.after(microseconds: .seconds(UInt64(seconds)))
    }

    /// Creates the lock key if it does not exist.
    private func acquire() {
        let isFree = Compare(KeySpan(Lock.key), .equal, .createRevision(0))
        let put = Put(Lock.key, Array("\(number)".utf8), lease: lease)
        ask(.txn(Txn(compares: [isFree], success: [.put(put)]))) { client, response in
            guard case .txn(succeeded: true, _)? = response else { return client.release() }
            client.hasLock = true
            client.workEnd = client.world.now.after(
                microseconds: client.world.clientRandom.heavyTail(mean: .seconds(1)))
            client.lock.isHeld(by: client, isNew: true)
            client.work()
        }
    }

    /// Renews the lease until the work is done or the lease expires, then releases the lock.
    private func work() {
        guard world.now < workEnd, microsecondsLeft > 0 else { return release() }
        schedule(.seconds(UInt64(Self.leaseSeconds)) / 5) { client in
            let requestedAt = client.world.now
            client.ask(.leaseKeepAlive(id: client.lease)) { client, response in
                if case .leaseKeepAlive(let seconds)? = response, seconds > 0 {
                    client.extendLease(for: seconds, since: requestedAt)
                    client.lock.isHeld(by: client, isNew: false)
                }
                client.work()
            }
        }
    }

    private func release() {
        hasLock = false
        ask(.leaseRevoke(id: lease)) { client, _ in
            client.schedule(.milliseconds(100)) { $0.begin() }
        }
    }
}
