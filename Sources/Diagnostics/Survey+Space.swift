// Survey+Space.swift: the warning about a filling disk, and the expected time in the warning about the quota.
// Belongs here: their thresholds and messages. Never here: estimating (SpaceHistory.swift), a disk that is already full
// (Survey+Storage.swift), key names (GrowingPrefix.swift).

internal import Etcd
internal import Formatting
internal import Member

extension Survey {
    /// What the hardware requirements ask for the WAL.
    private static let walBytes = Double(512 << 20)
    /// From this share, a disk is reported if it is short of space for the member.
    private static let diskShareMax = 0.9
    /// From this share, a disk is reported if it will be full within a day.
    private static let growingDiskShareMax = 0.8

    var fillingDisks: [Finding] {
        reporting.filter { !$0.report.has(.diskFull) }.compactMap { name, report in
            report.space?.disks.compactMap { finding(about: $0, of: name, report) }.first
        }
    }

    /// Whether a disk is reported as filling, and its database is large enough to be a likely cause.
    package var isDatabaseFillingDisk: Bool {
        reporting.contains { name, report in
            guard let disk = report.space?.disks.first(where: \.holdsDatabase) else { return false }
            return report.databaseBytes > disk.freeBytes
                && finding(about: disk, of: name, report) != nil
        }
    }

    /// The middle of the period in which the quota's forecast saw growth, in seconds since 1970; nil without one.
    package var growthSecond: Int64? {
        reporting.compactMap { _, report in
            report.space?.quota.map { report.time / 1000 - $0.observedSeconds / 2 }
        }.min()
    }

    /// When a quota of this size will be reached, by the leader if it knows; empty if no member does.
    func forecast(ofQuota bytes: Int64) -> [String] {
        let reports = [leader?.report].compactMap { $0 } + reporting.map(\.report)
        return reports.filter { $0.quotaBytes == bytes }.compactMap { $0.space?.quota }.prefix(1)
            .map { $0.text(until: "the quota is reached") }
    }

    private func finding(about disk: DiskReport, of name: String, _ report: MemberReport)
        -> Finding?
    {
        guard disk.totalBytes > 0 else { return nil }
        let share = 1 - Double(disk.freeBytes) / Double(disk.totalBytes)
        let needed = Self.walBytes + (disk.holdsDatabase ? Double(report.databaseBytes) : 0)
        let isShort = share >= Self.diskShareMax && Double(disk.freeBytes) < needed
        let isFullSoon = disk.forecast.map { $0.remainingSeconds <= 86_400 } ?? false
        guard isShort || isFullSoon && share >= Self.growingDiskShareMax else { return nil }
        var evidence = [
            "The file system of \(disk.directory) is \(Units.percent(share)) full, with "
                + "\(Units.size(disk.freeBytes)) free."
        ]
        if let forecast = disk.forecast {
            evidence.append(forecast.text(until: "the disk is full"))
        }
        if disk.holdsDatabase {
            evidence.append("The database takes \(Units.size(report.databaseBytes)) of it.")
        }
        return Finding(
            .diskFilling, impact: .risk, summary: "The disk of \(name) is running out of space.",
            evidence: evidence,
            fix:
                "Find the file system with \"df -h \(disk.directory.shellWord)\" on \(name), and free space or "
                + "enlarge it: see \"Disk full\" in Troubleshooting.md.")
    }
}

extension Forecast {
    fileprivate func text(until event: String) -> String {
        let observed = Units.duration(seconds: Double(observedSeconds))
        let remaining = Units.duration(seconds: Double(max(2, remainingSeconds)))
        return "Usage grew by \(Units.size(grownBytes)) in the last \(observed). "
            + "At that rate, \(event) in about \(remaining)."
    }
}
