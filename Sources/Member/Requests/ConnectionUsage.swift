// ConnectionUsage.swift: the execution time that each connection has used recently, and the fair order that follows.
// Belongs here: the accounts, and ranking requests by them. Never here: measuring time (Replica+Batch.swift).
// Source: Architecture.md, "Fair queuing".

internal import Etcd
internal import Raft

/// Ranks waiting requests by the execution time that their flow will have used once they are done.
///
/// Each connection has two flows, its light requests and its other ones, because one connection may carry the requests
/// of many clients. Recent time halves with every round, which is a batch on the leader and a frame on a follower.
struct ConnectionUsage {
    /// A client connection to any member.
    private struct Connection: Hashable {
        let member: MemberID
        /// This is 0 for high-priority requests, and for all requests that an older release forwards.
        let number: UInt64
        let isHighPriority: Bool

        init(of request: ReplicaRequest) {
            member = if case .member(let member, _) = request.origin { member } else { .nobody }
            number = request.connection
            isHighPriority = request.body.kind.isHighPriority
        }
    }

    private struct Flow {
        var microseconds = 0
        /// The multiple of its nominal time that the next request is expected to take.
        var slowdown = 1
    }

    private struct Account {
        private var light = Flow()
        private var other = Flow()
        /// The round up to which the times have been halved.
        private(set) var round = 0
        var chargeCount = 0

        subscript(isLight isLight: Bool) -> Flow {
            get { isLight ? light : other }
            set { if isLight { light = newValue } else { other = newValue } }
        }

        mutating func advance(to round: Int) {
            light.microseconds >>= round - self.round
            other.microseconds >>= round - self.round
            self.round = round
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
        let connection = Connection(of: request)
        let nominal = request.nominalMicroseconds
        let microseconds = max(microseconds, nominal)
        let round = round
        let isLight = request.isLight
        func charge(_ account: inout Account) -> Bool {
            account.advance(to: round)
            // Requests without a connection come from many clients, so one says nothing about the next.
            guard connection.number != 0 else {
                account[isLight: isLight].microseconds += microseconds
                return false
            }
            var flow = account[isLight: isLight]
            flow.slowdown = min(microseconds / nominal, flow.slowdown * Self.slowdownGrowthMax)
            flow.microseconds += nominal * flow.slowdown
            account[isLight: isLight] = flow
            account.chargeCount += 1
            return account.chargeCount <= Self.establishedChargesMin
        }
        let isNew = charge(&accounts[connection, default: Account()])
        if isNew { newConnectionsMicroseconds.current += microseconds }
    }

    private mutating func forgetIdleHalf() {
        let median = accounts.values.map(\.round).sorted()[accounts.count / 2]
        accounts = accounts.filter { $0.value.round > median }
    }

    /// Returns the indexes of requests in the order in which to serve them; those of one flow keep their order.
    ///
    /// - Parameter indexes: the requests to rank, in ascending order.
    func fairOrder(of indexes: some Sequence<Int>, in requests: [ReplicaRequest]) -> [Int] {
        var projected: [Connection: Account] = [:]
        var ranks: [(microseconds: Int, since: UInt64, index: Int)] = []
        for index in indexes {
            let connection = Connection(of: requests[index])
            let isLight = requests[index].isLight
            var account = projected[connection] ?? currentAccount(of: connection)
            var flow = account[isLight: isLight]
            flow.microseconds += flow.slowdown * requests[index].nominalMicroseconds
            account[isLight: isLight] = flow
            projected[connection] = account
            ranks.append((flow.microseconds, requests[index].waitingSince.milliseconds, index))
        }
        return ranks.sorted { $0 < $1 }.map(\.index)
    }

    /// Returns a connection's account as of this round, including the time that new connections share.
    private func currentAccount(of connection: Connection) -> Account {
        var account = accounts[connection] ?? Account()
        account.advance(to: round)
        if connection.number != 0, account.chargeCount < Self.establishedChargesMin {
            let shared = max(newConnectionsMicroseconds.current, newConnectionsMicroseconds.last)
            account[isLight: true].microseconds += shared
            account[isLight: false].microseconds += shared
        }
        return account
    }
}
