// Activity.swift: per-client request counts and revision samples, the data for `martlet top`.
// Belongs here: counting, at negligible cost per call. Never here: display (Query/).

internal import Calls
internal import Etcd
internal import Machine
internal import Query
internal import Services
internal import Synchronization

/// A member's recent client activity; thread-safe.
final class Activity: Sendable {
    typealias Counts = MemberStatistics.Counts

    /// The counters of one client on one event loop; only that loop writes them.
    private final class Account: Sendable {
        private let requests = Atomic<Int64>(0)
        private let receivedBytes = Atomic<Int64>(0)
        private let sentBytes = Atomic<Int64>(0)
        private let microseconds = Atomic<Int64>(0)

        var counts: Counts {
            Counts(
                requests.load(ordering: .relaxed), receivedBytes.load(ordering: .relaxed),
                sentBytes.load(ordering: .relaxed), microseconds.load(ordering: .relaxed))
        }

        /// Uses loads and stores, which are faster than atomic additions and safe with a single writer.
        func add(_ counts: Counts) {
            let sum = self.counts &+ counts
            requests.store(sum[0], ordering: .relaxed)
            receivedBytes.store(sum[1], ordering: .relaxed)
            sentBytes.store(sum[2], ordering: .relaxed)
            microseconds.store(sum[3], ordering: .relaxed)
        }
    }

    private struct AccountKey: Hashable {
        let client: MemberStatistics.Client
        let loop: Int
    }

    private struct Sample {
        let nanoseconds = MonotonicClock.nanoseconds
        let revision: Int64
        var counts: [AccountKey: Counts]
    }

    private struct State {
        var accounts: [AccountKey: Account] = [:]
        /// The last two samples; initially a placeholder for the start time, with no known revision.
        var samples = [Sample(revision: .max, counts: [:])]

        /// Removes clients that have no connection and have made no request since the oldest sample.
        mutating func evictIdle() {
            guard let sampled = samples.first?.counts else { return }
            for (key, counts) in sampled where accounts[key]?.counts == counts {
                guard isKnownUniquelyReferenced(&accounts[key]) else { continue }
                accounts[key] = nil
                // A client that returns starts counting from zero.
                samples[0].counts[key] = nil
            }
        }
    }

    /// The time between samples; statistics cover at least this long, except just after the start.
    static let intervalSeconds: Int64 = 30
    /// Maximum number of separate accounts; further clients are counted together.
    private static let clientsMax = 1000

    private let state = Mutex(State())

    /// Samples the revision and all counters; call every `intervalSeconds`.
    func recordSample(_ revision: Int64) {
        guard revision > 0 else { return }
        state.withLock { state in
            state.samples.removeAll { $0.revision == .max }
            state.samples = state.samples.suffix(1)
            state.evictIdle()
            state.samples.append(
                Sample(revision: revision, counts: state.accounts.mapValues(\.counts)))
        }
    }

    /// The activity since the older of the two samples.
    var statistics: MemberStatistics {
        state.withLock { state in
            let former = state.samples[0]
            var statistics = MemberStatistics()
            statistics.revision = former.revision
            statistics.seconds = max(
                1, Double(MonotonicClock.nanoseconds - former.nanoseconds) / 1e9)
            statistics.clients = state.accounts.reduce(into: [:]) { clients, account in
                let counts = account.value.counts &- former.counts[account.key, default: .zero]
                if counts[0] > 0 { clients[account.key.client, default: .zero] &+= counts }
            }
            return statistics
        }
    }

    /// Counts a finished call.
    ///
    /// - Parameters:
    ///   - loop: the index of the calling event loop.
    ///   - user: returns the caller's user name; evaluated once per connection.
    func count(
        _ call: any ClientCall, _ method: Method, nanoseconds: UInt64, on loop: Int,
        user: () -> String?
    ) {
        guard let load = call.load else { return }
        let account: Account
        if let known = load.account as? Account {
            account = known
        } else {
            // The user is unknown until the login has finished.
            guard method != .authenticate else { return }
            let address = call.remoteAddress
            let client = MemberStatistics.Client(
                address: address.lastIndex(of: ":").map { String(address[..<$0]) } ?? address,
                user: user() ?? call.certificateCommonName ?? "")
            account = open(client, loop)
            load.account = account
        }
        // Streams and long-lived calls mostly wait, so their duration does not count as work.
        let isWork = method.kind == .unary && !method.isLongLived
        account.add(
            Counts(
                1, Int64(call.receivedBytes), Int64(call.sentBytes),
                isWork ? Int64(clamping: nanoseconds / 1000) : 0))
    }

    private func open(_ client: MemberStatistics.Client, _ loop: Int) -> Account {
        state.withLock { state in
            var key = AccountKey(client: client, loop: loop)
            if state.accounts[key] == nil, state.accounts.count >= Self.clientsMax {
                key = AccountKey(
                    client: MemberStatistics.Client(address: "(others)", user: ""), loop: loop)
            }
            let account = state.accounts[key] ?? Account()
            state.accounts[key] = account
            return account
        }
    }
}
