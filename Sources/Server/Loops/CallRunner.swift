// CallRunner.swift: the one way into the services, whoever carries a call: gRPC or the JSON gateway.
// Belongs here: what is counted of every call, what every call is checked for. Never here: carriers
// (LoopRuntime.swift, Gateway/), services (Services/API).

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
    /// Of the last call whose client told its release: mostly they are all the same.
    private var lastVersion: (name: String, unary: Counter, stream: Counter)

    /// - Parameter loop: the number of its event loop.
    init(
        router: RequestRouter, metrics: Metrics, observer: CallObserver,
        activity: Activity = Activity(),
        loop: Int = 0
    ) {
        self.router = router
        self.metrics = metrics
        self.observer = observer
        (self.activity, self.loop) = (activity, loop)
        lastVersion = Self.counters(of: "unknown", metrics)
    }

    private static func counters(
        of version: String, _ metrics: Metrics
    ) -> (name: String, unary: Counter, stream: Counter) {
        // Anybody may send anything, before any login, and what was counted once is shown from then on.
        let isPlain =
            version.utf8.count <= versionBytesMax && version.utf8.allSatisfy(isPartOfVersion)
        let label = isPlain ? version : "other"
        let all = metrics.server.clientRequests
        return (label, all.counter([label, "unary"]), all.counter([label, "stream"]))
    }

    /// Releases of clients with longer names are counted together; the longest of etcd's own have 13 bytes.
    private static let versionBytesMax = 16

    private static func isPartOfVersion(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "z"),
            UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "."), UInt8(ascii: "-"):
            true
        default: false
        }
    }

    /// The counters of the bytes that clients send and receive.
    var traffic: (received: Counter, sent: Counter) {
        (metrics.network.receivedBytes, metrics.network.sentBytes)
    }

    /// A call arrived.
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

    /// A message arrived.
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
            // What is refused for its length would drown all that was ever granted.
            guard request.ttl <= Executor.leaseTTLMax else { return }
            metrics.lease.ttlSeconds.observe(UInt64(max(0, request.ttl)))
        } catch {
            // What can't be read has no time to live; the service answers it.
        }
    }

    /// Where the time of a method's calls goes, besides its own histogram.
    private func histogram(of method: Method) -> Histogram? {
        switch method {
        case .snapshot: metrics.disk.snapshotSeconds
        case .defragment: metrics.disk.defragSeconds
        case .hash: metrics.mvcc.hashSeconds
        case .hashKV: metrics.mvcc.hashRevSeconds
        default: metrics.methods[method.rawValue].handlingSeconds
        }
    }

    /// The client will send no more.
    func halfClosed(_ work: CallWork) {
        router.halfClose(work)
    }

    /// The call is gone.
    func canceled(_ work: CallWork) {
        router.cancel(work)
    }

    /// The client has taken most of what was sent.
    func drained(_ work: CallWork) {
        router.drained(work)
    }

    /// The loop has dealt with what it read.
    func endTurn() { router.checkInvariants() }

    /// A message of a stream was queued for the client.
    func sent(_ method: Method) {
        metrics.methods[method.rawValue].streamSent.increment()
    }

    /// The call ended.
    func finished(_ call: any ClientCall, _ method: Method, _ code: GRPCCode) {
        let counts = metrics.methods[method.rawValue]
        counts.finished(code: Int(code.rawValue))
        let now = Int64(MonotonicClock.nanoseconds)
        let elapsed = UInt64(max(0, now - call.startNanoseconds))
        counts.handlingSeconds?.observe(nanoseconds: elapsed)
        let other = histogram(of: method)
        if code == .ok, other !== counts.handlingSeconds { other?.observe(nanoseconds: elapsed) }
        metrics.requests.observe(
            method.rawValue, onlyReads: method == .txn && TxnRequest.isReadOnlyMessage(call.lastMessage),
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
