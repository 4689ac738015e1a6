// ArchiveCatalog+Points.swift: resolves a revision, a time or "the newest" to one state of an archive.
// Belongs here: the search, and rejecting uncertain results. Never here: choosing a timeline
// (ArchiveCatalog+Timelines.swift), replay (ArchiveRebuild.swift).

internal import Etcd
internal import Member
package import Offline
internal import Storage

/// A state to rebuild.
package struct ArchiveTarget {
    package let chain: ArchiveChain
    package let revision: Int64
    /// Changes without a revision, such as user changes, are included if committed before this Unix time.
    let second: Int64?
    /// Warnings for the operator about the chosen state.
    var warnings: [String] = []
}

extension ArchiveCatalog {
    private typealias Candidate = (chain: ArchiveChain, revisionMax: Int64)

    /// Resolves a revision or a time to a chain and a revision.
    ///
    /// - Parameters:
    ///   - point: nil for the newest state.
    ///   - named: the timeline to search; nil searches the newest timeline, then its related timelines.
    ///   - latest: an upper bound on the store's revision at the time of `point`, if known.
    func resolve(
        _ point: HistoryPoint?, on named: UInt64?, notAfter latest: Int64? = nil
    ) throws(CommandError) -> ArchiveTarget {
        let timeline = if let named { named } else { try newestTimeline() }
        let lineage = chains(of: timeline)
        guard let newest = lineage.first?.chain, newest.name.timeline == timeline else {
            throw .refused(
                "\(store.location) has nothing of this cluster's timeline, \(timeline.idText)")
        }
        let relatives = named == nil ? ancestry.relatives(of: timeline) : []
        let branches = chains.filter { relatives.contains($0.name.timeline) }
        var target: ArchiveTarget
        switch point?.kind {
        case .revision(let revision): target = try find(revision, in: lineage, orElse: branches)
        case .time(let second) where point?.isNow == false || latest != nil:
            let others = branches.filter { chain in
                !lineage.contains { $0.chain.name == chain.name }
            }
            target = try find(
                point, at: second, in: lineage.map(\.chain) + others, notAfter: latest)
        case .time, nil:
            target = ArchiveTarget(chain: newest, revision: newest.end?.revision ?? 0, second: .max)
        }
        try checkConcurrentChains(of: target.chain)
        if target.chain.name == newest.name, target.second != nil,
            target.revision == newest.end?.revision
        {
            try checkNothingNewer(than: newest, isAnyTimeline: named == nil)
        }
        target.warnings += warnings(of: target, in: lineage)
        return target
    }

    private func find(
        _ revision: Int64, in lineage: [Candidate], orElse branches: [ArchiveChain]
    ) throws(CommandError) -> ArchiveTarget {
        let timeline = lineage[0].chain.name.timeline
        func covers(_ chain: ArchiveChain) -> Bool {
            let last = ownRevision(of: chain, on: timeline) ?? chain.end?.revision ?? 0
            return chain.bases[0].end.revision <= revision && revision <= last
        }
        let others = branches.filter(covers)
        let own = lineage.first { covers($0.chain) && revision <= $0.revisionMax }?.chain
        guard let chain = own ?? others.first else {
            throw outOfRangeError(
                "revision \(revision)", branches.isEmpty ? lineage.map(\.chain) : branches)
        }
        guard own != nil || others.allSatisfy({ $0.name.timeline == chain.name.timeline }) else {
            throw .refused(
                "several timelines of \(store.location) have a revision \(revision), and the newest has none: "
                    + "choose one with --timeline. They have:\(windows(of: others))")
        }
        return ArchiveTarget(chain: chain, revision: revision, second: nil)
    }

