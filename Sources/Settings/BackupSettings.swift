// BackupSettings.swift: what the --martlet-backup-… flags say.
// Belongs here: values. Never here: making a backup (BackupScheduler.swift).

/// When and where full backups are made by themselves.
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
}
