// GRPCMethodMetrics.swift: the grpc_server_* metrics, with one set of counters per method.
// Belongs here: method and status code labels. Never here: when a call starts or finishes (CallRunner.swift).
// All series exist from startup with the value 0, so that rates include the first call.

internal import Etcd
internal import Member
import Synchronization

/// The labels that identify a gRPC method in metrics.
struct MetricMethod: Sendable, Hashable {
    /// The label grpc_type.
    enum Kind: String, Sendable {
        case unary
        case serverStream = "server_stream"
        case bidiStream = "bidi_stream"
    }

    /// The full service name.
    let service: String
    let method: String
    let kind: Kind

    /// Parses a path of the form "/service/method".
    init(path: String, kind: Kind) {
        let (service, method) = String(path.drop { $0 == "/" }).splitOnce(at: "/")
        self.service = service
        self.method = method ?? ""
        self.kind = kind
    }

    var path: String { "/\(service)/\(method)" }
}

/// The values of the label grpc_code, indexed by status code.
enum MetricCode {
    static let names = [
        "OK", "Canceled", "Unknown", "InvalidArgument", "DeadlineExceeded", "NotFound",
        "AlreadyExists", "PermissionDenied", "ResourceExhausted", "FailedPrecondition", "Aborted",
        "OutOfRange", "Unimplemented", "Internal", "Unavailable", "DataLoss", "Unauthenticated",
    ]
}

/// The counters of one method; thread-safe.
///
/// A unary call costs two increments, `started` and ``finished(code:)``. Its message counts are derived from them: one
/// received per call, and one sent per success. Streams count each message.
final class GRPCMethodMetrics: Sendable {
    let method: MetricMethod
    let started = Counter()
    let streamReceived = Counter()
    let streamSent = Counter()
    /// Call latency; nil unless `--metrics=extensive`.
    let handlingSeconds: Histogram?
    private let handled = InlineArray<17, Atomic<UInt64>> { _ in Atomic(0) }

    init(_ method: MetricMethod, measuresTime: Bool) {
        self.method = method
        handlingSeconds = measuresTime ? Histogram(Self.handlingBuckets, unit: .seconds) : nil
    }

    private static let handlingBuckets = HistogramBuckets([
        0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
    ])

    /// Counts a finished call by status code; invalid codes count as Unknown.
    func finished(code: Int) {
        let index = MetricCode.names.indices.contains(code) ? code : 2
        handled[index].wrappingAdd(1, ordering: .relaxed)
    }

    func finishedCount(code: Int) -> UInt64 { handled[code].load(ordering: .relaxed) }

    /// Whether any call has started but not finished.
    var isInFlight: Bool {
        // Read the finished count first, so that a call that finishes meanwhile counts as in flight.
        let ended = MetricCode.names.indices.reduce(0) { $0 &+ finishedCount(code: $1) }
        return started.value > ended
    }

    var receivedCount: UInt64 { method.kind == .unary ? started.value : streamReceived.value }

    var sentCount: UInt64 { method.kind == .unary ? finishedCount(code: 0) : streamSent.value }
}

extension MetricRegistry {
    /// Adds the families of all methods and returns their counters in the order given.
    mutating func grpcServer(
        _ methods: [MetricMethod], measuresTime: Bool
    ) -> [GRPCMethodMetrics] {
        let all = methods.map { GRPCMethodMetrics($0, measuresTime: measuresTime) }
        addCounts("grpc_server_started_total", "RPCs started.", all) { $0.started.value }
        addCounts("grpc_server_msg_received_total", "Messages that clients sent.", all) {
            $0.receivedCount
        }
        addCounts("grpc_server_msg_sent_total", "Messages sent to clients.", all) { $0.sentCount }
        var handled: [(labels: MetricLabels, source: MetricFamily.Source)] = []
        for metrics in all {
            for (code, name) in MetricCode.names.enumerated() {
                let labels = MetricLabels([("grpc_code", name)] + metrics.labelPairs)
                handled.append((labels, .computed { Double(metrics.finishedCount(code: code)) }))
            }
        }
        add(
            MetricFamily(
                name: "grpc_server_handled_total", help: "RPCs completed, by status code.",
                kind: .counter, series: handled))
        guard measuresTime else { return all }
        let times = all.compactMap { metrics in
            metrics.handlingSeconds.map {
                (MetricLabels(metrics.labelPairs), MetricFamily.Source.histogram($0))
            }
        }
        add(
            MetricFamily(
                name: "grpc_server_handling_seconds", help: "RPC latency.",
                kind: .histogram, series: times))
        return all
    }

    private mutating func addCounts(
        _ name: String, _ help: String, _ methods: [GRPCMethodMetrics],
        _ count: @escaping @Sendable (GRPCMethodMetrics) -> UInt64
    ) {
        let series = methods.map { method in
            (
                MetricLabels(method.labelPairs),
                MetricFamily.Source.computed { Double(count(method)) }
            )
        }
        add(MetricFamily(name: name, help: help, kind: .counter, series: series))
    }
}

extension GRPCMethodMetrics {
    fileprivate var labelPairs: [(name: String, value: String)] {
        [
            ("grpc_method", method.method), ("grpc_service", method.service),
            ("grpc_type", method.kind.rawValue),
        ]
    }
}
