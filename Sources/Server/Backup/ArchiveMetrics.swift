// ArchiveMetrics.swift: the metrics of the continuous backup.
// Belongs here: names and help texts. Never here: when they change (ArchiveThread.swift).

internal import Machine
internal import Member
internal import Synchronization

/// What is exported of the archive; any thread.
final class ArchiveMetrics: Sendable {
    let revision: Gauge
    let writtenBytes: Counter
    let failures: Counter
    let gaps: Counter
    /// When the archive was last complete, in milliseconds of the monotonic clock; 0 if another member writes it.
    private let completeAt = Atomic<UInt64>(0)

    init(_ registry: inout MetricRegistry) {
        revision = registry.gauge(
            "martlet_archive_revision",
            "Newest revision that this member has written to or found in the archive.")
        writtenBytes = registry.counter(
            "martlet_archive_written_bytes_total",
            "Bytes of log and bases that this member has archived.")
        failures = registry.counter(
            "martlet_archive_failure_total", "Writes to and removals from the archive that failed.")
        gaps = registry.counter(
            "martlet_archive_gaps_total",
            "Gaps in the archive, after each of which a new base was started.")
        let lag = registry.gauge(
            "martlet_archive_lag_seconds",
            "Time since the archive last had all committed changes; 0 if another member writes it.")
        // Computed by the scrape, so that it grows while the thread waits for a dead disk.
        lag.bind { [weak self] in self?.lagSeconds ?? 0 }
    }

    /// Nil if another member writes the archive.
    var lagSeconds: Double? {
        let since = completeAt.load(ordering: .relaxed)
        return since == 0 ? nil : Double(MonotonicClock.now.since(Tick(milliseconds: since))) / 1000
    }

    func note(completeAt moment: Tick?) {
        completeAt.store(moment?.milliseconds ?? 0, ordering: .relaxed)
    }
}
