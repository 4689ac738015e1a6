// SlowTurnLogger.swift: logs a warning when executing requests takes too long.
// Belongs here: the threshold and the message. Never here: execution (Replica), the metric (ReplicaMeter.swift).
// Source: etcd's --warning-apply-duration, whose line "apply request took too long" scripts look for.

internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Storage

/// Logs slow turns of the replica; confined to the replica's loop.
struct SlowTurnLogger {
    private let limitMilliseconds: UInt64
    private let logger: Logger
    private var rate = LineRate()

    /// - Parameter limit: longer turns are logged; zero disables the warning.
    init(limit: Duration, logger: Logger) {
        limitMilliseconds = limit > .zero ? UInt64(max(1, limit.milliseconds)) : .max
        self.logger = logger
    }

    mutating func logIfSlow(since began: Tick, requests: [ReplicaRequest]) {
        let now = MonotonicClock.now
        let elapsed = now.since(began)
        guard elapsed > limitMilliseconds else { return }
        guard let suppressed = rate.admit(at: Int64(now.milliseconds) * 1_000_000) else { return }
        var metadata: Logger.Metadata = [
            "took": "\(elapsed)ms", "expected-duration": "\(limitMilliseconds)ms",
            "requests": "\(requests.count)",
            "request size": "\(requests.reduce(0) { $0 + $1.byteCount })",
        ]
        if suppressed > 0 { metadata["lines left out"] = "\(suppressed)" }
        logger.warning("apply request took too long", metadata: metadata)
    }
}
