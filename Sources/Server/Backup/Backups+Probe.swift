// Backups+Probe.swift: tries a bucket before the cluster relies on it.
// Belongs here: the requests that each kind of backup needs. Never here: when they are made
// (ConfigKeeper+Proposals.swift).
// Policies and locks can differ by prefix, so each request uses the prefix that the backups will use. No backup needs a
// deletion to succeed.

internal import Backup
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Storage

extension Backups {
    /// Makes the requests that backups to a bucket need, with objects of its own; returns why one has failed.
    ///
    /// - Parameter isNew: false if the backups have used the bucket with this key before. Scheduled ones then go on
    ///   even if their recovery record cannot be replaced, which `martlet status` reports once that matters.
    func probe(_ settings: BackupSettings, isEncrypted: Bool, isNew: Bool, stopping: StopSignal)
        -> String?
    {
        do {
            guard var bucket = try settings.openBucket(partBytes: 0) else { return nil }
            bucket.failsFast = true
            let place = S3Archive(bucket, root: "", stopping: stopping)
            // The object of an earlier probe may be one that can be neither removed nor replaced.
            let name = "martlet-probe-\(UInt64.random(in: 1 ... .max).idText)"
            if settings.isContinuous || isEncrypted {
                let folder = isEncrypted ? ArchiveLocation.encryptedFolder : ArchiveLocation.folder
                try place.write(folder + name, [0])
                defer { _ = Result { try place.remove(folder + name) } }
                _ = try place.read(folder + name)
                _ = try place.list(folder, after: "", before: nil)
                if settings.isContinuous || isNew,
                    case .failure(let error) = Result(catching: {
                        try place.write(folder + name, [1])
                    })
                {
                    return
                        "continuous and encrypted backups must replace objects below \(folder), which a write-once "
                        + "bucket refuses: \(error)"
                }
            }
            guard !settings.directory.isEmpty else { return nil }
            try place.write(name, [0])
            _ = Result { try place.remove(name) }
            return probeParts(of: "\(name)-parts", in: bucket, place, stopping: stopping)
        } catch {
            return "\(error)"
        }
    }

    /// A small database needs no multipart upload yet, so a failure is then only logged.
    private func probeParts(
        of name: String, in bucket: S3Bucket, _ place: S3Archive, stopping: StopSignal
    ) -> String? {
        do {
            try bucket.putInParts([0], as: name, stopping: stopping)
            _ = Result { try place.remove(name) }
        } catch {
            let bytes = Int(store.pages.committedState.pageCount) * PageLimits.pageBytes
            guard bytes <= configuration.memoryBudget.uploadPartBytes else {
                return "scheduled backups of this size need multipart uploads: \(error)"
            }
            logger.warning(
                "the bucket refuses multipart uploads, which larger backups will need",
                metadata: ["error": "\(error)"])
        }
        return nil
    }
}