    /// - Parameter candidates: the newest chain first.
    private func find(
        _ point: HistoryPoint?, at second: Int64, in candidates: [ArchiveChain],
        notAfter latest: Int64?
    ) throws(CommandError) -> ArchiveTarget {
        let timeline = candidates[0].name.timeline
        // After this timeline started, changes on other timelines were not made by this cluster.
        let start = ownChains(of: timeline).last?.bases[0].since ?? .max
        for (position, chain) in candidates.enumerated() {
            guard let point, let end = chain.end,
                chain.name.timeline == timeline || second <= start,
                let moment = try lookUp(second, in: chain, now: point.now)
            else {
                continue
            }
            // A superseded chain cannot resolve times after its end.
            guard position == 0 || !moment.isAfterEnd else { continue }
            let limit = ownRevision(of: chain, on: timeline)
            guard moment.lookup.revisions.upperBound < limit ?? .max else { continue }
            let revision = try point.revision(from: moment.lookup, in: store.location)
            var target = ArchiveTarget(chain: chain, revision: revision, second: second)
            var isKnown = !moment.isAfterEnd || latest == end.revision
            #if SIMULATION
                if ArchiveBug.endStandsForLaterTimes.isPlanted { isKnown = true }
            #endif
            guard !isKnown else { return target }
            let lastChangeText =
                "the last change in \(store.location) was made at \(CivilTime.text(chain.latestSecond))"
            // Release b88ff637 never marks a chain as complete, so for its chains warn instead, unless `latest` is set.
            guard latest == nil,
                try withArchiveErrors({ () throws(ArchiveError) in
                    try chain.isOfOlderRelease(in: store)
                })
            else {
                throw .refused(
                    "\(lastChangeText), and the cluster may have made "
                        + "others before \(CivilTime.text(second)). For the newest "
                        + "archived state, name revision \(revision)")
            }
            target.warnings.append(
                "\(lastChangeText). If the cluster had later ones, they are missing")
            return target
        }
        throw outOfRangeError(CivilTime.text(second), candidates)
    }

    /// The last revision of `chain` before another cluster wrote to it; nil if the timeline's chains record none.
    private func ownRevision(of chain: ArchiveChain, on timeline: UInt64) -> Int64? {
        chains(of: timeline).map(\.chain).ownRevision(of: chain)
    }

    /// The last revision that a chain may share with a timeline's current history; nil if it may share all.
    package func lastSharedRevision(of chain: ArchiveChain, on timeline: UInt64) -> Int64? {
        if let own = ownRevision(of: chain, on: timeline) { return own }
        let successors = ownChains(of: chain.name.timeline).filter {
            $0.supersedes(chain) && ownRevision(of: $0, on: timeline) != 0
        }
        return successors.map { successor in
            let start = successor.origin?.startRevision ?? 0
            return start > 0 ? start : successor.bases[0].end.revision
        }.min()
    }

    /// Looks up a time in one chain; clock jumps recorded in later chains also make its timestamps uncertain.
    ///
    /// - Parameter now: this machine's time; a chain that ends after it is evidence of a clock jump.
    package func lookUp(_ second: Int64, in chain: ArchiveChain, now: Int64? = nil)
        throws(CommandError)
        -> ArchiveChain.TimeLookupResult?
    {
        var jumps = chain.clockJumps.including(
            ClockJump(label: chain.end?.second ?? 0, aheadOf: now))
        for later in chains + chainsWithoutBase
        where later.name != chain.name && !chain.supersedes(later) {
            jumps += later.clockJumps.filter { !jumps.contains($0) }
        }
        return try withArchiveErrors { [jumps] () throws(ArchiveError) in
            try chain.lookUp(second, jumps: jumps, in: store)
        }
    }

    /// Whether a time precedes a timeline's newest chain and falls into one of its earlier chains.
    package func isInEarlierChain(_ point: HistoryPoint?, on timeline: UInt64) -> Bool {
        guard case .time(let second) = point?.kind else { return false }
        let own = ownChains(of: timeline)
        return own.first?.bases[0].since ?? 0 > second
            && own.dropFirst().contains {
                $0.bases[0].since <= second && (second <= $0.end?.second ?? 0 || isDiscarded($0))
            }
    }

    /// Throws if the backup location has changes later than the end of `chain`.
    ///
    /// - Parameter isAnyTimeline: whether changes on other timelines count too.
    private func checkNothingNewer(than chain: ArchiveChain, isAnyTimeline: Bool)
        throws(CommandError)
    {
        guard let end = chain.end else { return }
        let remedy =
            "To use the archive's last state, pass --timeline=\(chain.name.timeline.idText) --to=\(end.revision)"
        let replaced = replacedTimelines.subtracting([chain.name.timeline])
        for other in chainsWithoutBase where !chain.supersedes(other) {
            guard let later = other.end, !replaced.contains(other.name.timeline) else { continue }
            let isOwn = other.name.timeline == chain.name.timeline
            let isLater = (other.latestSecond, later.revision) > (chain.latestSecond, end.revision)
            guard later.hash != end.hash,
                isOwn ? isLater || later.index > end.index : isAnyTimeline && isLater
            else { continue }
            throw missingBaseError(other, remedy: remedy)
        }
        guard let backup = scheduledBackup(newerThan: chain, isAnyTimeline: isAnyTimeline) else {
            return
        }
        let advice =
            backup.timeline == chain.name.timeline
            ? "restore that file"
            : "restore it if it is of this cluster's successor, and otherwise move it away"
        throw .refused(
            "the archive ends at revision \(end.revision), but the scheduled backup \(backup.path) is newer, with "
                + "revision \(backup.revision): \(advice). \(remedy)")
    }

