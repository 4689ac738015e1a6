// StandbyMetrics.swift: the metrics and the report of a standby.
// Belongs here: names, help texts and the lag. Never here: when the state changes (StandbyThread.swift).

internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import Standby
internal import Synchronization

/// A standby's state as this member last read it; thread-safe.
final class StandbyMetrics: Sendable {
    struct State {
        var record = StandbyRecord.empty
        var revision: Int64 = 0
        /// When the last change arrived, in seconds since 1970.
        var changeSecond: Int64 = 0
        /// Nil unless this member leads.
        var progress: StandbyProgress?
        var relay = RelayState.empty
    }

    let state = Mutex(State())
    let relayed = Atomic<UInt64>(0)
    let unknownOutcomes = Atomic<UInt64>(0)
    private let started = MonotonicClock.now

    init(_ registry: inout MetricRegistry) {
        func gauge(
            _ name: String, _ help: String,
            _ value: @escaping @Sendable (StandbyReport, Int64) -> Double
        ) {
            registry.gauge(name, help).bind { [weak self] in
                self.map { value($0.report, $0.state.withLock { $0.revision }) } ?? 0
            }
        }
        gauge(
            "martlet_standby_phase",
            "0 on an ordinary cluster; 1 copying, 2 following, 3 stopped, 4 promoted, 5 demoted."
        ) { report, _ in
            Double(report.record.phase.rawValue)
        }
        gauge(
            "martlet_standby_lag_seconds",
            "On the leader of a standby or a demoted cluster, the time since it last had all of the source's revisions."
        ) { report, _ in
            Double(report.lagMilliseconds) / 1000
        }
        gauge(
            "martlet_standby_lag_revisions",
            "On a standby's leader, the known revisions of the source that it lacks."
        ) { report, revision in
            Double(max(0, report.sourceRevision - revision))
        }
        gauge(
            "martlet_standby_compared_timestamp_seconds",
            "When the standby was last found equal to its source."
        ) { report, _ in
            Double(report.record.comparedSecond)
        }
        gauge(
            "martlet_standby_gap_timestamp_seconds",
            "When the standby last replaced its data, which left a gap in its history; 0 if it never did."
        ) { report, _ in
            Double(report.record.gapSecond)
        }
        gauge(
            "martlet_standby_former_source_written",
            "1 if a client has written to the source since the promotion."
        ) { report, _ in
            report.record.strayRevision > 0 ? 1 : 0
        }
        registerRelay(in: &registry)
    }

    private func registerRelay(in registry: inout MetricRegistry) {
        registry.gauge(
            "martlet_standby_forwarding",
            "0 unless a standby forwards writes; then 1, or 2 while this member cannot."
        ).bind { [weak self] in
            self?.state.withLock {
                !$0.record.relay.isOn
                    ? 0 : $0.relay.failure.isEmpty && $0.relay.sourceAlarms.isEmpty ? 1 : 2
            } ?? 0
        }
        registry.gauge(
            "martlet_standby_direct_write_timestamp_seconds",
            "When a standby that forwards last noticed a write that bypassed it; 0 if it never did."
        ).bind { [weak self] in
            self?.state.withLock { Double($0.record.relay.directWrites.second) } ?? 0
        }
        registry.counter(
            "martlet_standby_forwarded_requests_total",
            "Requests that this member has sent to the source for its clients."
        ).bind { [weak self] in self?.relayed.load(ordering: .relaxed) ?? 0 }
        registry.counter(
            "martlet_standby_unknown_outcomes_total",
            "Forwarded writes that failed, although the source may have executed them."
        ).bind { [weak self] in self?.unknownOutcomes.load(ordering: .relaxed) ?? 0 }
    }

    /// Computed when asked, so that the lag keeps growing while the thread is blocked.
    var report: StandbyReport {
        let state = state.withLock { $0 }
        return .with { report in
            report.record = state.record
            // A task's refusal may name a lease or a key, and reports need no login.
            report.record.task = .empty
            report.record.relay.directWrites.keys = []
            report.relay = state.relay
            report.isReplaced = state.progress?.isReplaced == true
            guard let progress = state.progress, state.record.phase.isReadOnly else { return }
            report.failure = progress.failure
            report.unreportedMember = progress.unreportedMember
            report.sourceRevision = progress.sourceRevision
            if case .bytes(let bytes) = progress.sourceQuota { report.sourceQuotaBytes = bytes }
            // A new leader knows only when the last change arrived, which is an upper bound.
            report.lagMilliseconds =
                progress.currentAt == nil && state.changeSecond > 0
                ? 1000 * max(1, WallClock.secondsSince1970 - state.changeSecond)
                : Int64(MonotonicClock.now.since(progress.currentAt ?? started))
        }
    }
}
