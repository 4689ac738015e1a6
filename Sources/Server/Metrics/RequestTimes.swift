// RequestTimes.swift: etcd_server_request_duration_seconds: how long calls take, by the kind of request.
// Belongs here: which calls etcd measures, and under which names. Never here: when a call ends (Runtime/).
// Source: etcd 3.7, names and buckets; the time is that from a call's arrival to the end of its answer.

internal import Member

/// The times of all calls that read keys, or that the cluster commits; updated from any thread.
struct RequestTimes: Sendable {
    /// One kind of request: the times of failures, and those of successes.
    private typealias Pair = (failures: Histogram, successes: Histogram)

    /// In the order of the methods given to the initialiser; nil for those that are not measured.
    private let byMethod: [Pair?]
    /// Transactions that only read have a name of their own.
    private let readOnlyTxn: Pair

    /// - Parameter methods: in the order in which `observe` counts them.
    init(_ registry: inout MetricRegistry, _ methods: [MetricMethod]) {
        var series: [(labels: MetricLabels, source: MetricFamily.Source)] = []
        func pair(_ type: String) -> Pair {
            let histograms = ["false", "true"].map { success in
                let histogram = Histogram(.doubling(from: 0.001, count: 14), unit: .seconds)
                let labels = MetricLabels([("success", success), ("type", type)])
                series.append((labels, .histogram(histogram)))
                return histogram
            }
            return (histograms[0], histograms[1])
        }
        byMethod = methods.map { method in Self.kind(of: method).map(pair) }
        readOnlyTxn = pair("ReadonlyTxn")
        registry.add(
            MetricFamily(
                name: "etcd_server_request_duration_seconds",
                help: "Request latency.", kind: .histogram, hidesUnused: true,
                series: series))
    }

    /// Etcd's name for what a method asks for; nil if it does not measure that.
    private static func kind(of method: MetricMethod) -> String? {
        switch (method.service, method.method) {
        case ("etcdserverpb.KV", "Compact"): "Compaction"
        case ("etcdserverpb.KV", "RangeStream"): nil
        case ("etcdserverpb.KV", let name): name
        case ("etcdserverpb.Lease", "LeaseGrant"), ("etcdserverpb.Lease", "LeaseRevoke"),
            ("etcdserverpb.Maintenance", "Alarm"):
            method.method
        case ("etcdserverpb.Auth", let name): name.hasPrefix("Auth") ? name : "Auth" + name
        default: nil
        }
    }

    /// All requests since the start.
    var total: LoadHistory.Total {
        (byMethod.compactMap { $0 } + [readOnlyTxn]).flatMap {
            [$0.failures.total, $0.successes.total]
        }
        .reduce(into: LoadHistory.Total()) {
            ($0.count, $0.seconds) = ($0.count + $1.count, $0.seconds + $1.seconds)
        }
    }

    /// Notes the end of a call.
    ///
    /// - Parameters:
    ///   - method: its place in the methods given to the initialiser.
    ///   - onlyReads: whether it is a transaction that changes nothing.
    func observe(_ method: Int, onlyReads: Bool, succeeded: Bool, nanoseconds: UInt64) {
        guard let pair = onlyReads ? readOnlyTxn : byMethod[method] else { return }
        (succeeded ? pair.successes : pair.failures).observe(nanoseconds: nanoseconds)
    }
}
