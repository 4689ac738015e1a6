// ReplicaMeter.swift: metrics for the replica's requests and background work, and warnings about late heartbeats.
// Belongs here: timing the activities that the replica reports. Never here: the work (Member/Replica).

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Storage

/// Measures the replica; confined to its thread.
final class ReplicaMeter {
    private let metrics: Metrics
    private let slowNanoseconds: UInt64
    private let heartbeatMilliseconds: UInt64
    private let lateHeartbeats: RateLimitedWarning
    private var startedAt: UInt64 = 0
    private var compactionStartedAt: UInt64?

    /// - Parameters:
    ///   - slowApply: `--warning-apply-duration`; zero disables the slow apply count.
    ///   - heartbeatMilliseconds: `--heartbeat-interval`.
    init(
        metrics: Metrics, logger: Logger, slowApply: Duration, heartbeatMilliseconds: UInt64
    ) {
        self.metrics = metrics
        slowNanoseconds = slowApply > .zero ? UInt64(slowApply.nanosecondsClamped) : .max
        self.heartbeatMilliseconds = heartbeatMilliseconds
        lateHeartbeats = RateLimitedWarning(logger)
    }

    func note(_ activity: ReplicaActivity) {
        switch activity {
        case .executing: startedAt = MonotonicClock.nanoseconds
        case .executed(let operation, let succeeded):
            let elapsed = MonotonicClock.nanoseconds - startedAt
            if elapsed > slowNanoseconds { metrics.server.slowApplies.increment() }
            metrics.server.applySeconds(operation, success: succeeded)
                .observe(nanoseconds: elapsed)
        case .expiredLeases(let count): metrics.lease.expired.increment(by: UInt64(count))
        case .compacting: compactionStartedAt = compactionStartedAt ?? MonotonicClock.nanoseconds
        }
    }

    func observe(at event: ReplicaEvent) {
        switch event {
        case .compacted: compacted()
        // Stop timing an interrupted compaction, because the next leader finishes it.
        case .leaderChanged: compactionStartedAt = nil
        default: break
        }
    }

    /// Records that a compaction has removed its last row.
    private func compacted() {
        metrics.mvcc.compactionLastSeconds.set(WallClock.secondsSince1970)
        guard let startedAt = compactionStartedAt.take() else { return }
        metrics.mvcc.compactionMilliseconds.observe(
            nanoseconds: MonotonicClock.nanoseconds - startedAt)
    }

    /// Counts and logs a late heartbeat if the leader woke more than one heartbeat interval after `due`.
    func woke(due: Tick?, now: Tick, sendsHeartbeats: Bool) {
        guard sendsHeartbeats, let due, now.since(due) > heartbeatMilliseconds else { return }
        metrics.server.heartbeatSendFailures.increment()
        // The text before the colon matches etcd's, because scripts search for it.
        lateHeartbeats.log(
            """
            leader failed to send out heartbeat on time: the host is overloaded or was paused, or a request took \
            too long
            """,
            [
                "late by": "\(now.since(due))ms",
                "heartbeat-interval": "\(heartbeatMilliseconds)ms",
            ], at: now)
    }
}

extension ReplicaMeter {
    convenience init(_ configuration: Configuration, metrics: Metrics, logger: Logger) {
        self.init(
            metrics: metrics, logger: logger, slowApply: configuration.warningApplyDuration,
            heartbeatMilliseconds: UInt64(configuration.heartbeatIntervalMilliseconds))
    }
}
