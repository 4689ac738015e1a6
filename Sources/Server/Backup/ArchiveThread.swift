// ArchiveThread.swift: the thread that writes the continuous backup, or monitors it while another member writes.
// Belongs here: clocks, polling, retries, log lines and metrics. Never here: what is written (Backup/Archive).

internal import Backup
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Settings
internal import Storage
internal import Synchronization

/// Runs an `Archiver` until stopped; only `stop` ever waits for the thread, and only briefly.
final class ArchiveThread: @unchecked Sendable {
    // @unchecked Sendable: `archiver` and the variables belong to the thread.
    /// Nil without the backup flags: the member then only reports whether another one writes the archive.
    private let archiver: Archiver?
    /// Whether the archiver is absent for a reason that `ConfigKeeper` reports.
    private let isSuspended: Bool
    private let pollMilliseconds: UInt64
    private let records: ClusterRecords
    /// The last archive record that could be read.
    private var record = ArchiveRecord.empty
    private var lastRegistration: (body: ArchiveRequest, retryAt: Tick)?
    private let member: MemberID
    private let inbox: ReplicaInbox
    private let clocks: PeerClocks
    private let location: String
    private let metrics: ArchiveMetrics
    private let logger: Logger
    private let isDesignatedWriter: @Sendable () -> Bool
    private let holdLog: (LogIndex?) -> Void
    /// Once canceled, it writes the last changes.
    private let worker = Worker("archive")
    /// Cancels requests to the archive that are in flight.
    private let aborting = StopSignal()

    private static let retryMillisecondsMin: UInt64 = 250
    private static let retryMillisecondsMax: UInt64 = 8000
    /// How much WAL is retained for a lagging archive, unless `--martlet-log-retention-bytes` is larger.
    private static let logHoldBytesMin = 256 << 20

    /// - Parameter plan: nil if this member may write nothing.
    init(
        backups: Backups, plan: Backups.Plan?, bucket: S3Bucket?,
        isDesignatedWriter: @escaping @Sendable () -> Bool
    ) {
        let store = backups.store
        let metrics = backups.metrics.archive
        let logger = backups.logger
        inbox = backups.inbox
        clocks = backups.clocks
        self.metrics = metrics
        self.logger = logger
        member = backups.identity.member
        self.isDesignatedWriter = isDesignatedWriter
        records = backups.records
        isSuspended = plan == nil
        let retained = Int(clamping: backups.configuration.logRetentionBytes)
        holdLog = { [checkpoints = backups.checkpoints] first in
            checkpoints?.hold(
                first.map { LogHold(first: $0, bytesMax: max(Self.logHoldBytesMin, retained)) })
        }
        guard let plan, case let backup = plan.settings, backup.isContinuous else {
            archiver = nil
            location = ""
            pollMilliseconds = ArchiveMonitor.reportMilliseconds
            holdLog(nil)
            return
        }
        let archive = backups.archive(of: plan, in: bucket, stopping: aborting)
        var settings = ArchiverSettings(
            rpoMilliseconds: UInt64(backup.rpo.milliseconds),
            retentionSeconds: backup.retention.components.seconds,
            bytesPerSecond: backup.bytesPerSecond)
        settings.destination = backup.archiveLocation
        settings.member = backup.source == .member ? member : .nobody
        metrics.monitor.withLock { [settings] in
            $0.assume(rpoMilliseconds: settings.rpoMilliseconds)
        }
        settings.startSecond = WallClock.secondsSince1970
        location = archive.location
        pollMilliseconds = settings.pollMilliseconds
        let baseFailures = RateLimitedWarning(logger)
        archiver = Archiver(
            settings, store: archive, pages: store.pages, log: store.log,
            seed: .random(in: 0...UInt64.max)
        ) { Self.report($0, in: archive.location, metrics, logger, baseFailures) }
        holdLog(.zero)
    }

