// V2Statistics.swift: what a member counts of API v2, for /v2/stats.
// Belongs here: the counts of all its loops. Never here: when something counts (V2Exchange.swift), JSON of others.

internal import Machine
internal import Member
internal import Services
internal import Synchronization

/// The requests that this member was asked since it started; any thread.
final class V2Statistics: Sendable {
    /// One kind of request: how often it did, and did not, what was asked for.
    private struct Counts: Sendable {
        let successes = Counter()
        let failures = Counter()
    }

    private let reads = Counts()
    private let changes = V2Command.Operation.allCases.map { _ in Counts() }
    /// Those that wait now, and all that have waited.
    let watches = Gauge()
    let watchRequests = Counter()
    /// Keys whose time was over, as of the last scrape.
    private let expired = Counter()
    private let expiredReported = Mutex<UInt64>(0)
    let requests = V2RequestTimes()
    /// When this member started, in nanoseconds since 1970.
    let started = WallClock.nanosecondsSince1970
    /// Who leads, and since when this member knows.
    private let leader = Mutex<(id: UInt64, since: Int64)?>(nil)

    /// Since when a member leads, in nanoseconds since 1970, as far as this one knows.
    func leaderSince(_ id: UInt64, now: Int64 = WallClock.nanosecondsSince1970) -> Int64 {
        leader.withLock { leader in
            if let leader, leader.id == id { return leader.since }
            leader = (id, now)
            return now
        }
    }

    /// Counts a request.
    ///
    /// - Parameter operation: nil for one that reads.
    func count(_ operation: V2Command.Operation?, succeeded: Bool) {
        let counts = operation.map { changes[Self.index(of: $0)] } ?? reads
        (succeeded ? counts.successes : counts.failures).increment()
    }

    /// Shows the counts by etcd's names; a member has what it was asked, where each of etcd's has all.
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

    /// Takes how many keys have ended, as the tree knows it, for the next scrape.
    func noteExpired(_ router: RequestRouter) {
        do throws(CallFailure) {
            let total = UInt64(clamping: try router.expiredKeyCountV2())
            expiredReported.withLock { reported in
                guard total > reported else { return }
                expired.increment(by: total - reported)
                reported = total
            }
        } catch {
            // The last figure stands.
        }
    }

    private static func index(of operation: V2Command.Operation) -> Int {
        V2Command.Operation.allCases.firstIndex(of: operation) ?? 0
    }

    /// The counts by etcd's names.
    ///
    /// - Parameter expired: keys whose time was over, as the tree knows it.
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
