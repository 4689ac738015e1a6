// Survey+Archive.swift: findings about the continuous backup.
// Belongs here: when the archive is at risk, and the advice. Never here: scheduled backups (Survey+Storage.swift).

internal import Etcd
internal import Formatting

extension Survey {
    var archiveFindings: [Finding] {
        [archiveLag, archiveConflict, archiveFlags].compactMap { $0 }
    }

    private var archiveLag: Finding? {
        let lagging = reporting.filter { $0.report.has(.archiveLags) }
        // Trust only a member that follows the leader or knows the writer; others cannot tell what is archived.
        guard successor == nil,
            let report =
                (lagging.first {
                    $0.report.leader == leader?.row.id || $0.report.archive?.writer != 0
                })?
                .report,
            let progress = report.archive
        else { return nil }
        let lag = Units.duration(seconds: Double(progress.lagMilliseconds) / 1000)
        let writer = progress.writer == 0 ? nil : name(of: progress.writer)
        let supervisor = members.first { $0.row.id == progress.writer }?.supervisor ?? .empty
        return Finding(
            .noBackups, impact: .risk, summary: "The archive lacks the changes of the last \(lag).",
            evidence: [
                writer.map { "\($0) is its writer." }
                    ?? "No member writes it, and \(leader?.name ?? "no member") leads.",
                progress.revision > 0
                    ? "It is known to have revision \(progress.revision)."
                    : "No revision is known.",
            ],
            fix: writer.map {
                "Look for the cause in \(supervisor.log(of: $0, options: "-p warning"))."
            }
                ?? "Give the leader the backup flags. If the archive is no longer wanted, run \"martlet backup off\"."
        )
    }

    private var archiveConflict: Finding? {
        guard let progress = reporting.compactMap(\.report.archive).first(where: \.hasConflict)
        else {
            return nil
        }
        return Finding(
            .archive, impact: .risk,
            summary: "Another cluster, or a copy of this one, has written to the archive.",
            evidence: [
                "This cluster writes the chain \(progress.chain). A restore may refuse without --timeline."
            ],
            fix:
                "If this cluster has lost its data, restore it: \"martlet backup list\" shows the timelines. If it has "
                + "the right data, stop any other writer, and run \"martlet backup now\"."
        )
    }

    private var archiveFlags: Finding? {
        let names = reporting.filter { $0.report.has(.lacksArchiveFlags) }.map(\.name)
        guard !names.isEmpty else { return nil }
        return Finding(
            .archive, impact: .risk,
            summary: "Nothing is archived while a member without the backup flags leads.",
            evidence: names.map { "\($0) lacks --martlet-backup-continuous." },
            fix:
                "Give all members the same backup flags. If the archive is no longer wanted, run "
                + "\"martlet backup off\".")
    }
}
