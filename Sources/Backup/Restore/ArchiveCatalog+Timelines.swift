// ArchiveCatalog+Timelines.swift: which timeline a command uses.
// Belongs here: that choice, and failing if it is ambiguous. Never here: finding a point (ArchiveCatalog+Choice.swift),
// relations of timelines (Ancestry.swift), the order of two chains (ChainOrder.swift).

internal import Etcd
internal import Member
package import Offline

extension ArchiveCatalog {
    /// The timelines of the archive, newest first.
    package var timelines: [UInt64] { Self.distinct(chains.map(\.name.timeline)) }

    /// The timelines of the archive, followed by those that have only scheduled backups.
    var allTimelines: [UInt64] { Self.distinct(timelines + scheduled.reversed().map(\.timeline)) }

    private static func distinct(_ timelines: [UInt64]) -> [UInt64] {
        var seen = Set<UInt64>()
        return timelines.filter { seen.insert($0).inserted }
    }

    /// The timelines that a successor has replaced; one that has left no backup of its own does not count.
    var replacedTimelines: Set<UInt64> {
        #if SIMULATION
            if RestoreBug.replacedPreferred.isPlanted { return [] }
        #endif
        let all = allTimelines
        return Set(
            (all + chainsWithoutBase.map(\.name.timeline)).filter {
                ancestry.successors(of: $0).contains(where: all.contains)
            })
    }

    /// Resolves the value of `--timeline`; nil if it is empty.
    ///
    /// Naming a chain removes its timeline's other chains from the catalog, except those that the chain superseded.
    package mutating func timeline(named text: String) throws(CommandError) -> UInt64? {
        guard !text.isEmpty else { return nil }
        if let chain = chains.first(where: { [$0.name.text, $0.name.path].contains(text) }) {
            chains.removeAll {
                $0.name.timeline == chain.name.timeline && $0.name != chain.name
                    && !chain.supersedes($0)
            }
            return chain.name.timeline
        }
        if let timeline = UInt64(text, radix: 16), allTimelines.contains(timeline) {
            return timeline
        }
        let names = allTimelines.map(\.idText).joined(separator: ", ")
        throw .usage("--timeline: \(store.location) has \(names), but not \(text)")
    }

    /// The timeline that began after all others had ended, except for those that were replaced.
    ///
    /// - Throws: if there is none, or if it may belong to a cluster that was accidentally bootstrapped empty.
    package func newestTimeline() throws(CommandError) -> UInt64 {
        let replaced = replacedTimelines
        let current = chains.filter { !replaced.contains($0.name.timeline) }
        guard let newest = current.heads.first?.name.timeline else {
            return try newestTimeline(among: scheduled.filter { !replaced.contains($0.timeline) })
        }
        let rivals = current.heads + current.unrelatedChains(to: newest, by: ancestry)
        try refuseIfAmbiguous(newest, besides: rivals.map(\.name.timeline))
        return newest
    }

    /// The same for scheduled backups, whose order only their names tell.
    private func newestTimeline(among backups: [ScheduledBackup]) throws(CommandError) -> UInt64 {
        guard let last = backups.last,
            let first = backups.first(where: { $0.timeline == last.timeline })
        else { throw .refused("\(store.location) has no complete base") }
        #if SIMULATION
            if RestoreBug.replacedPreferred.isPlanted { return last.timeline }
        #endif
        let confirmed = confirmedSecond(of: last)
        let relatives = ancestry.relatives(of: last.timeline)
        let rivals = backups.filter { other in
            let mayHaveLostData =
                other.revision > last.revision && !relatives.contains(other.timeline)
            return other.second > confirmed && (other.second > first.second || mayHaveLostData)
        }
        try refuseIfAmbiguous(last.timeline, besides: rivals.map(\.timeline))
        return last.timeline
    }

    /// The time at which `martlet backup now` has settled all earlier doubts, given a timeline's last backup.
    func confirmedSecond(of last: ScheduledBackup) -> Int64 {
        min(
            recovery.records.first { $0.timeline == last.timeline }?.confirmedSecond ?? 0,
            last.second)
    }

    private func refuseIfAmbiguous(_ newest: UInt64, besides rivals: [UInt64]) throws(CommandError)
    {
        let candidates = Self.distinct([newest] + rivals)
        guard candidates.count > 1 else { return }
        let kind =
            ancestry.relatives(of: newest).isSuperset(of: candidates)
            ? "timelines that were written at the same time" : "unrelated timelines"
        let ends = candidates.map { "\n  timeline \($0.idText) ends with \(end(of: $0).text)" }
        throw .refused(
            "\(store.location) has \(kind): choose one with --timeline. \"martlet backup now\" on the right cluster "
                + "makes its timeline the default\(ends.joined())")
    }

    /// The last revision of a timeline in the archive or in a scheduled backup.
    func end(of timeline: UInt64) -> (revision: Int64, text: String) {
        let archived = ownChains(of: timeline).prefix(1).map {
            ($0.end?.revision ?? 0, $0.latestSecond)
        }
        let backups = scheduled.filter { $0.timeline == timeline }.map { ($0.revision, $0.second) }
        let (revision, second) = (archived + backups).max { $0.0 < $1.0 } ?? (0, 0)
        return (revision, "revision \(revision) (\(CivilTime.text(second)))")
    }

    /// The chains of one timeline, newest first.
    package func ownChains(of timeline: UInt64) -> [ArchiveChain] {
        chains.filter { $0.name.timeline == timeline }.newestFirst
    }

    /// The chains of a timeline and of its ancestors, in the order in which they are searched.
    package func chains(of timeline: UInt64) -> [(chain: ArchiveChain, revisionMax: Int64)] {
        ancestry.lineage(of: timeline).flatMap { id, revision in
            ownChains(of: id).map { ($0, revision) }
        }
    }

    /// Throws if another chain of the same timeline was written concurrently and neither has been superseded.
    ///
    /// Chains that belong to different members (`isSibling`) do not conflict.
    package func checkConcurrentChains(of chain: ArchiveChain) throws(CommandError) {
        let own = ownChains(of: chain.name.timeline)
        let names = own.conflictingChains(of: chain).map(\.name.text)
        guard !names.isEmpty, own.heads.contains(where: { $0.name == chain.name }) else { return }
        throw .refused(
            "the chains \(chain.name.text) and \(names.joined(separator: " and ")) of \(store.location) were written "
                + "at the same time, probably by a cluster and a copy of its data directory. Each member logs its "
                + "chain: name the right one with --timeline. To end the doubt, stop the copy and run "
                + "\"martlet backup now\" on the right cluster")
    }

    /// Whether a later chain starts below this chain's last revision, which implies a rollback.
    func isDiscarded(_ chain: ArchiveChain) -> Bool {
        chains.contains {
            $0.name.timeline == chain.name.timeline && $0.supersedes(chain)
                && $0.bases[0].end.revision < chain.end?.revision ?? 0
        }
    }
}
