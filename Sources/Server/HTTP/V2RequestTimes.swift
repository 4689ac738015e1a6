// V2RequestTimes.swift: the etcd_http_* metrics: counts and latencies of /v2/keys requests by method.
// Belongs here: the series. Never here: when a request completes (V2Exchange.swift).
// Source: etcd 3.5, names and buckets. Watches are not counted; GET with `quorum` is QGET.

internal import Member

/// The /v2/keys request metrics of one member; thread-safe.
struct V2RequestTimes: Sendable {
    private static let methods = ["DELETE", "GET", "HEAD", "POST", "PUT", "QGET"]

    // Indexed like `methods`.
    private let received = methods.map { _ in Counter() }
    private let seconds = methods.map { _ in
        Histogram(.doubling(from: 0.0005, count: 13), unit: .seconds)
    }
    private let failed = LabeledCounter(["method", "code"])

    func count(_ method: String, _ request: V2KeysRequest, status: Int, nanoseconds: UInt64) {
        var name = method
        switch request {
        case .watch: return
        case .read(_, _, _, isLinearizable: true) where method == "GET": name = "QGET"
        case .read, .change: break
        }
        guard let index = Self.methods.firstIndex(of: name) else { return }
        received[index].increment()
        if status < 400 {
            seconds[index].observe(nanoseconds: nanoseconds)
        } else {
            failed.counter([name, "\(status)"]).increment()
        }
    }

    func register(_ registry: inout MetricRegistry) {
        let labels = Self.methods.map { MetricLabels([("method", $0)]) }
        registry.add(
            MetricFamily(
                name: "etcd_http_received_total", help: "Requests for keys of API v2.",
                kind: .counter, series: zip(labels, received).map { ($0, .counter($1)) }))
        registry.add(
            "etcd_http_failed_total", "Failed requests for keys of API v2, by HTTP status.", failed)
        registry.add(
            MetricFamily(
                name: "etcd_http_successful_duration_seconds",
                help: "Latency of successful requests for keys of API v2.", kind: .histogram,
                hidesUnused: true, series: zip(labels, seconds).map { ($0, .histogram($1)) }))
    }
}
