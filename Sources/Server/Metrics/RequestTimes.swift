// RequestTimes.swift: etcd_server_request_duration_seconds: how long calls take, by the kind of request.
// Belongs here: which calls etcd measures, and their labels. Never here: when a call finishes (CallRunner.swift).
// Source: etcd 3.7, names and buckets. Latency runs from a call's arrival to the end of its response.

internal import Member

/// The latencies of the calls that etcd measures, as listed in `kind(of:)`; thread-safe.
struct RequestTimes: Sendable {
    private typealias Pair = (failures: Histogram, successes: Histogram)

    /// Indexed like the `methods` passed to the initializer; nil for methods that are not measured.
    private let byMethod: [Pair?]
    /// Read-only transactions have their own `type` label.
    private let readOnlyTxn: Pair

    init(registry: inout MetricRegistry, methods: [MetricMethod]) {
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

    /// etcd's `type` label for a method; nil if etcd does not measure the method.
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

    /// The count and total duration of all measured requests since startup.
    var total: LoadHistory.Total {
        (byMethod.compactMap { $0 } + [readOnlyTxn]).flatMap {
            [$0.failures.total, $0.successes.total]
        }
        .reduce(into: LoadHistory.Total()) {
            $0.count = $0.count + $1.count
            $0.seconds = $0.seconds + $1.seconds
        }
    }

    /// - Parameters:
    ///   - method: an index into the `methods` passed to the initializer.
    ///   - onlyReads: whether the call is a read-only transaction.
    func observe(_ method: Int, onlyReads: Bool, succeeded: Bool, nanoseconds: UInt64) {
        guard let pair = onlyReads ? readOnlyTxn : byMethod[method] else { return }
        (succeeded ? pair.successes : pair.failures).observe(nanoseconds: nanoseconds)
    }
}
