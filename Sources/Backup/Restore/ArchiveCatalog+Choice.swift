// ArchiveCatalog+Choice.swift: the state that a command uses, from an archive or from scheduled backups.
// Belongs here: that choice, what the state lacks, and the recovery records that go with it. Never here: choosing the
// timeline (ArchiveCatalog+Timelines.swift), finding a point in a chain (ArchiveCatalog+Points.swift).

internal import Etcd
package import Formatting
package import Offline

package struct ChosenState: CustomStringConvertible {
    package enum Source {
        case archive(ArchiveTarget)
        case scheduled(ScheduledBackup)
    }

    package let source: Source
    package let timeline: UInt64
    package let revision: Int64
    /// What the operator has to know before the state is used.
    package fileprivate(set) var warnings: [String] = []
    /// Whether it is a scheduled backup that was chosen as the newest state, which an archive elsewhere may outdate.
    package fileprivate(set) var isNewest = false

    package init(_ backup: ScheduledBackup) {
        source = .scheduled(backup)
        timeline = backup.timeline
        revision = backup.revision
    }

    fileprivate init(_ target: ArchiveTarget) {
        source = .archive(target)
        timeline = target.chain.name.timeline
        revision = target.revision
        warnings = target.warnings
    }

    package var description: String {
        switch source {
        case .archive(let target): "revision \(revision) of chain \(target.chain.name.text)"
        case .scheduled(let backup): "revision \(revision) of \(backup.path)"
        }
    }

    package var fields: [(String, JSON)] {
        let (chain, path): (String?, String?) =
            switch source {
            case .archive(let target): (target.chain.name.text, nil)
            case .scheduled(let backup): (nil, backup.path)
            }
        return [
            ("timeline", JSON(timeline.idText)), ("chain", JSON(chain)), ("path", JSON(path)),
            ("revision", JSON(revision)), ("warnings", JSON(strings: warnings)),
        ]
    }

    package func printWarnings() {
        for warning in warnings { Console.warn("martlet: \(warning)") }
    }
}

extension ArchiveCatalog {
    package enum Purpose {
        /// A scheduled backup is used whole, so it must not be later than the point.
        case restore
        /// The point is looked up in a scheduled backup's history, so that must not end before it.
        ///
        /// `latest` is an upper bound on the store's revision at the point, if one is known.
        case lookUp(latest: Int64?)
    }

    /// Chooses the state for a point, or the newest state.
    ///
    /// - Parameter named: the timeline to search, with its ancestors; nil for the newest.
    package func choose(_ point: HistoryPoint?, on named: UInt64?, for purpose: Purpose = .restore)
        throws(CommandError) -> ChosenState
    {
        let state = try find(point, on: named, for: purpose)
        // A look at the past of a given timeline gives up no writes.
        if case .lookUp = purpose, named != nil { return state }
        return namingOmissions(of: state)
    }

    private func find(_ point: HistoryPoint?, on named: UInt64?, for purpose: Purpose)
        throws(CommandError) -> ChosenState
    {
        let newest = if let named { named } else { try newestTimeline() }
        let latest: Int64? = if case .lookUp(let latest) = purpose { latest } else { nil }
        let kind = point?.isNow == true ? nil : point?.kind
        for (timeline, limit) in ancestry.lineage(of: newest) {
            let backups = ownBackups.filter { $0.timeline == timeline }
            guard ownChains(of: timeline).isEmpty, !backups.isEmpty else {
                if timeline != newest, ownChains(of: timeline).isEmpty { continue }
                return ChosenState(
                    try resolve(point, on: timeline == newest ? named : timeline, notAfter: latest))
            }
            guard let kind else { return try newestState(among: backups) }
            let ordered = backups.sorted(by: ScheduledBackup.hasLess)
            if case .lookUp = purpose {
                let start = ancestry.parent(of: timeline)?.revision ?? 0
                if case .revision(let revision) = kind, revision <= start { continue }
                return ChosenState(
                    ordered.first { $0.compare(to: kind) >= 0 } ?? ordered[ordered.count - 1])
            }
            guard let backup = ordered.last(where: { $0.compare(to: kind) <= 0 }) else { continue }
            guard
                backup.revision <= limit || backup != ordered.last || backup.compare(to: kind) == 0
            else {
                throw .refused(
                    "that point may be of timeline \(newest.idText), which has no backup so early, and lacks the "
                        + "writes in \(backup.path): pass --to=\(limit), or --timeline=\(timeline.idText)"
                )
            }
            var state = ChosenState(backup)
            if backup.compare(to: kind) < 0 {
                state.warnings.append(
                    "without an archive, the last state before that point is \(backup.summary), and later writes are "
                        + "missing")
            }
            if backup.revision > limit {
                state.warnings.append(Self.notInNewest(backup.revision, of: timeline))
            }
            return state
        }
        throw outOfRangeError("a backup from before that point", [])
    }

