// BackupScheduler.swift: the thread that makes backups when they are due.
// Belongs here: when and on which member backups run, logs and metrics. Never here: writing the file (BackupWriter).
// The wall clock only dates backups; due times are on the monotonic clock.

internal import Backup
internal import Glibc
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Storage
internal import Synchronization

/// Makes backups on a thread of its own until stopped.
///
/// The thread can block forever, for example on a network file system whose server is down. Other threads can therefore
/// release its pinned pages (`abortIfTooSlow`) and shut down without it (`stop`).
final class BackupScheduler: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards the properties marked "Monitor"; the others belong to the thread.
    private let settings: BackupSettings
    private let writer: BackupWriter
    private let metrics: BackupMetrics
    private let logger: Logger
    private let isDesignatedWriter: @Sendable () -> Bool
    private let mayBeStale: @Sendable () -> Bool
    private let gapStart: @Sendable () -> Int64
    private let operatorRequests: @Sendable () -> UInt64
    /// The last value of `operatorRequests` for which a backup was made due.
    private var requestsSeen: UInt64
    /// The first backup that was made for the latest request, until the bucket has it.
    private var requestedBackup: (requests: UInt64, name: BackupName)?
    private let uploader: BackupUploader?
    private let worker = Worker("backup schedule")
    /// When the next backup is due, on the monotonic clock, because the wall clock can jump.
    private(set) var due: UInt64 = 0
    private var wasWriter = false
    private var hasFailed = false
    private var lastGapStart: Int64 = 0
    /// The newest backup found in the directory, to be uploaded once this member is the designated writer.
    private var pendingUpload: BackupName?
    /// The consecutive polls at which this member was neither the designated writer nor up to date with a leader.
    private var cutOffPolls = 0
    private let monitor = Monitor()
    /// Monitor: the reader that pins the state for the running backup; nil once that state is copied.
    private weak var reader: SnapshotReader?
    /// Monitor: when `reader` last made progress, on the monotonic clock.
    private var lastProgress: UInt64 = 0
    /// Monitor: whether `abortIfTooSlow` has aborted the running backup and reported the failure.
    private var isAborted = false
    /// Monitor: whether a backup of the present revision is wanted now, and the last one that such a request found.
    private var request: (isOpen: Bool, result: BackupName?) = (false, nil)

    /// The directories that scheduler threads of this process write to.
    ///
    /// A new thread must wait for its predecessor, which may still be blocked on the disk after an in-process restart.
    private static let directoriesInUse = Mutex<Set<String>>([])
    /// How long `stop` waits for the thread to exit.
    static let stopMilliseconds: UInt64 = 3000
    /// A backup that has made no progress for this long counts as stuck.
    private static let stuckNanoseconds: UInt64 = 30_000_000_000
    private static let pollMilliseconds: UInt64 = 1000
    /// The polls between two searches of a cut-off member for a backup to upload; an ordinary election is shorter.
    private static let cutOffSearchPolls = 5
    /// The maximum delay before a failed backup is retried.
    private static let retryNanoseconds: UInt64 = 60_000_000_000

    /// - Parameters:
    ///   - dataDirectory: the member's data directory, which may share free space with the backups.
    ///   - disk: the disk for the backups.
    ///   - uploader: uploads the backups to a bucket; nil for no upload.
    ///   - mayBeStale: whether this member is cut off from the leader, or cannot apply its entries.
    ///   - gapStart: the revision at which a standby last replaced its data; 0 if it never did.
    ///   - operatorRequests: how often `martlet backup now` has asked for a backup.
    ///   - isDesignatedWriter: whether this member should make the next backup.
    init(
        settings: BackupSettings, key: RecoveryKey? = nil, identity: Identity, pages: PageStore,
        dataDirectory: String,
        disk: any Disk = PosixDisk(), uploader: BackupUploader? = nil, metrics: BackupMetrics,
        logger: Logger, mayBeStale: @escaping @Sendable () -> Bool = { false },
        gapStart: @escaping @Sendable () -> Int64 = { 0 },
        operatorRequests: @escaping @Sendable () -> UInt64 = { 0 },
        isDesignatedWriter: @escaping @Sendable () -> Bool
    ) {
        self.settings = settings
        writer = BackupWriter(
            pages: pages, directory: settings.directory, dataDirectory: dataDirectory,
            identity: identity, bytesPerSecond: settings.bytesPerSecond, disk: disk,
            key: key, stopping: worker.stopping)
        self.uploader = uploader
        self.metrics = metrics
        self.logger = logger
        self.mayBeStale = mayBeStale
        self.gapStart = gapStart
        self.operatorRequests = operatorRequests
        requestsSeen = operatorRequests()
        self.isDesignatedWriter = isDesignatedWriter
    }

    func start() {
        uploader?.start()
        // Normal priority, because the store waits for locks that this thread takes for each page.
        worker.start { [self] in
            guard claimDirectory() else { return }
            run()
            Self.directoriesInUse.withLock { _ = $0.remove(settings.directory) }
        }
    }

    /// Waits until no other thread uses the backup directory; returns false if the scheduler is stopped first.
    private func claimDirectory() -> Bool {
        while !Self.directoriesInUse.withLock({ $0.insert(settings.directory).inserted }) {
            guard worker.wait(milliseconds: Self.pollMilliseconds) else { return false }
        }
        return true
    }

    /// Stops the thread, and aborts a running backup.
    ///
    /// A thread that is blocked on its disk is abandoned, and exits once the disk responds. Until then it keeps the
    /// page store in memory, and no other scheduler of this process uses the directory.
    func stop(withinMilliseconds limit: UInt64 = BackupScheduler.stopMilliseconds) {
        defer { uploader?.stop() }
        guard !worker.stop(withinMilliseconds: limit) else { return }
        logger.error(
            "the backup disk is unresponsive; stopping without waiting for it",
            metadata: ["directory": "\(settings.directory)"])
    }

    /// Aborts a backup that pins too much memory; called every second by a thread that never waits for the backup disk.
    func abortIfTooSlow(overlayBytesMax: Int? = nil) {
        monitor.lock()
        defer { monitor.unlock() }
        guard let reader else { return }
        // A stuck backup is not worth slowing client writes for, so it gets only a quarter of the limit.
        let isStuck = MonotonicClock.nanoseconds - lastProgress > Self.stuckNanoseconds
        let limit = (overlayBytesMax ?? reader.pinnedBytesMax) / (isStuck ? 4 : 1)
        guard reader.isTooOld(overlayBytesMax: limit), reader.revokePin() else { return }
        isAborted = true
        report(.tooSlow)
    }

    /// Returns a backup with the store's present revision, or asks for one ahead of the schedule.
    func requestBackup(of revision: Int64) -> BackupName? {
        monitor.withLock {
            request.isOpen = request.result?.revision != revision
            return request.isOpen ? nil : request.result.take()
        }
    }

    private func serveRequest() {
        guard monitor.withLock({ exchange(&request.isOpen, with: false) }) else { return }
        let name = writer.coveringBackup
        monitor.withLock { request.result = name }
        if name == nil, !hasFailed { due = 0 }
    }

    private func serveOperator() {
        if let (requests, name) = requestedBackup, uploader?.hasUploaded(name) != false {
            metrics.servedRequests.set(Int64(clamping: requests))
        }
        let requests = operatorRequests()
        if requests > exchange(&requestsSeen, with: requests) { due = 0 }
    }

    private func note(made name: BackupName) {
        metrics.lastSeconds.set(WallTime.now().millisecondsSince1970 / 1000)
        uploader?.note(name)
        if requestedBackup?.requests != requestsSeen { requestedBackup = (requestsSeen, name) }
    }

    private func note(_ reader: SnapshotReader) {
        monitor.lock()
        defer { monitor.unlock() }
        self.reader = reader
        lastProgress = MonotonicClock.nanoseconds
    }

    private var wasAborted: Bool {
        monitor.withLock { isAborted }
    }

    private var interval: UInt64 { UInt64(settings.interval.nanosecondsClamped) }

    private func run() {
        // Every member checks the directory at startup, so that an unusable one is reported before it is needed.
        due = nextDue()
        wasWriter = true
        while worker.wait(milliseconds: Self.pollMilliseconds) { backUpIfDue() }
    }

    /// Makes a backup if one is due; called periodically.
    func backUpIfDue() {
        let isWriter = isDesignatedWriter()
        // The previous writer may have made backups in the same directory, and replaced data has none yet.
        let gap = gapStart()
        if isWriter, !wasWriter || gap != lastGapStart { due = nextDue() }
        wasWriter = isWriter
        lastGapStart = gap
        cutOffPolls = !isWriter && mayBeStale() ? cutOffPolls + 1 : 0
        guard isWriter else { return uploadIfCutOff() }
        if let name = pendingUpload.take() { uploader?.note(name) }
        serveRequest()
        serveOperator()
        guard MonotonicClock.nanoseconds >= due else { return }
        // Repeated backups of a stale state would displace newer data, but a survivor's last writes are worth one.
        if mayBeStale(), let name = writer.coveringBackup {
            uploader?.note(name)
            return
        }
        hasFailed = !makeBackup()
        let pause = hasFailed ? min(interval, Self.retryNanoseconds) : interval
        due = MonotonicClock.nanoseconds + pause
    }

    /// Uploads the directory's best backup while no leader can be relied on to upload it, or a later one.
    ///
    /// Any number of members may do so, however stale they are: an object is named after its backup's time and
    /// revision, and an upload deletes nothing.
    private func uploadIfCutOff() {
        guard let uploader, cutOffPolls > 0, cutOffPolls.isMultiple(of: Self.cutOffSearchPolls),
            let name = writer.furthestBackup
        else { return }
        uploader.note(name)
    }

    /// Derives the next due time from the newest backup, so that a restart does not reset the interval.
    private func nextDue() -> UInt64 {
        do throws(BackupError) {
            try writer.prepare()
            guard let newest = try writer.existing().last,
                let timeInName = newest.millisecondsSince1970
            else { return 0 }
            pendingUpload = newest
            // A future timestamp, as after the clock was set back, must not postpone a backup beyond one interval.
            let now = WallTime.now().millisecondsSince1970
            let createdAt = min(timeInName, now)
            metrics.lastSeconds.set(createdAt / 1000)
            let age = UInt64(now - createdAt) * 1_000_000
            return MonotonicClock.nanoseconds + (age < interval ? interval - age : 0)
        } catch {
            report(error)
            return 0
        }
    }

    /// Makes a backup; returns whether it succeeded.
    private func makeBackup() -> Bool {
        let began = MonotonicClock.nanoseconds
        monitor.withLock { isAborted = false }
        do throws(BackupError) {
            try writer.prepare()
            // Remove surplus backups first, in case `keep` was lowered: the new backup may need their space.
            removeOld(created: nil)
            let report = try writer.write(onProgress: note(_:))
            let milliseconds = (MonotonicClock.nanoseconds - began) / 1_000_000
            metrics.successes.increment()
            metrics.lastBytes.set(Int64(report.byteCount))
            metrics.lastMilliseconds.set(Int64(milliseconds))
            logger.info(
                "made a backup",
                metadata: [
                    "file": "\(settings.directory)/\(report.name.text)",
                    "bytes": "\(report.byteCount)", "revision": "\(report.name.revision)",
                    "milliseconds": "\(milliseconds)",
                ])
            removeOld(created: report.name)
            note(made: report.name)
            return true
        } catch .alreadyMade(let name) {
            note(made: name)
            return true
        } catch {
            if !wasAborted { report(error) }
            return false
        }
    }

    /// Removes surplus backups; a failure is logged, but does not fail the backup.
    private func removeOld(created: BackupName?) {
        let removal = writer.removeOld(keep: settings.keep, created: created)
        for name in removal.removed {
            logger.info("removed an old backup", metadata: ["file": "\(name)"])
        }
        // Logged once per attempt, before writing, so that it also appears if the backup fails for lack of space.
        if created == nil, let newest = removal.others.last {
            let isExpected = gapStart() > 0
            logger.log(
                level: isExpected ? .warning : .error,
                isExpected
                    ? "backups from before the standby replaced its data are kept until you remove them"
                    : """
                    backup directory has backups from another incarnation of this cluster; check that --data-dir is \
                    mounted
                    """,
                metadata: [
                    "directory": "\(settings.directory)", "count": "\(removal.others.count)",
                    "newest": "\(newest.text)",
                ])
        }
        guard let failure = removal.failure else { return }
        logger.error(
            "an old backup could not be removed",
            metadata: ["directory": "\(settings.directory)", "error": "\(failure)"])
    }

    private func report(_ error: BackupError) {
        if case .stopped = error { return }
        metrics.failures.increment()
        logger.error(
            "backup failed; will retry",
            metadata: ["directory": "\(settings.directory)", "error": "\(error)"])
    }
}
