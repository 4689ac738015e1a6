// BackupScheduler.swift: the thread that makes backups when they are due.
// Belongs here: when, by whom, what is said of it. Never here: the copy (BackupWriter).
// It decides nothing that others rely on, so it may look at the wall clock: for the age of files, and for nothing else.

internal import Glibc
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Storage
internal import Synchronization

/// Makes backups on a thread of its own until stopped.
///
/// That thread may wait for good: for the disk of a network whose server is gone. So others take the pages back that
/// it needs (`abortIfTooSlow`), and end without it (`stop`).
final class BackupScheduler: @unchecked Sendable {
    // @unchecked Sendable: `thread` belongs to the owner; `due`, `wasWriter` and `pendingUpload` to the thread; `monitor`
    // guards what says so.
    private let settings: BackupSettings
    private let writer: BackupWriter
    private let metrics: BackupMetrics
    private let logger: Logger
    private let isDesignatedWriter: @Sendable () -> Bool
    private let uploader: BackupUploader?
    private let stopping = StopSignal()
    private var thread: SystemThread?
    /// When the next one is due, on the monotonic clock: the other one may be set.
    private(set) var due: UInt64 = 0
    private var wasWriter = false
    /// The newest backup that was here: whoever makes the next one sees to its copy.
    private var pendingUpload: BackupName?
    /// Given when the thread has ended.
    private let ended = StopSignal()
    private let monitor = Monitor()
    /// Monitor: has pinned a state for the backup under way; nil once that is copied.
    private weak var reader: SnapshotReader?
    /// Monitor: when it last read some of it, on the monotonic clock.
    private var lastProgress: UInt64 = 0
    /// Monitor: `abortIfTooSlow` has given the backup under way up, and said so.
    private var isAborted = false

    /// Directories that threads of this process write to.
    ///
    /// A node that starts anew with a snapshot may find the thread of the one before it waiting for that disk still.
    private static let directoriesInUse = Mutex<Set<String>>([])
    /// How long the end of the thread is waited for.
    static let stopTimeoutNanoseconds: UInt64 = 3_000_000_000
    /// A backup whose disk has taken nothing for so long is stuck.
    private static let stuckNanoseconds: UInt64 = 30_000_000_000
    private static let pollNanoseconds: UInt64 = 1_000_000_000
    /// After a failure the next attempt comes no later than this.
    private static let retryNanoseconds: UInt64 = 60_000_000_000

    /// - Parameters:
    ///   - dataDirectory: where the store is.
    ///   - disk: for the backups.
    ///   - uploader: what copies them elsewhere; nil for nobody.
    ///   - isDesignatedWriter: whether this member is the one to make the next backup.
    init(
        settings: BackupSettings, identity: Identity, pages: PageStore, dataDirectory: String,
        disk: any Disk = PosixDisk(), uploader: BackupUploader? = nil, metrics: BackupMetrics,
        logger: Logger, isDesignatedWriter: @escaping @Sendable () -> Bool
    ) {
        self.settings = settings
        writer = BackupWriter(
            pages: pages, directory: settings.directory, dataDirectory: dataDirectory,
            identity: identity, bytesPerSecond: settings.bytesPerSecond, disk: disk,
            stopping: stopping)
        self.uploader = uploader
        self.metrics = metrics
        self.logger = logger
        self.isDesignatedWriter = isDesignatedWriter
    }

    func start() {
        uploader?.start()
        // Of the usual priority: the store waits for locks that it takes for each page.
        thread = SystemThread { [self] in
            if claimDirectory() {
                run()
                Self.directoriesInUse.withLock { _ = $0.remove(settings.directory) }
            }
            ended.trigger()
        }
    }

    /// Waits until no other thread writes there; false if this one has to end before.
    private func claimDirectory() -> Bool {
        while !Self.directoriesInUse.withLock({ $0.insert(settings.directory).inserted }) {
            let next = MonotonicClock.nanoseconds + Self.pollNanoseconds
            guard stopping.pause(until: next) else { return false }
        }
        return true
    }

