// FlagTable+Backup.swift: flags of scheduled and continuous backups; etcd has none.
// Belongs here: their table entries. Never here: taking backups (BackupScheduler.swift).

internal import Etcd

extension FlagTable {
    static let backup: [Flag] = [
        Flag(
            "martlet-backup-dir", default: "", group: .backup, value: .text(\.backup.directory),
            help: "Directory for scheduled full backups. If empty, scheduled backups are disabled."),
        Flag(
            "martlet-backup-interval", default: "1h", group: .backup,
            value: .period(\.backup.interval),
            help: "Interval between scheduled backups."),
        Flag(
            "martlet-backup-keep", default: "24", group: .backup,
            value: .integer(\.backup.keep, in: 1...100_000),
            help: "Number of backups of this cluster to retain. The oldest are deleted first."),
        Flag(
            "martlet-backup-from", default: "leader", group: .backup,
            value: .choice(\.backup.source),
            help:
                "Which member takes the backups: \"leader\" (the current leader) or \"member\" (this member)."
        ),
        Flag(
            "martlet-backup-bytes-per-second", default: "67108864", group: .backup,
            value: .size { $0.backup.bytesPerSecond = $1 == 0 ? nil : $1 },
            help:
                "Rate limit for writing and uploading a backup, in bytes per second. 0 means no limit."
        ),
        Flag(
            "martlet-backup-s3", default: "", group: .backup,
            value: .custom("place") { text, configuration throws(ValueError) in
                configuration.backup.bucket = text.isEmpty ? nil : try BucketLocation(text)
            },
            help: """
                Upload each backup to s3://BUCKET/PREFIX, with the credentials that the AWS_* variables name. If \
                empty, nothing is uploaded.
                """
        ),
        Flag(
            "martlet-backup-s3-encryption", default: "", group: .backup,
            value: .custom("word") { text, configuration throws(ValueError) in
                guard let encryption = BackupSettings.Encryption(rawValue: text) else {
                    throw ValueError(expected: "AES256, aws:kms or aws:kms:dsse")
                }
                configuration.backup.encryption = encryption
            },
            help:
                "Server-side encryption of uploads: AES256, aws:kms or aws:kms:dsse. If empty, the bucket decides."
        ),
        Flag(
            "martlet-backup-s3-kms-key", default: "", group: .backup, value: .text(\.backup.kmsKey),
            help: "ID or ARN of the KMS key for aws:kms and aws:kms:dsse."),
        Flag(
            "martlet-backup-key-file", default: "", group: .backup, value: .text(\.backup.keyFile),
            help: """
                File with the recovery key that encrypts scheduled backups and the archive, followed by any former \
                keys. Not needed with a managed CA.
                """),
        Flag(
            "martlet-backup-continuous", default: "false", group: .backup,
            value: .boolean(\.backup.isContinuous),
            help: """
                Archive all committed changes for point-in-time recovery and undo: in the bucket if there is one, \
                otherwise in the backup directory.
                """),
        Flag(
            "martlet-backup-rpo", default: "10s", group: .backup,
            value: .period(\.backup.rpo),
            help:
                "Recovery point objective of the continuous backup: a change is archived within this time."
        ),
        Flag(
            "martlet-backup-retention", default: "168h", group: .backup,
            value: .period(\.backup.retention),
            help: "How far back the continuous backup can be restored, at least."),
    ]
}
