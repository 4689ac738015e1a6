// GrowingPrefix.swift: the query with which `martlet status` names the prefix that fills the store.
// Belongs here: its SQL, and which finding gets it. Never here: running it (StatusCommand.swift).
// Reports have no key names, so the command samples the history itself, which only root may do.

internal import Diagnostics

enum GrowingPrefix {
    /// Bounds the rows that the query reads.
    private static let changesMax = 10_000
    /// Bounds the query's memory and the length of its sentences.
    private static let keyBytesMax = 256

    /// The query and the index of the finding that it explains; nil if no finding is about the store's growth.
    static func query(for diagnosis: Diagnosis) -> (index: Int, sql: String)? {
        let survey = diagnosis.survey
        let index = diagnosis.findings.firstIndex {
            $0.kind == .quota || $0.kind == .diskFilling && survey.isDatabaseFillingDisk
        }
        let compacted = survey.reporting.map(\.report.compactedRevision).max() ?? 0
        return index.map { ($0, sql(after: compacted, since: survey.growthSecond)) }
    }

    /// Returns up to two sentences: one about new keys, and one about updates if they wrote more than those.
    ///
    /// Each names the longest prefix of one or two segments that accounts for over half of such bytes. Growth below 5%
    /// of all bytes written is noise. Compacted revisions are skipped, because their deletions are no longer there.
    ///
    /// - Parameter second: the time from which changes explain the forecast's rate.
    private static func sql(after compacted: Int64, since second: Int64?) -> String {
        let isRecent =
            second.map { "coalesce(time >= datetime(\($0), 'unixepoch'), 1)" } ?? "1"
        return """
            WITH newest AS MATERIALIZED (
                SELECT substr(key_bytes, 1, \(keyBytesMax)) AS head, version, \(isRecent) AS is_recent,
                    length(key_bytes) + coalesce(size, 0) AS bytes
                FROM history WHERE mod_revision > \(compacted) ORDER BY mod_revision DESC LIMIT \(changesMax)),
            recent AS (SELECT * FROM newest WHERE is_recent),
            sums AS MATERIALIZED (
                SELECT depth, prefix(head, depth) AS name, sum(version = 1) - sum(version = 0) AS gained,
                    total(bytes * (version = 1)) / max(1, sum(version = 1)) AS mean,
                    total(bytes * (version > 1)) AS updated
                FROM recent, (SELECT 1 AS depth UNION ALL SELECT 2) GROUP BY 1, 2),
            whole AS (
                SELECT total(max(0, gained) * mean) AS all_gained, total(updated) AS all_updated,
                    (SELECT count(*) FROM recent) AS changes
                FROM sums WHERE depth = 2),
            named AS (SELECT *, iif(name = '', '(none)', readable(name)) AS label FROM sums, whole)
            SELECT * FROM (
                SELECT printf('The prefix %s grows: it gained %d key%s, about %.1f MB, in the last %d change%s.',
                    label, gained, iif(gained = 1, '', 's'), gained * mean / 1e6, changes, iif(changes = 1, '', 's'))
                FROM named WHERE gained * mean > max(all_gained / 2, (all_gained + all_updated) / 20)
                ORDER BY depth DESC LIMIT 1)
            UNION ALL SELECT * FROM (
                SELECT printf(
                    'Updates of the prefix %s wrote %.1f MB in the last %d change%s, which compaction can free.',
                    label, updated / 1e6, changes, iif(changes = 1, '', 's'))
                FROM named WHERE updated > max(all_updated / 2, all_gained) ORDER BY depth DESC LIMIT 1)
            """
    }
}
