// ArchiveMetrics.swift: the metrics of the continuous backup.
// Belongs here: names and help texts. Never here: when they change (ArchiveThread.swift), the lag (ArchiveMonitor).

internal import Backup
internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import Raft
internal import Synchronization

/// The archive's metrics, which members without the backup flags export too; thread-safe.
final class ArchiveMetrics: Sendable {
    let writtenBytes: Counter
    let failures: Counter
    let gaps: Counter
    /// Also covers scheduled backups, whose own metrics exist only with a backup directory.
    let inactive: Gauge
    let monitor: Mutex<ArchiveMonitor>

    init(_ registry: inout MetricRegistry, member: MemberID) {
        monitor = Mutex(ArchiveMonitor(member: member, now: MonotonicClock.now))
        let revision = registry.gauge(
            "martlet_archive_revision", "Newest revision that the archive is known to have.")
        writtenBytes = registry.counter(
            "martlet_archive_written_bytes_total",
            "Bytes of log and bases that this member has archived.")
        failures = registry.counter(
            "martlet_archive_failure_total", "Writes to and removals from the archive that failed.")
        gaps = registry.counter(
            "martlet_archive_gaps_total",
            "Gaps in the archive: a chain was missing, had another writer, or could not be continued."
        )
        inactive = registry.gauge(
            "martlet_backup_inactive",
            "1 if configured backups are paused after a restore, stopped in a replaced cluster, or blocked here."
        )
        let lag = registry.gauge(
            "martlet_archive_lag_seconds",
            "Time since the archive was last known to have all committed changes; 0 without an archive."
        )
        let rpo = registry.gauge(
            "martlet_archive_rpo_seconds",
            "Recovery point objective of the archive's writer; 0 if none is known.")
        let conflict = registry.gauge(
            "martlet_archive_conflict",
            "1 if another cluster or a copy has written to the archive, so that a restore may need --timeline."
        )
        // Computed at scrape time, so that the lag keeps growing while the archive thread is blocked on a hung disk.
        lag.bind { [weak self] in Double(self?.progress?.lagMilliseconds ?? 0) / 1000 }
        rpo.bind { [weak self] in Double(self?.progress?.rpoMilliseconds ?? 0) / 1000 }
        revision.bind { [weak self] in Double(self?.progress?.revision ?? 0) }
        conflict.bind { [weak self] in self?.progress?.hasConflict == true ? 1 : 0 }
    }

    /// The current state of the archive; nil if the cluster has none.
    var progress: ArchiveProgress? {
        monitor.withLock { monitor in
            let progress = monitor.progress(at: MonotonicClock.now)
            return monitor.isExpected || progress.writer != 0 ? progress : nil
        }
    }
}
