// SpaceObserver.swift: samples the size of the store and the free space of its disks, for the member's report.
// Belongs here: measuring. Never here: estimating (SpaceHistory.swift). Only `sample` does any work, and never on the
// replica's loop.

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import NIOCore
internal import Settings
internal import Synchronization

/// Tracks this member's space usage; thread-safe.
final class SpaceObserver: Sendable {
    private let status: PublishedStatus
    /// The data directory, then the WAL's if it is set.
    private let directories: [String]
    private let history: Mutex<SpaceHistory>
    private let latest = Mutex<SpaceReport?>(nil)

    init(configuration: Configuration, status: PublishedStatus) {
        self.status = status
        directories = [configuration.dataDirectory, configuration.walDirectory]
            .filter { !$0.isEmpty }.map { Configuration.absolutePath($0) }
        history = Mutex(
            SpaceHistory(
                quotaBytes: configuration.quotaBackendBytes,
                compactsAutomatically: configuration.autoCompaction != .off))
    }

    func follow(_ configuration: Configuration) {
        history.withLock {
            $0.quotaBytes = configuration.quotaBackendBytes
            $0.compactsAutomatically = configuration.autoCompaction != .off
        }
    }

    /// Nil before the first sample.
    var report: SpaceReport? { latest.withLock { $0 } }

    /// Samples on `loop` until it shuts down.
    func start(on loop: any EventLoop) {
        loop.scheduleRepeatedTask(
            initialDelay: .milliseconds(200), delay: .seconds(SpaceHistory.intervalSeconds)
        ) { [weak self] _ in self?.sample() }
    }

    private func sample() {
        // The size is 0 until the replica has published its state.
        guard status.bytesInUse > 0 else { return }
        let disks = directories.map(measure)
        let report = history.withLock { history in
            history.add(
                seconds: Double(MonotonicClock.now.milliseconds) / 1000,
                bytesInUse: status.bytesInUse, compactedRevision: max(0, status.compactedRevision),
                disks: disks)
            return history.report
        }
        latest.withLock { $0 = report }
    }

    private func measure(_ directory: String) -> DiskReport {
        var disk = DiskReport.empty
        disk.directory = directory
        disk.holdsDatabase = directory == directories.first
        var space = statvfs()
        guard statvfs(directory, &space) == 0, space.f_blocks > 0 else { return disk }
        func bytes(_ blocks: Double) -> Int64 { Int64(min(blocks * Double(space.f_frsize), 1e18)) }
        // As in df, blocks that are reserved for root count as neither used nor free.
        let used = max(0, Double(space.f_blocks) - Double(space.f_bfree))
        disk.freeBytes = bytes(Double(space.f_bavail))
        disk.totalBytes = bytes(used + Double(space.f_bavail))
        return disk
    }
}
