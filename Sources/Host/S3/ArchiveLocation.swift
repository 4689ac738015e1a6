// ArchiveLocation.swift: finds the archive in a directory or bucket that a command was given.
// Belongs here: choosing directory or bucket, and the archive's folder. Never here: reading it (Backup/Restore).

package import Backup
internal import Calls
internal import Etcd
internal import Machine
internal import Member
package import Offline
package import Settings
internal import Synchronization
internal import Transport

/// A backup directory or a bucket, as a command reads it.
package struct ArchiveLocation {
    /// The archive's folder, relative to the backup directory or the bucket prefix.
    package static let folder = "archive/"
    /// A folder of its own keeps a release that knows no encryption from continuing an encrypted chain.
    package static let encryptedFolder = "encrypted/"
    private static let hasReportedRetry = Atomic<Bool>(false)

    private let text: String
    /// Nil for a directory.
    private let bucket: S3Bucket?

    /// - Parameter environment: has the AWS settings for a bucket.
    package init(_ text: String, environment: [String: String]) throws(CommandError) {
        self.text = text
        guard text.contains("://") else {
            guard InputFile.isDirectory(text) else {
                throw .refused(
                    "\(text) is not a directory on this machine, or this user may not read it")
            }
            bucket = nil
            return
        }
        let location: BucketLocation
        do throws(ValueError) {
            location = try BucketLocation(text)
        } catch {
            throw .usage("\"\(text)\" is not valid: expected \(error.expected)")
        }
        var opened = S3Bucket(location: location, access: try Self.access(environment, for: text))
        opened.onRetry = { Self.warnOnce(about: $0) }
        for warning in opened.warnings { Console.warn(warning) }
        bucket = opened
    }

    static func access(_ environment: [String: String], for subject: String)
        throws(CommandError) -> BucketAccess
    {
        try refusingOnError { try BucketAccess(environment, for: subject, read: readText) }
    }

    /// One spelling for all names of a bucket's prefix, or of a directory that exists.
    package static func canonical(_ place: String) -> String {
        guard case .success(let bucket) = Result(catching: { try BucketLocation(place) }) else {
            return Paths.resolved(place) ?? place
        }
        return bucket.description
    }

    private func store(_ root: String) -> any ArchiveStore {
        if let bucket { return S3Archive(bucket, root: root) }
        return DirectoryArchive(text + (text.hasSuffix("/") ? "" : "/") + root)
    }

    /// Whether the location is the folder of an encrypted archive itself.
    private var isEncryptedFolder: Bool {
        text.split(separator: "/").last == Self.encryptedFolder.dropLast()
    }

    /// Lists the plain backups; their archive is in its folder, or at the location itself.
    package func plainCatalog(scheduled: [ScheduledBackup]) throws(CommandError) -> ArchiveCatalog {
        let nested = try catalog(of: store(Self.folder), scheduled: scheduled)
        guard nested.chains.isEmpty, !isEncryptedFolder else { return nested }
        let itself = try catalog(of: store(""), scheduled: scheduled)
        return itself.chains.isEmpty ? nested : itself
    }

    package func catalog(of store: any ArchiveStore, scheduled: [ScheduledBackup])
        throws(CommandError) -> ArchiveCatalog
    {
        try ArchiveCatalog(store, scheduled: scheduled, open: file)
    }

    /// The store of the encrypted archive and of the recovery records, whether or not they exist.
    package func encryptedStore(keys: [RecoveryKey]) throws(CommandError) -> EncryptedArchive {
        let nested = store(Self.encryptedFolder)
        guard isEncryptedFolder else { return EncryptedArchive(nested, keys: keys) }
        let isItself = try withArchiveErrors { () throws(ArchiveError) in
            try nested.list("", after: "", before: nil).isEmpty
        }
        return EncryptedArchive(isItself ? store("") : nested, keys: keys)
    }

    package func scheduledBackups() -> [ScheduledBackup] {
        let (store, names): (any ArchiveStore, [String])
        store = self.store("")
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
                    ? 0 : StoreTimeline.id(ofIncarnation: Int64(bitPattern: name.incarnation)),
                revision: name.revision, second: (name.millisecondsSince1970 ?? 0) / 1000)
        }
    }

    /// Opens a scheduled backup, after downloading it from a bucket into a temporary file.
    private func file(of backup: ScheduledBackup, beside sibling: String) throws(CommandError)
        -> InputFile
    {
        guard let bucket else { return try InputFile(backup.path) }
        let target = try ScratchFile(for: backup.path, beside: sibling, keepsName: true)
        try bucket.download(backup.name) { (part, offset) throws(CommandError) in
            try target.write(part, at: offset)
        }
        return try target.intoInputFile()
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
    package func openBucket(partBytes: Int) throws(ConfigurationError) -> S3Bucket? {
        guard let bucket else { return nil }
        let access = try BucketAccess(
            bucketEnvironment ?? ProcessArguments.environment, read: ArchiveLocation.readText)
        var opened = S3Bucket(location: bucket, access: access)
        opened.bytesPerSecond = bytesPerSecond
        opened.encryptionHeaders = encryptionHeaders
        opened.partBytes = partBytes
        return opened
    }

    /// Checks that the key file, if there is one, can be read and has a recovery key.
    package func checkKeyFile() throws(ConfigurationError) {
        guard !keyFile.isEmpty else { return }
        do {
            _ = try RecoveryKey.all(inFile: keyFile)
        } catch {
            throw .conflict(text: "--martlet-backup-key-file: \(error)")
        }
    }

    /// The archive location that the cluster reports to commands; empty without continuous backup.
    package var archiveLocation: String {
        guard isContinuous else { return "" }
        return bucket.map { "\($0)" } ?? InputFile.absolute(directory)
    }
}
