// BackupUploader.swift: the newest backup is copied to a bucket, on a thread of its own: a slow one holds up no backup.
// Belongs here: which one, when it is tried again, what is said of it. Never here: requests (S3Bucket.swift), making
// backups (BackupScheduler.swift).
// No backup is removed from the bucket, which has rules for that: so the key needs no right to remove one.

internal import Logging
internal import Machine
internal import Settings
internal import Storage
internal import Synchronization

/// Copies backups, one at a time.
final class BackupUploader: Sendable {
    private let bucket: S3Bucket
    /// Where the backups are.
    private let directory: String
    private let metrics: BackupMetrics
    private let logger: Logger
    /// The newest one.
    private let newest = Mutex<BackupName?>(nil)
    private let stopping = StopSignal()
    /// Given when the thread has ended.
    private let ended = StopSignal()
    private let thread = Mutex<SystemThread?>(nil)

    private static let pollNanoseconds: UInt64 = 1_000_000_000
    /// After a failure the next attempt comes so much later, and twice as much after each further one.
    private static let retryNanoseconds: UInt64 = 60_000_000_000
    private static let retryNanosecondsMax: UInt64 = 3_600_000_000_000

    init(
        to bucket: S3Bucket, from directory: String, metrics: BackupMetrics, logger: Logger
    ) {
        (self.bucket, self.directory) = (bucket, directory)
        (self.metrics, self.logger) = (metrics, logger)
    }

    /// There is a newer backup, or one that an earlier process may not have copied.
    func note(_ name: BackupName) { newest.withLock { $0 = name } }

    func start() {
        let uploadThread = SystemThread { [self] in
            var last: (name: BackupName, failures: Int, due: UInt64)?
            while stopping.pause(until: MonotonicClock.nanoseconds + Self.pollNanoseconds) {
                guard let name = newest.withLock({ $0 }) else { continue }
                // A newer one does not wait for what is due to the one before.
                if let last, last.name == name, MonotonicClock.nanoseconds < last.due { continue }
                let failures = last?.name == name ? last?.failures ?? 0 : 0
                if upload(name) {
                    last = (name, 0, .max)
                } else {
                    let pause = min(
                        Self.retryNanoseconds << min(failures, 8), Self.retryNanosecondsMax)
                    last = (name, failures + 1, MonotonicClock.nanoseconds + pause)
                }
            }
            ended.trigger()
        }
        thread.withLock { $0 = uploadThread }
    }

    /// Ends the thread; a copy under way is given up.
    func stop() {
        stopping.trigger()
        guard let thread = thread.withLock({ $0 }) else { return }
        let deadline = MonotonicClock.nanoseconds + BackupScheduler.stopTimeoutNanoseconds
        guard ended.pause(until: deadline) else { return thread.join() }
        logger.warning(
            "the backup bucket is unresponsive; stopping without waiting for it",
            metadata: ["to": "\(bucket.location)"])
    }

    /// Copies a backup unless the bucket has it; false if that has to be tried again.
    private func upload(_ name: BackupName) -> Bool {
        let began = MonotonicClock.nanoseconds
        do throws(S3Error) {
            let file = try open(name)
            if try !bucket.has(file, as: name.text, stopping: stopping) {
                try bucket.copy(file, as: name.text, stopping: stopping)
                logger.info(
                    "copied a backup",
                    metadata: [
                        "to": "\(bucket.location)\(name.text)",
                        "milliseconds": "\((MonotonicClock.nanoseconds - began) / 1_000_000)",
                    ])
            }
            metrics.uploadedSeconds.set((name.millisecondsSince1970 ?? 0) / 1000)
            return true
        } catch {
            switch error {
            case .stopped: return true
            // Old ones are removed, and there is a newer one then.
            case .file where newest.withLock({ $0 != name }): return true
            case .connection, .file, .refused, .credentials: break
            }
            metrics.uploadFailures.increment()
            logger.error(
                "failed to upload a backup; will retry",
                metadata: [
                    "file": "\(directory)/\(name.text)", "to": "\(bucket.location)",
                    "error": "\(error)",
                ])
            return false
        }
    }

    private func open(_ name: BackupName) throws(S3Error) -> any DiskFile {
        do throws(DiskError) {
            return try PosixDisk().open("\(directory)/\(name.text)", create: false)
        } catch {
            throw .file(error)
        }
    }
}

extension BackupSettings {
    /// What copies backups, by the flag and the variables of this process; nil if nothing is to.
    func makeUploader(_ metrics: BackupMetrics, _ logger: Logger, partBytes: Int) throws(NodeError)
        -> BackupUploader?
    {
        guard let bucket = try openBucket(partBytes: partBytes) else { return nil }
        for warning in bucket.warnings { logger.warning("\(warning)") }
        return BackupUploader(to: bucket, from: directory, metrics: metrics, logger: logger)
    }
}
