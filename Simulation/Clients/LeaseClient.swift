// LeaseClient.swift: a client that keeps some keys under a lease for a while and then lets them expire.
// Belongs here: its requests and their timing. Never here: checking responses (Checkers/).

/// Repeatedly grants a lease, attaches keys, renews it a few times, and polls until the keys are deleted.
final class LeaseClient: SimulatedClient {
    private unowned(unsafe) let world: World
    private let number: Int
    private let workload: Workload
    private var machine: Int
    private var round = 0
    private var isStopped = false
    private(set) var isBusy = false

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        self.number = number
        self.workload = workload
        machine = number % world.setup.members
    }

    func start() { schedule(.milliseconds(100)) { $0.grant() } }

    func stop() { isStopped = true }

    private func schedule(_ mean: UInt64, _ step: @escaping (LeaseClient) -> Void) {
        world.schedule(after: world.clientRandom.heavyTail(mean: mean)) { [self] in
            if !isStopped { step(self) }
        }
    }

    private func ask(
        _ request: Request, _ done: @escaping (LeaseClient, Operation.Outcome) -> Void
    ) {
        isBusy = true
        world.clients.run(number, machine, request, timeout: .seconds(5)) { [self] outcome in
            isBusy = false
            if case .answered = outcome {
            } else {
                machine = world.clientRandom.below(world.nodes.count)
            }
            done(self, outcome)
        }
    }

    /// The key prefix of the current round.
    private var prefix: String { "lease\(number).\(round)." }

    private static let keysMax = 3

    private func grant() {
        round += 1
        let ttl = Int64(world.clientRandom.within(1...max(1, workload["ttl"])))
        // Usually let the server choose the lease ID.
        let isChosen = world.clientRandom.chance(percent: 30)
        let id = isChosen ? Int64(1_000_000 * (number + 1) + round) : 0
        ask(.leaseGrant(id: id, ttl: ttl)) { client, outcome in
            guard case .answered(_, let response) = outcome,
                case .leaseGrant(let id, let ttl) = response.body
            else { return client.schedule(.seconds(1)) { $0.grant() } }
            let keys = 1 + client.world.clientRandom.below(Self.keysMax)
            guard isChosen, client.world.clientRandom.chance(percent: 30) else {
                return client.attach(id, ttl, left: keys)
            }
            // Granting the same ID again must fail, unless the lease has already expired.
            client.ask(.leaseGrant(id: id, ttl: ttl)) { client, _ in
                client.attach(id, ttl, left: keys)
            }
        }
    }

    private func attach(_ id: Int64, _ ttl: Int64, left: Int) {
        let key = Array("\(prefix)\(left)".utf8)
        ask(.put(Put(key, Array("held".utf8), lease: id))) { client, outcome in
            guard case .answered = outcome else {
                return client.schedule(.seconds(1)) { $0.grant() }
            }
            guard left == 1 else { return client.attach(id, ttl, left: left - 1) }
            let renewals = client.world.clientRandom.within(0...client.workload["renewals"])
            client.renew(id, ttl, left: Int(renewals))
        }
    }

    private func renew(_ id: Int64, _ ttl: Int64, left: Int) {
        guard left > 0 else { return pollForExpiry(id, ttl, polls: 0) }
        schedule(.seconds(UInt64(max(1, ttl))) / 3) { client in
            guard client.world.clientRandom.chance(percent: 80) else {
                return client.ask(.leaseTimeToLive(id: id)) { client, _ in
                    client.renew(id, ttl, left: left - 1)
                }
            }
            client.ask(.leaseKeepAlive(id: id)) { client, outcome in
                if case .answered(_, let response) = outcome,
                    case .leaseKeepAlive(let ttl) = response.body, ttl > 0
                {
                    client.world.marks.reach(.leaseKept)
                }
                client.renew(id, ttl, left: left - 1)
            }
        }
    }

    /// Polls up to 20 times for the keys to expire, or sometimes revokes the lease instead.
    private func pollForExpiry(_ id: Int64, _ ttl: Int64, polls: Int) {
        guard polls < 20 else { return schedule(.milliseconds(500)) { $0.grant() } }
        if polls == 0, world.clientRandom.chance(percent: 15) {
            return ask(.leaseRevoke(id: id)) { client, _ in
                client.schedule(.milliseconds(500)) { $0.grant() }
            }
        }
        schedule(.seconds(UInt64(max(1, ttl))) / 2) { client in
            let keys = KeySpan(
                Array(client.prefix.utf8), end: Array("lease\(client.number).\(client.round)/".utf8)
            )
            client.ask(.range(RangeRead(keys))) { client, outcome in
                if case .answered(_, let response) = outcome,
                    case .range(let result) = response.body, result.count == 0
                {
                    client.world.marks.reach(.leaseExpired)
                    return client.schedule(.milliseconds(500)) { $0.grant() }
                }
                client.pollForExpiry(id, ttl, polls: polls + 1)
            }
        }
    }
}
