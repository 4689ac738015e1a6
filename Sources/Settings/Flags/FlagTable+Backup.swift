// FlagTable+Backup.swift: flags of scheduled backups; etcd has none.
// Belongs here: their lines. Never here: what follows (BackupScheduler.swift).

internal import Etcd

extension FlagTable {
    static let backup: [Flag] = [
        Flag(
            "martlet-backup-dir", default: "", .backup, .text(\.backup.directory),
            "Directory for scheduled full backups. If empty, scheduled backups are disabled."),
        Flag(
            "martlet-backup-interval", default: "1h", .backup,
            .duration(\.backup.interval, atLeast: .seconds(1)),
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
            .custom("number") { text, configuration throws(ValueProblem) in
                let rate = try FlagValue.requireInteger(text, in: 0...Int64.max)
                configuration.backup.bytesPerSecond = rate == 0 ? nil : rate
            },
            "Rate limit for writing and uploading a backup, in bytes per second. 0 means no limit."),
        Flag(
            "martlet-backup-s3", default: "", .backup,
            .custom("place") { text, configuration throws(ValueProblem) in
                configuration.backup.bucket = text.isEmpty ? nil : try BucketLocation(text)
            },
            """
            Upload each backup to s3://BUCKET/PREFIX, using the credentials in AWS_ACCESS_KEY_ID and \
            AWS_SECRET_ACCESS_KEY. If empty, nothing is uploaded.
            """
        ),
    ]
}
