// CallRunner.swift: the common entry point to the services, for gRPC and for the JSON gateway.
// Belongs here: the metrics and checks that apply to every call. Never here: transports (LoopRuntime.swift, Gateway/),
// services (Services/API).

internal import Calls
internal import Etcd
internal import Machine
internal import Member
internal import Services
internal import Storage

/// Runs the calls of one event loop.
final class CallRunner {
    private let router: RequestRouter
    private let metrics: Metrics
    private let observer: CallObserver
    private let activity: Activity
    private let loop: Int
    /// Caches the counters for the last call's client version, which is usually the same for all calls.
    private var lastVersion: (name: String, unary: Counter, stream: Counter)

    /// - Parameter loop: the index of the event loop.
    init(
        router: RequestRouter, metrics: Metrics, observer: CallObserver,
        activity: Activity = Activity(),
        loop: Int = 0
    ) {
        self.router = router
        self.metrics = metrics
        self.observer = observer
        self.activity = activity
        self.loop = loop
        lastVersion = Self.counters(of: "unknown", metrics)
    }

    private static func counters(
        of version: String, _ metrics: Metrics
    ) -> (name: String, unary: Counter, stream: Counter) {
        // Sanitize the label: unauthenticated clients choose it, and a series is never removed.
        let isPlain =
            version.utf8.count <= versionBytesMax && version.utf8.allSatisfy(isPartOfVersion)
        let label = isPlain ? version : "other"
        let all = metrics.server.clientRequests
        return (label, all.counter([label, "unary"]), all.counter([label, "stream"]))
    }

    /// Longer client versions are counted as "other"; the longest of etcd's own have 13 bytes.
    private static let versionBytesMax = 16

    private static func isPartOfVersion(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "z"),
            UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "."), UInt8(ascii: "-"):
            true
        default: false
        }
    }

    var traffic: (received: Counter, sent: Counter) {
        (metrics.network.receivedBytes, metrics.network.sentBytes)
    }

    func start(_ call: any ClientCall, _ method: Method, metadata: CallMetadata) {
        metrics.methods[method.rawValue].started.increment()
        let version = metadata.clientAPIVersion ?? "unknown"
        if version != lastVersion.name { lastVersion = Self.counters(of: version, metrics) }
        (method.kind == .unary ? lastVersion.unary : lastVersion.stream).increment()
        guard !metadata.hasMalformedClientAPIVersion else {
            return call.finish(EtcdError.invalidClientAPIVersion.status)
        }
        router.start(call, method, needsLeader: metadata.hasLeader)
    }

    func receive(_ call: any ClientCall, _ method: Method, _ message: [UInt8]) {
        count(method, message)
        observer.received(call, method, message)
        router.receive(call, method, message)
    }

    private func count(_ method: Method, _ message: [UInt8]) {
        if method.kind != .unary { metrics.methods[method.rawValue].streamReceived.increment() }
        switch method {
        case .leaseGrant: countTimeToLive(message)
        case .leaseKeepAlive: metrics.lease.renewed.increment()
        default: break
        }
    }

    private func countTimeToLive(_ message: [UInt8]) {
        do throws(WireError) {
            let request = try LeaseGrantRequest(decoding: message)
            // Skip TTLs that are refused as too long, which would dominate the histogram's sum.
            guard request.ttl <= Executor.leaseTTLMax else { return }
            metrics.lease.ttlSeconds.observe(UInt64(max(0, request.ttl)))
        } catch {
            // A malformed request has no TTL to count; the service responds with the error.
        }
    }

    /// The dedicated latency histogram of a method, or else its general gRPC histogram.
    private func histogram(of method: Method) -> Histogram? {
        switch method {
        case .snapshot: metrics.disk.snapshotSeconds
        case .defragment: metrics.disk.defragSeconds
        case .hash: metrics.mvcc.hashSeconds
        case .hashKV: metrics.mvcc.hashRevSeconds
        default: metrics.methods[method.rawValue].handlingSeconds
        }
    }

    func halfClosed(_ work: CallWork) {
        router.halfClose(work)
    }

    func canceled(_ work: CallWork) {
        router.cancel(work)
    }

    /// Called when the client has read most of the buffered responses.
    func drained(_ work: CallWork) {
        router.drained(work)
    }

    /// Called when the event loop has processed the input of a turn.
    func endTurn() { router.checkInvariants() }

    func countStreamMessage(of method: Method) {
        metrics.methods[method.rawValue].streamSent.increment()
    }

    /// Records a finished call in the metrics, and reports it to the observer.
    func finished(_ call: any ClientCall, _ method: Method, _ code: GRPCCode) {
        let counts = metrics.methods[method.rawValue]
        counts.finished(code: Int(code.rawValue))
        let now = Int64(MonotonicClock.nanoseconds)
        let elapsed = UInt64(max(0, now - call.startNanoseconds))
        counts.handlingSeconds?.observe(nanoseconds: elapsed)
        let other = histogram(of: method)
        if code == .ok, other !== counts.handlingSeconds { other?.observe(nanoseconds: elapsed) }
        metrics.requests.observe(
            method.rawValue,
            onlyReads: method == .txn && TxnRequest.isReadOnlyMessage(call.lastMessage),
            succeeded: code == .ok, nanoseconds: elapsed)
        activity.count(call, method, nanoseconds: elapsed, on: loop) { router.userName(of: call) }
        observer.finished(call, method, code, now: now)
        guard code == .ok else { return }
        switch method {
        case .leaseGrant: metrics.lease.granted.increment()
        case .leaseRevoke: metrics.lease.revoked.increment()
        case .memberPromote: metrics.server.learnerPromotions.increment()
        default: break
        }
    }
}
