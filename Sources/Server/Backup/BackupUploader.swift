// BackupUploader.swift: uploads the newest backup to a bucket, on its own thread so that backups never wait for it.
// Belongs here: choosing the backup, retries, logs and metrics. Never here: requests (S3Bucket.swift), making backups
// (BackupScheduler.swift).
// Expiry is left to the bucket's lifecycle rules, so the access key needs no delete permission.

internal import Backup
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Settings
internal import Storage
internal import Synchronization

/// Uploads backups, one at a time.
final class BackupUploader: Sendable {
    private let bucket: S3Bucket
    private let directory: String
    private let metrics: BackupMetrics
    private let logger: Logger
    private let newest = Mutex<BackupName?>(nil)
    private let uploaded = Mutex<BackupName?>(nil)
    private let worker = Worker("backup upload")

    /// The delay before the first retry, which doubles with each further failure.
    private static let retryMilliseconds: UInt64 = 60_000
    private static let retryMillisecondsMax: UInt64 = 3_600_000

    init(
        to bucket: S3Bucket, from directory: String, metrics: BackupMetrics, logger: Logger
    ) {
        self.bucket = bucket
        self.directory = directory
        self.metrics = metrics
        self.logger = logger
    }

    /// Schedules the upload of a new backup, or of one that an earlier process may not have uploaded.
    func note(_ name: BackupName) {
        newest.withLock { $0 = name }
        worker.wake()
    }

    /// Whether the bucket has a backup, or a later one.
    func hasUploaded(_ name: BackupName) -> Bool {
        uploaded.withLock { $0.map { name <= $0 } == true }
    }

    func start() {
        worker.start { [self] in
            var last: (name: BackupName, failures: Int, due: Tick)?
            while worker.wait(milliseconds: last?.due.since(MonotonicClock.now) ?? .max) {
                guard let name = newest.withLock({ $0 }) else { continue }
                // A newer backup does not inherit the previous backup's retry delay.
                if let last, last.name == name, MonotonicClock.now < last.due { continue }
                let failures = last?.name == name ? last?.failures ?? 0 : 0
                if upload(name) {
                    last = (name, 0, Tick(milliseconds: .max))
                } else {
                    let pause = min(
                        Self.retryMilliseconds << min(failures, 8), Self.retryMillisecondsMax)
                    last = (name, failures + 1, MonotonicClock.now.advanced(milliseconds: pause))
                }
            }
        }
    }

    /// Stops the thread, and aborts a running upload.
    func stop() {
        guard !worker.stop(withinMilliseconds: BackupScheduler.stopMilliseconds) else { return }
        logger.warning(
            "the backup bucket is unresponsive; stopping without waiting for it",
            metadata: ["to": "\(bucket.location)"])
    }

    /// Uploads a backup unless the bucket already has it; returns false if the upload must be retried.
    private func upload(_ name: BackupName) -> Bool {
        let began = MonotonicClock.nanoseconds
        do throws(S3Error) {
            let file = try open(name)
            if try !bucket.has(file, as: name.text, stopping: worker.stopping) {
                try bucket.copy(file, as: name.text, stopping: worker.stopping)
                logger.info(
                    "copied a backup",
                    metadata: [
                        "to": "\(bucket.location)\(name.text)",
                        "milliseconds": "\((MonotonicClock.nanoseconds - began) / 1_000_000)",
                    ])
            }
            uploaded.withLock { $0 = name }
            metrics.uploadedSeconds.set((name.millisecondsSince1970 ?? 0) / 1000)
            return true
        } catch {
            switch error {
            case .stopped: return true
            // The file was probably removed as surplus; the newer backup is uploaded instead.
            case .file where newest.withLock({ $0 != name }) || noteSuccessor(of: name): return true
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

    /// Schedules the newest backup in the directory if `name` is gone, as after the retention of another member.
    private func noteSuccessor(of name: BackupName) -> Bool {
        let names: [BackupName]
        do throws(DiskError) {
            names = try PosixDisk().list(directory).compactMap { BackupName($0) }
        } catch {
            return false
        }
        guard !names.contains(name),
            let successor = names.filter({
                name < $0 && name.isOfSameCluster(as: $0) && $0.isEncrypted == name.isEncrypted
            }).max()
        else { return false }
        newest.withLock { if $0 == name { $0 = successor } }
        return true
    }

    private func open(_ name: BackupName) throws(S3Error) -> any DiskFile {
        try wrappingErrors(in: S3Error.file) { () throws(DiskError) in
            try PosixDisk().open("\(directory)/\(name.text)", create: false)
        }
    }
}