    /// Starts the thread, unless the member neither writes an archive nor has one to monitor; call it again whenever
    /// the cluster's records change.
    func startIfNeeded(_ record: ArchiveRecord) {
        if archiver != nil {
            worker.start { [self] in if let archiver { run(archiver) } }
        } else if record.expectsArchive || isExpected {
            worker.run { [self] in runWithoutArchiver() }
            worker.wake()
        }
    }

    private var isExpected: Bool { metrics.monitor.withLock { $0.isExpected } }

    /// Writes the last changes and stops the thread; abandons the thread if its disk or bucket is unresponsive.
    func stop() {
        guard !worker.stop(withinMilliseconds: BackupScheduler.stopMilliseconds) else { return }
        aborting.trigger()
        logger.warning(
            "the archive is unresponsive; stopping without waiting for it",
            metadata: ["archive": "\(location)"])
    }

    private func runWithoutArchiver() {
        var hasWarned = false
        var pause: UInt64 = 0
        while worker.wait(milliseconds: pause) {
            let record = readRecord()
            resetLagIfUnexpected()
            noteIdle(record: record)
            let isLeadingWithoutArchive = !record.location.isEmpty && isDesignatedWriter()
            if isLeadingWithoutArchive, !hasWarned, !isSuspended {
                logger.error(
                    """
                    this member leads without --martlet-backup-continuous, so it archives nothing; give it the flags, \
                    or run "martlet backup off"
                    """, metadata: ["archive": "\(record.location)"])
            }
            hasWarned = isLeadingWithoutArchive
            guard isExpected else { return }
            pause = pollMilliseconds
        }
    }

    private func run(_ archiver: Archiver) {
        var pause: UInt64 = 0
        var failures: UInt64 = 0
        var wasWriter: Bool = false
        // The WAL is retained during the first idle polls, because this member may yet become the writer.
        var idlePolls = 0
        resetLagIfUnexpected()
        while worker.wait(milliseconds: pause) {
            pause = pollMilliseconds
            guard isDesignatedWriter() else {
                // Flush the buffered changes: they are committed, and the next writer may be stopped before it writes
                // them.
                if wasWriter { _ = step(archiver, isLast: true, failures: &failures) }
                idlePolls += 1
                if wasWriter || idlePolls > Self.holdIdlePollsMax { holdLog(nil) }
                archiver.suspend()
                wasWriter = false
                failures = 0
                noteIdle(record: nil)
                continue
            }
            // Update the monitor first, because the step may block on a hung disk.
            if !wasWriter { noteWriting(archiver) }
            wasWriter = true
            guard let hasMore = step(archiver, isLast: false, failures: &failures) else {
                pause = min(
                    Self.retryMillisecondsMin << min(failures, 8), Self.retryMillisecondsMax)
                continue
            }
            register(archiver)
            if hasMore { pause = 0 }
        }
        // This member may have become the writer since the last poll.
        if !wasWriter, isDesignatedWriter() {
            _ = step(archiver, isLast: false, failures: &failures)
        }
        while !aborting.isTriggered, step(archiver, isLast: true, failures: &failures) == true {}
        guard !aborting.isTriggered else { return }
        guard failures == 0 else {
            return logger.error(
                "stopping with changes that the archive lacks", metadata: ["archive": "\(location)"]
            )
        }
        do throws(ArchiveError) {
            try archiver.confirmEnd(at: moment)
        } catch {
            logger.warning(
                "failed to confirm the end of the archive", metadata: ["error": "\(error)"])
        }
    }

    private static let holdIdlePollsMax = 30

    private var moment: Archiver.StepContext {
        Archiver.StepContext(
            now: MonotonicClock.now, clocks: clocks.read(), status: inbox.status)
    }

    private func readRecord() -> ArchiveRecord {
        record = records.current?.archive ?? record
        return record
    }

    /// Proposes this member's archive location and chain, periodically, until the cluster has recorded them.
    private func register(_ archiver: Archiver) {
        let now = MonotonicClock.now
        let leader = inbox.status.raft.leader
        guard let body = archiver.registration(replacing: readRecord()),
            body != lastRegistration?.body || now >= lastRegistration?.retryAt ?? now,
            // A leader of an older release would refuse the request, at the cost of a log entry each time.
            metrics.monitor.withLock({ $0.hasReports(from: leader, now: now) })
        else { return }
        lastRegistration = (body, now.advanced(milliseconds: ArchiveMonitor.reportMilliseconds))
        inbox.submit(.archive(body))
    }

