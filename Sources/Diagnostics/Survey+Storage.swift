// Survey+Storage.swift: findings about disks, corruption, the quota, compaction and backups.
// Belongs here: these rules, their thresholds and messages. Never here: the network, certificates and settings.

internal import Etcd
internal import Formatting

extension Survey {
    /// Five times the p99 fsync latency that the hardware requirements allow.
    private static let slowFsyncMicroseconds: Int64 = 50_000
    static let diskWaitMillisecondsMax: Int64 = 1000
    /// The same fraction of the quota at which the member logs a warning.
    static let quotaShareMax = 0.8
    private static let uncompactedRevisionsMax = 100_000.0
    /// A little over a day, so that a daily snapshot counts as a backup.
    private static let snapshotSecondsMax = 26 * 3600.0

    var storageFindings: [Finding] {
        reporting.flatMap { disk(of: $0.name, $0.report) } + fillingDisks
            + [corruption, divergence, quota, noCompaction, backups].compactMap { $0 }
    }

    private func disk(of name: String, _ report: MemberReport) -> [Finding] {
        if report.has(.diskFull) {
            return [
                Finding(
                    .diskFull, impact: report.alarms.isEmpty ? .degradation : .critical,
                    summary: "The disk of \(name) is full.",
                    evidence: [
                        "Its database has \(Units.size(report.databaseBytes)), and cannot grow."
                    ],
                    fix:
                        "Find the file system with \"df -h \(report.dataDirectoryWord)\" on \(name), and free space "
                        + "or enlarge it: see \"Disk full\" in Troubleshooting.md.")
            ]
        }
        var evidence: [String] = []
        if report.fsyncMicroseconds >= Self.slowFsyncMicroseconds {
            evidence.append(
                "An fsync of its WAL takes \(Units.duration(microseconds: report.fsyncMicroseconds)) on average; it "
                    + "should take less than 10 ms.")
        }
        if report.diskWaitMilliseconds >= Self.diskWaitMillisecondsMax {
            evidence.append(
                "A write has been waiting for \(Units.duration(seconds: Double(report.diskWaitMilliseconds) / 1000))."
            )
        }
        guard !evidence.isEmpty else { return [] }
        return [
            Finding(
                .slowDisk, impact: .degradation, summary: "The disk of \(name) is slow.",
                evidence: evidence,
                fix:
                    "Look for other load and for errors with \"iostat -x 1\" and \"dmesg\" on \(name), or give the "
                    + "WAL its own disk with --wal-dir.")
        ]
    }

    private var corruption: Finding? {
        let corrupt = reporting.filter { $0.report.has(.corrupt) }
        let hasAlarm = reporting.contains { $0.report.alarms.contains("CORRUPT") }
        guard hasAlarm || !corrupt.isEmpty else { return nil }
        return Finding(
            .corruption, impact: .critical,
            summary: hasAlarm
                ? "The CORRUPT alarm is active, so writes fail."
                : "A database is corrupt or unreadable.",
            evidence: corrupt.map {
                "\($0.name) has a corrupt or unreadable page that it has not repaired yet."
            }
                + (hasAlarm ? ["\"etcdctl alarm list\" names the member."] : []),
            fix:
                hasAlarm
                ? "Check the disk, and see \"Corruption\" in Troubleshooting.md. \"etcdctl alarm disarm\" clears "
                    + "the alarm."
                : "Check the disk with \"dmesg\". If the log says \"cannot read a database page\", see \"Disk "
                    + "errors\" in Troubleshooting.md; otherwise see \"Corruption\" there."
        )
    }

    /// A follower that has committed entries which its leader lacks.
    var divergence: Finding? {
        guard let leader = leader?.report else { return nil }
        let ahead = reporting.filter { $0.report.has(.aheadOfLeader) }
        guard !ahead.isEmpty else { return nil }
        return Finding(
            .corruption, impact: .critical,
            summary: "The leader lacks committed writes: a member was started on older files.",
            evidence: ahead.map {
                "\($0.name) has committed index \($0.report.committed), but the leader has only \(leader.lastIndex)."
            },
            fix:
                "Stop all members and copy their data directories: see \"Disk images\" in Troubleshooting.md."
        )
    }

    /// The member that is closest to its quota.
    private var fullest: (name: String, report: MemberReport, share: Double)? {
        reporting.filter { $0.report.quotaBytes > 0 }.map { name, report in
            (name, report, Double(report.quotaUse) / Double(report.quotaBytes))
        }.max { $0.share < $1.share }
    }

