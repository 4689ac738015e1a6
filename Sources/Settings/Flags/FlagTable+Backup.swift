// FlagTable+Backup.swift: flags of scheduled and continuous backups; etcd has none.
// Belongs here: their table entries. Never here: taking backups (BackupScheduler.swift).

internal import Etcd

extension FlagTable {
    static let backup: [Flag] = [
        Flag(
            "martlet-backup-dir", default: "", .backup, .text(\.backup.directory),
            "Directory for scheduled full backups. If empty, scheduled backups are disabled."),
        Flag(
            "martlet-backup-interval", default: "1h", .backup,
            .period(\.backup.interval),
            "Interval between scheduled backups."),
        Flag(
            "martlet-backup-keep", default: "24", .backup,
            .integer(\.backup.keep, in: 1...100_000),
            "Number of backups of this cluster to retain. The oldest are deleted first."),
        Flag(
            "martlet-backup-from", default: "leader", .backup, .choice(\.backup.source),
            "Which member takes the backups: \"leader\" (the current leader) or \"member\" (this member)."
        ),
        Flag(
            "martlet-backup-bytes-per-second", default: "67108864", .backup,
            .size { $0.backup.bytesPerSecond = $1 == 0 ? nil : $1 },
            "Rate limit for writing and uploading a backup, in bytes per second. 0 means no limit."),
        Flag(
            "martlet-backup-s3", default: "", .backup,
            .custom("place") { text, configuration throws(ValueError) in
                configuration.backup.bucket = text.isEmpty ? nil : try BucketLocation(text)
            },
            """
            Upload each backup to s3://BUCKET/PREFIX, with the credentials that the AWS_* variables name. If empty, \
            nothing is uploaded.
            """
        ),
        Flag(
            "martlet-backup-s3-encryption", default: "", .backup,
            .custom("word") { text, configuration throws(ValueError) in
                guard let encryption = BackupSettings.Encryption(rawValue: text) else {
                    throw ValueError(expected: "AES256, aws:kms or aws:kms:dsse")
                }
                configuration.backup.encryption = encryption
            },
            "Server-side encryption of uploads: AES256, aws:kms or aws:kms:dsse. If empty, the bucket decides."
        ),
        Flag(
            "martlet-backup-s3-kms-key", default: "", .backup, .text(\.backup.kmsKey),
            "ID or ARN of the KMS key for aws:kms and aws:kms:dsse."),
        Flag(
            "martlet-backup-key-file", default: "", .backup, .text(\.backup.keyFile),
            """
            File with the recovery key that encrypts scheduled backups and the archive, followed by any former \
            keys. Not needed with a managed CA.
            """),
        Flag(
            "martlet-backup-continuous", default: "false", .backup, .boolean(\.backup.isContinuous),
            """
            Archive all committed changes for point-in-time recovery and undo: in the bucket if there is one, \
            otherwise in the backup directory.
            """),
        Flag(
            "martlet-backup-rpo", default: "10s", .backup,
            .period(\.backup.rpo),
            "Recovery point objective of the continuous backup: a change is archived within this time."
        ),
        Flag(
            "martlet-backup-retention", default: "168h", .backup,
            .period(\.backup.retention),
            "How far back the continuous backup can be restored, at least."),
    ]
}
