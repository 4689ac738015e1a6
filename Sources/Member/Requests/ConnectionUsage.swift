// ConnectionUsage.swift: the execution time that each connection has used recently, and the fair order that follows.
// Belongs here: the accounts, and ranking requests by them. Never here: measuring time (Replica+Batch.swift).
// Source: Architecture.md, "Fair queuing".

internal import Etcd
internal import Raft

/// Ranks waiting requests by the execution time that their connection will have used once they are done.
///
/// Recent time halves with every round, which is a batch on the leader and a frame on a follower.
struct ConnectionUsage {
    /// A client connection to any member.
    private struct Connection: Hashable {
        let member: MemberID
        let number: UInt64

        init(of request: ReplicaRequest) {
            member = if case .member(let member, _) = request.origin { member } else { .nobody }
            number = request.connection
        }
    }

    private struct Account {
        private var microseconds = 0
        /// The round of the last charge.
        private(set) var round = 0
        private(set) var chargeCount = 0
        /// The multiple of its nominal time that the next request is expected to take.
        var slowdown = 1

        func recentMicroseconds(in round: Int) -> Int { microseconds >> (round - self.round) }

        mutating func charge(_ added: Int, in round: Int) {
            (microseconds, self.round) = (recentMicroseconds(in: round) + added, round)
            chargeCount += 1
        }
    }

    private var accounts: [Connection: Account] = [:]
    /// The time of all new connections in this round and in the last one.
    ///
    /// The last round's counts against each of them, so that a client gains nothing by reconnecting. Earlier rounds do
    /// not, or many new clients would wait for seconds behind established ones.
    private var newConnectionsMicroseconds = (current: 0, last: 0)
    private var round = 0

    /// A connection is new until this many of its requests have been charged.
    private static let establishedChargesMin = 8
    /// The factor by which `slowdown` can grow with one request, which may be an exception or have been preempted.
    private static let slowdownGrowthMax = 16
    static let accountsMax = 4096

    var accountCount: Int { accounts.count }

    mutating func beginRound() {
        round += 1
        newConnectionsMicroseconds = (0, newConnectionsMicroseconds.current)
    }

    /// Records the time that a request took.
    mutating func charge(_ request: ReplicaRequest, microseconds: Int) {
        if accounts.count >= Self.accountsMax { forgetIdleHalf() }
        let (connection, nominal) = (Connection(of: request), request.nominalMicroseconds)
        let (microseconds, round) = (max(microseconds, nominal), round)
        func charge(_ account: inout Account) -> Bool {
            // Requests without a connection come from many clients, so one says nothing about the next.
            guard connection.number != 0 else {
                account.charge(microseconds, in: round)
                return false
            }
            account.slowdown = min(
                microseconds / nominal, account.slowdown * Self.slowdownGrowthMax)
            account.charge(nominal * account.slowdown, in: round)
            return account.chargeCount <= Self.establishedChargesMin
        }
        let isNew = charge(&accounts[connection, default: Account()])
        if isNew { newConnectionsMicroseconds.current += microseconds }
    }

    private mutating func forgetIdleHalf() {
        let median = accounts.values.map(\.round).sorted()[accounts.count / 2]
        accounts = accounts.filter { $0.value.round > median }
    }

    /// Returns the indexes of requests in the order in which to serve them; each connection's keep their order.
    ///
    /// - Parameters:
    ///   - indexes: the requests to rank, in ascending order.
    ///   - isEligible: if false, the request is left out, and so are the later ones of its connection.
    func fairOrder(
        of indexes: some Sequence<Int>, in requests: [ReplicaRequest],
        while isEligible: (ReplicaRequest) -> Bool = { _ in true }
    ) -> [Int] {
        var queues: [Connection: (microseconds: Int, slowdown: Int, isBlocked: Bool)] = [:]
        var ranks: [(microseconds: Int, since: UInt64, index: Int)] = []
        for index in indexes {
            let connection = Connection(of: requests[index])
            var queue = queues[connection] ?? start(of: connection)
            queue.microseconds += queue.slowdown * requests[index].nominalMicroseconds
            queue.isBlocked = queue.isBlocked || !isEligible(requests[index])
            queues[connection] = queue
            guard !queue.isBlocked else { continue }
            ranks.append((queue.microseconds, requests[index].waitingSince.milliseconds, index))
        }
        return ranks.sorted { $0 < $1 }.map(\.index)
    }

    private func start(of connection: Connection) -> (
        microseconds: Int, slowdown: Int, isBlocked: Bool
    ) {
        let account = accounts[connection] ?? Account()
        let isNew = connection.number != 0 && account.chargeCount < Self.establishedChargesMin
        let shared =
            isNew ? max(newConnectionsMicroseconds.current, newConnectionsMicroseconds.last) : 0
        return (account.recentMicroseconds(in: round) + shared, account.slowdown, false)
    }
}
