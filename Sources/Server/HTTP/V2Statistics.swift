// V2Statistics.swift: a member's API v2 counters, for /v2/stats and the metrics.
// Belongs here: counters shared by all loops. Never here: when to count (V2Exchange.swift), other /v2/stats bodies.

internal import Machine
internal import Member
internal import Raft
internal import Services
internal import Synchronization
internal import V2Store

/// Counts the API v2 requests that this member has served since it started; thread-safe.
final class V2Statistics: Sendable {
    private struct Counts: Sendable {
        let successes = Counter()
        let failures = Counter()
    }

    private let reads = Counts()
    private let changes = V2Command.Operation.allCases.map { _ in Counts() }
    /// The number of active watches; `watchRequests` counts all watches ever started.
    let watches = Gauge()
    let watchRequests = Counter()
    /// The number of expired keys, as of the last scrape.
    private let expired = Counter()
    private let expiredReported = Mutex<UInt64>(0)
    let requests = V2RequestTimes()
    /// When this member started, in nanoseconds since 1970.
    let started = WallClock.nanosecondsSince1970
    /// The current leader, and when this member first saw it.
    private let leader = Mutex<(id: MemberID?, since: Int64)?>(nil)

    /// When this member first saw `id` as the leader, in nanoseconds since 1970.
    func leaderSince(_ id: MemberID?, now: Int64 = WallClock.nanosecondsSince1970) -> Int64 {
        leader.withLock { leader in
            if let leader, leader.id == id { return leader.since }
            leader = (id, now)
            return now
        }
    }

    /// - Parameter operation: nil for a read.
    func count(_ operation: V2Command.Operation?, succeeded: Bool) {
        let counts = operation.map { changes[Self.index(of: $0)] } ?? reads
        (succeeded ? counts.successes : counts.failures).increment()
    }

    /// Registers etcd's metrics; a member counts only the requests it served, whereas etcd counts all the cluster's.
    func register(_ registry: inout MetricRegistry) {
        requests.register(&registry)
        func add(
            _ name: String, _ help: String, _ kind: MetricFamily.Kind,
            _ series: [(labels: MetricLabels, source: MetricFamily.Source)]
        ) {
            registry.add(
                MetricFamily(
                    name: "etcd_debugging_store_\(name)", help: help, kind: kind, series: series))
        }
        add(
            "reads_total", "Reads over API v2 that found something.", .counter,
            [(MetricLabels([("action", "get")]), .counter(reads.successes))])
        add(
            "writes_total", "Changes over API v2.", .counter,
            zip(V2Command.Operation.allCases, changes).filter { $0.0 != .expire }.map {
                (MetricLabels([("action", $0.rawValue)]), .counter($1.successes))
            })
        add(
            "expires_total", "Keys of API v2 that expired.", .counter,
            [(.none, .counter(expired))])
        add(
            "watch_requests_total", "Watches started over API v2.", .counter,
            [(.none, .counter(watchRequests))])
        add(
            "watchers", "Active watches over API v2.", .gauge, [(.none, .gauge(watches))])
    }

    /// Updates `expired` from the total stored in the key tree; called before a scrape.
    func noteExpired(_ router: RequestRouter) {
        do throws(CallFailure) {
            let total = UInt64(clamping: try router.expiredKeyCountV2())
            expiredReported.withLock { reported in
                guard total > reported else { return }
                expired.increment(by: total - reported)
                reported = total
            }
        } catch {
            // Keep the previous value.
        }
    }

    private static func index(of operation: V2Command.Operation) -> Int {
        V2Command.Operation.allCases.firstIndex(of: operation) ?? 0
    }

    /// The body of /v2/stats/store, with etcd's field names.
    ///
    /// - Parameter expired: the total of expired keys, from the key tree.
    func json(expired: Int64) -> String {
        var fields = [("gets", reads)]
        let names: [(String, V2Command.Operation)] = [
            ("sets", .set), ("delete", .delete), ("update", .update), ("create", .create),
            ("compareAndSwap", .compareAndSwap), ("compareAndDelete", .compareAndDelete),
        ]
        for (name, operation) in names { fields.append((name, changes[Self.index(of: operation)])) }
        let counts = fields.map { name, counts in
            "\"\(name)Success\":\(counts.successes.value),\"\(name)Fail\":\(counts.failures.value)"
        }
        return "{\(counts.joined(separator: ",")),\"expireCount\":\(expired),"
            + "\"watchers\":\(Int64(watches.value))}"
    }
}