    /// - Parameter backups: those of one timeline, oldest first; not empty.
    private func newestState(among backups: [ScheduledBackup]) throws(CommandError) -> ChosenState {
        let last = backups[backups.count - 1]
        let confirmed = confirmedSecond(of: last)
        // A member that lags behind makes later backups with older data, and so does a cluster after a rollback.
        let backup =
            backups.filter { $0.second >= confirmed }.max(by: ScheduledBackup.hasLess) ?? last
        if let chain = chainsWithoutBase.first(where: {
            $0.name.timeline == backup.timeline && $0.end?.revision ?? 0 > backup.revision
        }) {
            throw missingBaseError(chain, remedy: backup.remedy)
        }
        var state = ChosenState(backup)
        state.isNewest = true
        if backup != last {
            state.warnings.append(
                "a later backup has only \(last.summary). If the cluster was put back to an older copy on purpose, "
                    + "restore that file, or run \"martlet backup now\" there")
        }
        return state
    }

    /// Adds a warning for each other timeline that may have writes which a state lacks.
    package func namingOmissions(of state: ChosenState) -> ChosenState {
        var state = state
        let lineage = ancestry.lineage(of: state.timeline)
        let relatives = ancestry.relatives(of: state.timeline)
        for other in allTimelines where other != state.timeline && other != 0 {
            let end = end(of: other)
            let remedy = "To use that one, pass --timeline=\(other.idText)"
            if let shared = lineage.first(where: { $0.id == other })?.revision {
                guard end.revision > shared else { continue }
                state.warnings.append(
                    "this state left timeline \(other.idText) at revision \(shared), and lacks its changes up to "
                        + "\(end.text). \(remedy)")
            } else if relatives.contains(other) || !timelines.contains(other) {
                // Without an archive, the files may not tell how two timelines are related.
                state.warnings.append(
                    "timeline \(other.idText) reaches \(end.text), and this state may lack its writes. \(remedy)"
                )
            } else if end.revision > self.end(of: state.timeline).revision {
                state.warnings.append(
                    "the unrelated timeline \(other.idText) reaches \(end.text), so this one may have begun after the "
                        + "loss of a disk. \(remedy)")
            }
        }
        return state
    }

    /// The highest revision that the clients of a timeline or of its relatives may have seen.
    package func highestRevision(around timeline: UInt64) -> Int64 {
        let relatives = ancestry.relatives(of: timeline)
        let archived = chains.filter { relatives.contains($0.name.timeline) } + chainsWithoutBase
        return (archived.compactMap(\.end?.revision) + scheduled.map(\.revision)).max() ?? 0
    }

    /// The recovery records that a restore of a state uses.
    ///
    /// - Returns: `heir` is of the last cluster that has come from the state's timeline, and has the newest key.
    ///   `record` has the CA and the settings; it is the heir's too, unless the operator has named a timeline.
    package func records(for state: ChosenState, isNamed: Bool) throws(CommandError)
        -> (record: RecoveryRecord, heir: RecoveryRecord)
    {
        var heirs = [state.timeline]
        if case .success(let newest) = Result(catching: newestTimeline),
            ancestry.relatives(of: state.timeline).contains(newest),
            recovery.timelines.contains(newest)
        {
            heirs = [newest]
        }
        while let next = ancestry.successors(of: heirs[0]).first(where: {
            !heirs.contains($0) && recovery.timelines.contains($0)
        }) {
            heirs.insert(next, at: 0)
        }
        let record = try record(of: isNamed ? state.timeline : heirs[0])
        return (record, recovery.records.first { $0.timeline == heirs[0] } ?? record)
    }

    package func record(of timeline: UInt64) throws(CommandError) -> RecoveryRecord {
        if let record = recovery.records.first(where: { $0.timeline == timeline }) { return record }
        return try withArchiveErrors { () throws(ArchiveError) in try recovery.read(timeline) }
    }
}

extension ScheduledBackup {
    var remedy: String { "To use the newest scheduled backup, pass --to=\(revision)" }

    fileprivate var summary: String { "revision \(revision) (\(CivilTime.text(second)))" }

    package static func hasLess(_ one: Self, than other: Self) -> Bool {
        (one.revision, one.second) < (other.revision, other.second)
    }

    /// Negative if the backup is earlier than a point, and positive if it is later.
    fileprivate func compare(to point: HistoryPoint.Kind) -> Int64 {
        switch point {
        case .revision(let other): revision - other
        case .time(let other): second - other
        }
    }
}