    func missingBaseError(_ chain: ArchiveChain, remedy: String) -> CommandError {
        .refused(
            "\(store.location)\(chain.name.path) has later changes, up to revision \(chain.end?.revision ?? 0), but "
                + "its base is missing or not yet complete. \(remedy)")
    }

    /// The newest scheduled backup with changes that come after the end of `chain` and are in no other chain.
    package func scheduledBackup(newerThan chain: ArchiveChain, isAnyTimeline: Bool)
        -> ScheduledBackup?
    {
        let replaced = replacedTimelines
        return scheduled.last { backup in
            let isArchived = chains.contains { other in
                // A rollback reuses revisions, so a superseded chain covers only backups made before `chain` began.
                other.name.timeline
                    == (backup.timeline == 0 ? chain.name.timeline : backup.timeline)
                    && other.end?.revision ?? 0 >= backup.revision
                    && (other.name.timeline != chain.name.timeline || !chain.supersedes(other)
                        || backup.second <= chain.name.created)
            }
            guard !isArchived, backup.timeline != chain.name.timeline else { return !isArchived }
            guard isAnyTimeline, !replaced.contains(backup.timeline),
                backup.second > max(chain.latestSecond, (chain.bases.last?.since ?? 0) - 1)
            else {
                return false
            }
            // Ignore an unrelated cluster that made backups to the same location while this cluster was running.
            let first = scheduled.first { $0.timeline == backup.timeline } ?? backup
            return first.second > chain.latestSecond
                || (ancestry.parent(of: backup.timeline)?.id ?? backup.parent()).map(
                    timelines.contains) ?? true
        }
    }

    static func notInNewest(_ revision: Int64, of timeline: UInt64) -> String {
        "revision \(revision) is of timeline \(timeline.idText), and not in the newest"
    }

    /// Warns if the target is not in the newest history, or if another history has the same revision.
    private func warnings(of target: ArchiveTarget, in lineage: [Candidate]) -> [String] {
        let timeline = lineage[0].chain.name.timeline
        let revision = target.revision
        guard
            lineage.contains(where: {
                $0.chain.name == target.chain.name && revision <= $0.revisionMax
            })
        else {
            return [Self.notInNewest(revision, of: target.chain.name.timeline)]
        }
        return ownChains(of: target.chain.name.timeline).compactMap { chain in
            guard let end = chain.end else { return nil }
            let own = ownRevision(of: chain, on: timeline)
            guard own.map({ $0 < end.revision }) ?? isDiscarded(chain) else { return nil }
            let endedText =
                "ended at \(CivilTime.text(chain.latestSecond)), when another copy of the data took over"
            if chain.name == target.chain.name {
                guard own == nil else { return nil }
                return
                    "revision \(revision) comes from a history that \(endedText). The cluster may have used the number "
                    + "again"
            }
            guard target.chain.supersedes(chain), revision <= end.revision else { return nil }
            return
                "another history reaches revision \(end.revision), and \(endedText). If that copy was started by "
                + "mistake, use --timeline=\(chain.name.text)"
        }
    }

    func outOfRangeError(_ point: String, _ chains: [ArchiveChain]) -> CommandError {
        let backups = scheduled.last.map {
            let first = ownBackups.first ?? $0
            return
                "\n  scheduled backups from revision \(first.revision) to \($0.revision): \($0.path)"
        }
        let advice = allTimelines.count > 1 ? " in this history; --timeline chooses another" : ""
        return .refused(
            "\(store.location) does not have \(point)\(advice). It has:\(windows(of: chains))\(backups ?? "")"
        )
    }

    private func windows(of chains: [ArchiveChain]) -> String {
        chains.flatMap { chain in
            let isShared = self.chains.ownRevision(of: chain) != nil
            let note =
                isShared
                ? ", with changes of another writer: to use them, pass --timeline=\(chain.name.text)"
                : ""
            return chain.windows.reversed().map {
                "\n  timeline \(chain.name.timeline.idText): \($0.text)\(note)"
            }
        }.joined()
    }
}
