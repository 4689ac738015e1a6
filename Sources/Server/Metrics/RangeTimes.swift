// RangeTimes.swift: etcd_server_range_duration_seconds: how long the store takes for a Range.
// Belongs here: the family. Never here: measuring (LoopCounts, RequestRouter).
// Source: etcd 3.6.

internal import Member
import Synchronization

/// Exposes the Range latencies that the event loops measure; has no series until `bind` is called.
final class RangeTimes: Sendable {
    private let counts = Mutex<LoopCounts?>(nil)

    func bind(_ counts: LoopCounts) { self.counts.withLock { $0 = counts } }

    func register(_ registry: inout MetricRegistry) {
        var family = MetricFamily(
            name: "etcd_server_range_duration_seconds", help: "Read latency of Range requests.",
            kind: .histogram, hidesUnused: true, series: [])
        family.dynamic = { [self] in
            guard let counts = counts.withLock({ $0 }) else { return [] }
            return [
                (MetricLabels([("success", "false")]), .histogram(counts.failedRangeSeconds)),
                (MetricLabels([("success", "true")]), .histogram(counts.rangeSeconds)),
            ]
        }
        registry.add(family)
    }
}
