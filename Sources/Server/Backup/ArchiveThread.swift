// ArchiveThread.swift: the thread on which the continuous backup is written.
// Belongs here: clocks, turns, retries, log lines and metrics. Never here: what is written (Member/Archive).

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// Runs an `Archiver` until stopped; nothing else ever waits for it, except the stop, and that only briefly.
final class ArchiveThread: @unchecked Sendable {
    // @unchecked Sendable: `thread` belongs to the owner, and `archiver` to the thread.
    private let archiver: Archiver
    private let settings: ArchiverSettings
    private let location: String
    private let metrics: ArchiveMetrics
    private let logger: Logger
    private let isOwnTurn: @Sendable () -> Bool
    private let hold: (UInt64?) -> Void
    /// Ends the pauses; the last changes are written after it.
    private let stopping = StopSignal()
    /// Ends the requests.
    private let abandoning: StopSignal
    private let ended = StopSignal()
    private var thread: SystemThread?

    private static let retryMillisecondsMin: UInt64 = 250
    private static let retryMillisecondsMax: UInt64 = 8000
    /// The WAL that is kept for an archive that lags, unless `--martlet-log-retention-bytes` is more.
    private static let heldBytesMin = 256 << 20

    /// Nil unless continuous backup is enabled.
    init?(
        _ configuration: Configuration, _ store: OpenedStore, writer: UInt64,
        checkpoints: CheckpointWork, metrics: ArchiveMetrics?, logger: Logger,
        isOwnTurn: @escaping @Sendable () -> Bool
    ) throws(NodeError) {
        guard let metrics else { return nil }
        let (backup, abandoning) = (configuration.backup, StopSignal())
        let archive = try Self.archive(configuration, writer: writer, stopping: abandoning)
        settings = ArchiverSettings(
            rpoMilliseconds: UInt64(backup.rpo.milliseconds),
            retentionSeconds: backup.retention.components.seconds,
            bytesPerSecond: backup.bytesPerSecond)
        (location, self.metrics, self.logger) = (archive.location, metrics, logger)
        (self.isOwnTurn, self.abandoning) = (isOwnTurn, abandoning)
        archiver = Archiver(
            settings, store: archive, pages: store.pages, log: store.log,
            seed: .random(in: 0...UInt64.max)
        ) { Self.report($0, in: archive.location, metrics, logger) }
        let bytesMax = max(Self.heldBytesMin, Int(clamping: configuration.logRetentionBytes))
        hold = { first in checkpoints.hold(first.map { LogHold(first: $0, bytesMax: bytesMax) }) }
        hold(0)
    }

    private static func archive(
        _ configuration: Configuration, writer: UInt64, stopping: StopSignal
    ) throws(NodeError) -> any ArchiveStore {
        let (backup, data) = (configuration.backup, configuration.dataDirectory)
        guard
            var bucket = try backup.openBucket(
                partBytes: configuration.memoryBudget.uploadPartBytes)
        else {
            return DirectoryArchive("\(backup.directory)/\(ArchiveLocation.folder)", writer: writer)
            {
                PosixDisk().sharesSpace(backup.directory, with: data)
                    ? BackupWriter.storeReserveBytes : BackupWriter.spareBytes
            }
        }
        bucket.failsFast = true
        return S3Archive(bucket, root: ArchiveLocation.folder, stopping: stopping)
    }

    func start() {
        thread = SystemThread { [self] in
            run()
            ended.give()
        }
    }

    /// Writes the last changes, and ends the thread; one whose disk or bucket does not respond is left alone.
    func stop() {
        stopping.give()
        guard let thread = thread.take() else { return }
        guard ended.pause(until: MonotonicClock.nanoseconds + BackupScheduler.patienceNanoseconds)
        else { return thread.join() }
        abandoning.give()
        logger.warning(
            "the archive is unresponsive; stopping without waiting for it",
            metadata: ["archive": "\(location)"])
    }

    private func run() {
        var (pause, failures, hadTurn): (UInt64, UInt64, Bool) = (0, 0, false)
        // Until a member knows its leader, it may turn out to be it.
        var idlePolls = 0
        while stopping.pause(until: MonotonicClock.nanoseconds + pause * 1_000_000) {
            pause = settings.pollMilliseconds
            guard isOwnTurn() else {
                // What it has buffered is committed, and its successor may be stopped next.
                if hadTurn { _ = step(isLast: true, failures: &failures) }
                idlePolls += 1
                if hadTurn || idlePolls > Self.heldPolls { hold(nil) }
                archiver.suspend()
                (hadTurn, failures) = (false, 0)
                metrics.note(completeAt: nil)
                continue
            }
            if !hadTurn { metrics.note(completeAt: MonotonicClock.now) }
            hadTurn = true
            guard let hasMore = step(isLast: false, failures: &failures) else {
                pause = min(
                    Self.retryMillisecondsMin << min(failures, 8), Self.retryMillisecondsMax)
                continue
            }
            if hasMore { pause = 0 }
        }
        // Its turn may have begun since the last poll.
        if !hadTurn, isOwnTurn() { _ = step(isLast: false, failures: &failures) }
        while !abandoning.wasGiven, step(isLast: true, failures: &failures) == true {}
    }

    private static let heldPolls = 30

    /// Whether there is more to do at once; nil after a failure.
    private func step(isLast: Bool, failures: inout UInt64) -> Bool? {
        defer {
            hold(archiver.firstNeededIndex)
            if let moment = archiver.completeAt { metrics.note(completeAt: moment) }
        }
        do throws(ArchiveError) {
            let hasMore = try archiver.step(
                now: MonotonicClock.now, clock: WallClock.secondsSince1970, isLast: isLast)
            if failures > 0 {
                logger.info("the archive works again", metadata: ["archive": "\(location)"])
            }
            failures = 0
            return hasMore
        } catch {
            guard error != .stopped else { return nil }
            metrics.failures.increment()
            // About once a minute while it lasts.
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
        _ event: ArchiveEvent, in location: String, _ metrics: ArchiveMetrics, _ logger: Logger
    ) {
        switch event {
        case .resumed(let chain, let revision):
            metrics.revision.set(revision)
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
                    "archive": "\(location)", "after-revision": "\(revision)",
                    "reason": "\(reason)",
                ])
        case .wroteSegment(let revision, let byteCount):
            metrics.revision.set(revision)
            metrics.writtenBytes.increment(by: UInt64(byteCount))
        case .wroteBase(let revision, let byteCount):
            metrics.revision.set(max(revision, Int64(metrics.revision.value)))
            metrics.writtenBytes.increment(by: UInt64(byteCount))
            logger.info(
                "archived a base",
                metadata: [
                    "archive": "\(location)", "revision": "\(revision)", "bytes": "\(byteCount)",
                ])
        case .removalFailed(let error):
            guard error != .stopped else { return }
            metrics.failures.increment()
            logger.error(
                "failed to remove old files from the archive", metadata: ["error": "\(error)"])
        }
    }
}
