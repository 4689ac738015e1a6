// BackupSettings.swift: the values of the --martlet-backup-… flags.
// Belongs here: values. Never here: making a backup (BackupScheduler.swift).

/// When and where full backups are made, and whether changes are archived continuously.
package struct BackupSettings: Sendable, Equatable {
    /// Which member takes the backups.
    package enum Source: String, Sendable, CaseIterable {
        /// The leader at the time, so that all members can have the same flags.
        case leader
        /// This member, even as a follower.
        case member
    }

    /// Empty if no backup directory is configured.
    package var directory = ""
    package var interval = Duration.zero
    /// How many of this cluster's backups are kept.
    package var keep = 0
    package var source = Source.leader
    /// The bucket to which each backup is uploaded, if any.
    package var bucket: BucketLocation?
    /// The rate limit for writing and uploading a backup; nil for unlimited.
    package var bytesPerSecond: Int64?
    /// Whether committed changes are archived: in the bucket if there is one, else in the directory.
    package var isContinuous = false
    /// The recovery point objective: the maximum age of a committed change that is not yet archived.
    package var rpo = Duration.zero
    /// The minimum history that the archive keeps.
    package var retention = Duration.zero
    package var encryption = Encryption.none
    /// The KMS key for server-side encryption; empty for the bucket's default key.
    package var kmsKey = ""
    /// The file of recovery keys, the first of which encrypts; empty for none.
    package var keyFile = ""
    /// The variables for the bucket if the cluster has stored credentials; nil for those of the process.
    package var bucketEnvironment: [String: String]?

    /// The server-side encryption that uploads ask for.
    package enum Encryption: String, Sendable, CaseIterable {
        case none = ""
        case aes256 = "AES256"
        case kms = "aws:kms"
        case dualLayerKMS = "aws:kms:dsse"
    }

    /// The headers of a request that creates an object.
    package var encryptionHeaders: [(String, String)] {
        let name = "x-amz-server-side-encryption"
        return [(name, encryption.rawValue), ("\(name)-aws-kms-key-id", kmsKey)].filter {
            !$0.1.isEmpty
        }
    }
}