    private var quota: Finding? {
        let hasAlarm = reporting.contains { $0.report.alarms.contains("NOSPACE") }
        let isFull = fullest?.share ?? 0 >= Self.quotaShareMax
        guard isFull || hasAlarm && !reporting.contains(where: { $0.report.has(.diskFull) }) else {
            return nil
        }
        let evidence = fullest.map { name, report, share in
            [
                "\(name) uses \(Units.percent(share)) of its quota of \(Units.size(report.quotaBytes))."
            ]
                + (hasAlarm ? [] : forecast(ofQuota: report.quotaBytes))
        }
        let compaction =
            "Run \"etcdctl compaction \(newest?.revision ?? 0)\". If that is not enough, delete keys that are not "
            + "needed (\"martlet top\" lists the largest prefixes) and compact at the new revision, or raise "
            + (isManaged
                ? "the quota with \"martlet config set quota-backend-bytes=SIZE\"."
                : "--quota-backend-bytes.")
        let etcd = newest?.isEtcd == true ? " Then run \"etcdctl defrag --cluster\"." : ""
        let disarm = hasAlarm ? " \"etcdctl alarm disarm\" clears the alarm." : ""
        return Finding(
            .quota, impact: hasAlarm ? .critical : .risk,
            summary: hasAlarm
                ? "The NOSPACE alarm is active, so puts fail." : "The quota is nearly used up.",
            evidence: evidence ?? [],
            fix: (isFull || fullest == nil
                ? compaction + etcd : "There is space, so only the alarm is left.") + disarm)
    }

    private var noCompaction: Finding? {
        guard let report = leader?.report, !report.has(.compactsAutomatically),
            !report.has(.partial) || report.quotaBytes != 0
        else { return nil }
        let revisions = Double(report.revision) - Double(report.compactedRevision)
        let isLarge =
            revisions >= Self.uncompactedRevisionsMax
            || revisions >= 1000 && fullest?.share ?? 0 >= 0.5
        // A member forgets the time of the last compaction when it restarts, so take the latest that any reports.
        let last = reporting.map(\.report.lastCompaction).max() ?? 0
        let age = last > 0 ? report.age(of: last) : Double(report.uptimeSeconds)
        guard isLarge, report.compactedRevision == 0 || age > 3600 else { return nil }
        return Finding(
            .noCompaction, impact: .risk,
            summary: "History is not compacted, so the database keeps growing.",
            evidence: [
                report.compactedRevision == 0
                    ? "All \(report.revision) revisions are kept: there has never been a compaction."
                    : "All revisions from \(report.compactedRevision) to \(report.revision) are kept, and there was no "
                        + "compaction for \(Units.duration(seconds: age))."
            ],
            fix:
                "Run \"martlet config set auto-compaction-retention=1h\", or \"etcdctl compaction \(report.revision)\"."
        )
    }

    /// The members whose last backup or upload failed, except former leaders that no longer make backups.
    ///
    /// Without a leader, any member may be uploading the backup that it has.
    var membersWithFailingBackups: [Member] {
        members.filter { member in
            guard let report = member.report,
                report.has(.backupFailing) || report.has(.uploadFailing)
            else { return false }
            return report.has(.backsUpAsFollower) || leader == nil || leader?.row.id == report.id
        }
    }

    private func backupRepair(on makers: [Member]) -> String {
        "Look for the cause in \(logs(of: makers, options: "-p err")). Check that "
            + "--martlet-backup-dir is writable and has space, and the settings of the bucket."
    }

    private var backups: Finding? {
        let known = reporting.filter { !$0.report.has(.partial) }
        guard let report = self.leader?.report ?? self.newest else { return nil }
        let failures =
            known.filter { $0.report.has(.backupFailing) }.map {
                "The last backup of \($0.name) failed."
            }
            + known.filter { $0.report.has(.uploadFailing) }.map {
                "The last upload of \($0.name) failed."
            }
        let last = known.map(\.report.lastBackup).max() ?? 0
        let age = last > 0 ? report.age(of: last) : Double(report.uptimeSeconds)
        let newest =
            last > 0
            ? "The newest backup is \(Units.duration(seconds: age)) old." : "No backup is known."
        guard membersWithFailingBackups.isEmpty else {
            return Finding(
                .noBackups, impact: .risk, summary: "Backups are failing.",
                evidence: failures + [newest],
                fix: backupRepair(on: membersWithFailingBackups))
        }
        // Require reports from all members, since a missing one may have made the last backup.
        guard let leader = self.leader, leader.report != nil, known.count == members.count else {
            return nil
        }
        guard let interval = known.map(\.report.backupIntervalSeconds).filter({ $0 > 0 }).max()
        else {
            guard last == 0 || age > Self.snapshotSecondsMax else { return nil }
            return Finding(
                .noBackups, impact: .risk, summary: "No backups are made.",
                evidence: [
                    "No member has scheduled backups, and none has recently sent a snapshot to a client."
                ],
                fix:
                    isManaged
                    ? "Run \"martlet backup encrypt\", and then \"martlet config set backup-s3=s3://BUCKET/PREFIX "
                        + "backup-continuous=true --send-credentials\". See Backup.md."
                    : "Set --martlet-backup-dir on all members (see Backup.md), or run "
                        + "\"martlet snapshot save FILE\" daily.")
        }
        guard age > 2 * Double(interval) + 60, successor == nil else { return nil }
        return Finding(
            .noBackups, impact: .risk, summary: "Backups are overdue.",
            evidence: failures + [
                newest, "One is due every \(Units.duration(seconds: Double(interval))).",
            ],
            fix: report.backupIntervalSeconds == 0
                ? "Set --martlet-backup-dir on the leader too." : backupRepair(on: [leader]))
    }
}