    /// The lag counts from the moment at which an archive is first expected.
    private func resetLagIfUnexpected() {
        if !isExpected { noteIdle(record: .empty) }
    }

    private func noteIdle(record: ArchiveRecord?) {
        let status = inbox.status
        updateMonitor {
            $0.noteIdle(
                record: record, leader: status.raft.leader,
                state: (status.published.databaseHash, status.published.revision),
                now: MonotonicClock.now)
        }
    }

    private func noteWriting(_ archiver: Archiver) {
        let progress = archiver.progress
        let completeAt = archiver.completeAt
        updateMonitor { $0.noteWriting(progress, completeAt: completeAt) }
    }

    /// An abandoned thread reports nothing, because the monitor belongs to its successor.
    private func updateMonitor(_ update: (inout ArchiveMonitor) -> Void) {
        metrics.monitor.withLock { if !aborting.isTriggered { update(&$0) } }
    }

    /// Runs one archiver step; returns whether more work is ready, or nil after a failure.
    private func step(_ archiver: Archiver, isLast: Bool, failures: inout UInt64) -> Bool? {
        defer {
            holdLog(archiver.firstNeededIndex)
            noteWriting(archiver)
        }
        do throws(ArchiveError) {
            let hasMore = try archiver.step(at: moment, isLast: isLast)
            if failures > 0 {
                logger.info("the archive works again", metadata: ["archive": "\(location)"])
            }
            failures = 0
            return hasMore
        } catch {
            guard error != .stopped else { return nil }
            metrics.failures.increment()
            // Logs about once a minute while the failures continue.
            if failures % 8 == 0 {
                logger.error(
                    "failed to write the archive; will retry",
                    metadata: ["archive": "\(location)", "error": "\(error)"])
            }
            failures += 1
            return nil
        }
    }

    private static func report(
        _ event: ArchiveEvent, in location: String, _ metrics: ArchiveMetrics, _ logger: Logger,
        _ baseFailures: RateLimitedWarning
    ) {
        switch event {
        case .resumed(let chain, let revision):
            logger.info(
                "continuing the archive",
                metadata: ["chain": "\(location)\(chain.path)", "revision": "\(revision)"])
        case .started(let chain):
            logger.info(
                "starting a chain in the archive", metadata: ["chain": "\(location)\(chain.path)"])
        case .gap(let revision, let reason):
            metrics.gaps.increment()
            logger.error(
                "the archive has a gap; taking a new base",
                metadata: [
                    "archive": "\(location)",
                    "after-revision": "\(revision.map(String.init) ?? "unknown")",
                    "reason": "\(reason)",
                ])
        case .conflict(let chains):
            logger.error(
                "another cluster, or a copy of this one, has written to the archive",
                metadata: [
                    "archive": "\(location)",
                    "chains": "\(chains.map(\.text).joined(separator: ", "))",
                ])
        case .wroteSegment(_, let byteCount):
            metrics.writtenBytes.increment(by: UInt64(byteCount))
        case .wroteBase(let revision, let byteCount):
            metrics.writtenBytes.increment(by: UInt64(byteCount))
            logger.info(
                "archived a base",
                metadata: [
                    "archive": "\(location)", "revision": "\(revision)", "bytes": "\(byteCount)",
                ])
        case .baseFailed(let error):
            metrics.failures.increment()
            baseFailures.log(
                "failed to write a new base to the archive; will retry",
                ["archive": "\(location)", "error": "\(error)"], at: MonotonicClock.now)
        case .removalFailed(let error):
            guard error != .stopped else { return }
            metrics.failures.increment()
            logger.error(
                "failed to remove old files from the archive", metadata: ["error": "\(error)"])
        }
    }
}
