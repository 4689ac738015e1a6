// ArchiveLocation.swift: finds the archive in a directory or bucket that a command was given.
// Belongs here: choosing directory or bucket, and the archive's folder. Never here: reading it (Backup/Restore).

package import Backup
internal import Calls
internal import Etcd
internal import Machine
internal import Member
package import Offline
internal import Settings
internal import Synchronization
internal import Transport

package enum ArchiveLocation {
    /// The archive's folder, relative to the backup directory or the bucket prefix.
    package static let folder = "archive/"
    private static let hasReportedRetry = Atomic<Bool>(false)

    /// Lists the archive at `text`, which names a backup directory, a bucket or the archive folder itself.
    @Sendable
    package static func open(_ text: String) throws(CommandError) -> ArchiveCatalog {
        let makeStore = try stores(at: text)
        let scheduled = scheduledBackups(in: makeStore(""))
        for root in [folder, ""] {
            let catalog = try ArchiveCatalog(makeStore(root), scheduled: scheduled)
            if !catalog.chains.isEmpty { return catalog }
        }
        throw .refused(
            "\(text) has no archive with a complete base. If the members have --martlet-backup-continuous, the "
                + "leader's log says why. To use a scheduled backup, name its file, after you download it from a bucket"
        )
    }

    private static func scheduledBackups(in store: any ArchiveStore) -> [ScheduledBackup] {
        let names: [String]
        do throws(ArchiveError) {
            names = try store.list("", after: "", before: nil)
        } catch {
            // The bucket's access policy may allow listing only the archive folder.
            Console.warn("martlet: cannot look for newer scheduled backups: \(error)")
            return []
        }
        return names.compactMap(BackupName.init).map { name in
            ScheduledBackup(
                path: store.location + name.text,
                timeline: name.incarnation == 0
                    ? nil : StoreTimeline.id(ofIncarnation: Int64(bitPattern: name.incarnation)),
                revision: name.revision, second: (name.millisecondsSince1970 ?? 0) / 1000)
        }
    }

    private static func stores(at text: String) throws(CommandError) -> (String) -> any ArchiveStore
    {
        guard text.contains("://") else {
            guard InputFile.isDirectory(text) else {
                throw .refused(
                    "\(text) is not a directory on this machine, or this user may not read it")
            }
            return { DirectoryArchive(text + (text.hasSuffix("/") ? "" : "/") + $0) }
        }
        let location: BucketLocation
        do throws(ValueError) {
            location = try BucketLocation(text)
        } catch {
            throw .usage("\"\(text)\" is not valid: expected \(error.expected)")
        }
        let access = try refusingOnError {
            try BucketAccess(ProcessArguments.environment, for: text, read: readText)
        }
        var bucket = S3Bucket(location, access)
        bucket.onRetry = { warnOnce(about: $0) }
        for warning in bucket.warnings { Console.warn(warning) }
        return { S3Archive(bucket, root: $0) }
    }

    /// Explains the first pause, which would otherwise look like a hang.
    private static func warnOnce(about error: S3Error) {
        guard !hasReportedRetry.exchange(true, ordering: .relaxed) else { return }
        guard !error.isThrottling else {
            return Console.warn(
                "martlet: the bucket limits the request rate; continuing more slowly")
        }
        Console.warn("martlet: retrying after an error: \(error)")
        if case .connection(let cause) = error, cause.fault == .untrustedCertificate {
            Console.warn("martlet: if the bucket has a private CA, name its file in AWS_CA_BUNDLE")
        }
    }

    /// The text of a small file; nil if it cannot be read.
    static func readText(_ path: String) -> String? {
        do throws(CommandError) {
            return String(
                decoding: try InputFile.contents(of: path, bytesMax: 1 << 20), as: UTF8.self)
        } catch {
            return nil
        }
    }
}

extension BackupSettings {
    /// The configured bucket, with credentials from the environment; nil if no bucket is configured.
    func openBucket(partBytes: Int) throws(NodeError) -> S3Bucket? {
        guard let bucket else { return nil }
        do throws(ConfigurationError) {
            let access = try BucketAccess(
                ProcessArguments.environment, read: ArchiveLocation.readText)
            var opened = S3Bucket(bucket, access)
            (opened.bytesPerSecond, opened.encryptionHeaders) = (bytesPerSecond, encryptionHeaders)
            opened.partBytes = partBytes
            return opened
        } catch {
            throw .configuration(error)
        }
    }

    /// The archive location that the cluster reports to commands; empty without continuous backup.
    var archiveLocation: String {
        guard isContinuous else { return "" }
        return bucket.map { "\($0)" } ?? InputFile.absolute(directory)
    }
}