    /// Ends the thread; a backup under way is given up.
    ///
    /// A thread whose disk does not answer in time is left alone. It ends once the disk does; until then the page store
    /// stays in memory, and no other scheduler of this process touches the directory.
    func stop(within nanoseconds: UInt64 = BackupScheduler.stopTimeoutNanoseconds) {
        stopping.trigger()
        defer { uploader?.stop() }
        guard let thread else { return }
        self.thread = nil
        guard ended.pause(until: MonotonicClock.nanoseconds + nanoseconds) else {
            return thread.join()
        }
        logger.error(
            "the backup disk is unresponsive; stopping without waiting for it",
            metadata: ["directory": "\(settings.directory)"])
    }

    /// Takes the pages back from a backup for which too many are kept in memory; called each second by a thread that
    /// does not wait for its disk.
    func abortIfTooSlow(overlayBytesMax: Int? = nil) {
        monitor.lock()
        defer { monitor.unlock() }
        guard let reader else { return }
        // Writes are slowed down for one that goes on, but not for one that does not.
        let isStuck = MonotonicClock.nanoseconds - lastProgress > Self.stuckNanoseconds
        let limit = (overlayBytesMax ?? reader.pinnedBytesMax) / (isStuck ? 4 : 1)
        guard reader.isTooOld(overlayBytesMax: limit), reader.revokePin() else { return }
        isAborted = true
        report(.tooSlow)
    }

    private func note(_ reader: SnapshotReader) {
        monitor.lock()
        defer { monitor.unlock() }
        self.reader = reader
        lastProgress = MonotonicClock.nanoseconds
    }

    private var wasAborted: Bool {
        monitor.lock()
        defer { monitor.unlock() }
        return isAborted
    }

    private var interval: UInt64 { UInt64(settings.interval.nanosecondsClamped) }

    private func run() {
        // Whosever turn it is: that the directory can't be used is told before it matters.
        due = nextDue()
        wasWriter = true
        while stopping.pause(until: MonotonicClock.nanoseconds + Self.pollNanoseconds) { backUpIfDue() }
    }

    /// Makes a backup if it is time; called now and then.
    func backUpIfDue() {
        let isWriter = isDesignatedWriter()
        // Whoever had it before may have made some in the same directory.
        if isWriter, !wasWriter { due = nextDue() }
        wasWriter = isWriter
        guard isWriter else { return }
        if let name = pendingUpload { uploader?.note(name) }
        pendingUpload = nil
        if MonotonicClock.nanoseconds >= due {
            let pause = makeBackup() ? interval : min(interval, Self.retryNanoseconds)
            due = MonotonicClock.nanoseconds + pause
        }
    }

    /// A restart does not begin the interval anew: the newest backup says when the next is due.
    private func nextDue() -> UInt64 {
        do throws(BackupError) {
            try writer.prepare()
            guard let newest = try writer.existing().last, let timeInName = newest.millisecondsSince1970
            else { return 0 }
            pendingUpload = newest
            // One that claims to be of the future, as after the clock was set back, must not stop all.
            let now = LogTimestamp.now().millisecondsSince1970
            let createdAt = min(timeInName, now)
            metrics.lastSeconds.set(createdAt / 1000)
            let age = UInt64(now - createdAt) * 1_000_000
            return MonotonicClock.nanoseconds + (age < interval ? interval - age : 0)
        } catch {
            report(error)
            return 0
        }
    }

    /// Makes a backup; whether there is one now.
    private func makeBackup() -> Bool {
        let began = MonotonicClock.nanoseconds
        monitor.lock()
        isAborted = false
        monitor.unlock()
        do throws(BackupError) {
            try writer.prepare()
            // There are some if fewer are to be kept than before, and this one may need their space.
            removeOld(created: nil)
            let report = try writer.write(onProgress: note)
            let milliseconds = (MonotonicClock.nanoseconds - began) / 1_000_000
            metrics.successes.increment()
            metrics.lastSeconds.set(LogTimestamp.now().millisecondsSince1970 / 1000)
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
            uploader?.note(report.name)
            return true
        } catch {
            if !wasAborted { report(error) }
            return false
        }
    }

    /// Removes those that are not kept; what stays is told, and is no reason to make another backup.
    private func removeOld(created: BackupName?) {
        let removal = writer.removeOld(keep: settings.keep, created: created)
        for name in removal.removed {
            logger.info("removed an old backup", metadata: ["file": "\(name)"])
        }
        // Once for each backup, also for one that finds no space beside them.
        if created == nil, let newest = removal.others.last {
            logger.error(
                """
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
