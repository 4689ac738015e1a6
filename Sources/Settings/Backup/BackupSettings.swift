// BackupSettings.swift: what the --martlet-backup-… flags say.
// Belongs here: values. Never here: making a backup (BackupScheduler.swift).

/// When and where full backups are made, and whether changes are archived continuously.
package struct BackupSettings: Sendable, Equatable {
    /// Which member makes them.
    package enum Source: String, Sendable, CaseIterable {
        /// Whoever leads when one is due: all members can have the same flags.
        case leader
        /// This member, whether it leads or not.
        case member
    }

    /// Where they go; empty for none.
    package var directory = ""
    package var interval = Duration.zero
    /// How many of this cluster's are kept.
    package var keep = 0
    package var source = Source.leader
    /// Where each is copied to; nil for nowhere.
    package var bucket: BucketLocation?
    /// How fast one is written, and copied; nil for as fast as the disk takes it.
    package var bytesPerSecond: Int64?
    /// Whether committed changes are archived: in the bucket if there is one, else in the directory.
    package var isContinuous = false
    /// How old the oldest change that the archive lacks may be.
    package var rpo = Duration.zero
    /// How far back the archive reaches at least.
    package var retention = Duration.zero
    package var encryption = Encryption.none
    /// The KMS key of the encryption; empty for the bucket's.
    package var kmsKey = ""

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
