// LockClient.swift: clients that take a lock in turn, and the rule that only one has it.
// Belongs here: the example of Documentation/Simulation.md, as somebody else would write it: it imports `Simulation`
// and nothing more. Never here: faults (lock.txt).

import Simulation

/// What all clients of one world know of the lock, together.
final class Lock {
    /// From when on a client counts the time that its lease has.
    enum LeaseStart {
        /// From when it asked: the lease lives longer than the client believes.
        case request
        /// From the answer, which may have been on its way for long: the classic mistake.
        case response
    }

    /// The key that whoever has the lock has made.
    static let key = Array("lock".utf8)

    private let world: World
    fileprivate let leaseStart: LeaseStart
    private var clients: [LockClient] = []
    private var acquisitions = 0

    private init(_ world: World, _ leaseStart: LeaseStart) {
        self.world = world
        self.leaseStart = leaseStart
    }

    /// Adds clients to a world, and the rule.
    static func prepare(_ world: World, countingFrom leaseStart: LeaseStart) {
        let lock = Lock(world, leaseStart)
        lock.clients = (100..<104).map { LockClient(world, number: $0, lock) }
        lock.clients.forEach(world.clients.add)
        world.checks.append { _, _ in
            lock.acquisitions > 0 ? nil : Failure(rule: "lock", text: "no client ever acquired the lock")
        }
    }

    /// A client believes to have the lock, or to have it for longer.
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

/// Takes the lock, works under it for a while and gives it back, over and over.
final class LockClient: SimulatedClient {
    private let world: World
    let number: Int
    /// Has the clients, and must not be held by them: a world whose clients hold each other is never freed.
    private unowned let lock: Lock
    private var isStopped = false
    private(set) var isBusy = false
    /// The lease under which it has the lock, or tries to get it.
    private var lease: Int64 = 0
    /// Until when that lives, as far as the client knows.
    private var leaseEnd = Moment.zero
    private var hasLock = false
    private var workEnd = Moment.zero

    private static let leaseSeconds: Int64 = 2

    init(_ world: World, number: Int, _ lock: Lock) {
        (self.world, self.number, self.lock) = (world, number, lock)
    }

    /// For how long it believes to have the lock yet.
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

    /// Notes how long the lease has, as an answer says.
    private func extendLease(for seconds: Int64, since requestedAt: Moment) {
        let start = lock.leaseStart == .request ? requestedAt : world.now
        leaseEnd = start.after(microseconds: .seconds(UInt64(seconds)))
    }

    /// Makes the key, unless it is there.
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

    /// Goes on as long as there is work and the lease lives.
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
        ask(.leaseRevoke(id: lease)) { client, _ in client.schedule(.milliseconds(100)) { $0.begin() }
        }
    }
}
