// ArchiveCatalog+Conflicts.swift: the other chains that put a choice in doubt.
// Belongs here: refusals and warnings, so that no older or foreign state is used silently. Never here: the choice
// itself (ArchiveCatalog.swift).

internal import Etcd
package import Member

extension ArchiveCatalog {
    /// Clocks of members differ, so chains count as concurrent only if they overlap for longer than this.
    private static let overlapSecondsMin: Int64 = 2

    /// Names a chain without a base that has later changes than another chain; nil if there is none.
    ///
    /// - Parameter isAnyTimeline: whether chains of other timelines count.
    package func missingBase(after chain: ArchiveChain, isAnyTimeline: Bool) -> String? {
        for other in baseless where isAnyTimeline || other.name.timeline == chain.name.timeline {
            guard let end = other.end, let known = chain.end,
                (end.second, end.revision) > (known.second, known.revision)
            else { continue }
            return
                "\(store.location)\(other.name.path) has later changes, up to \(CivilTime.text(end.second)), but "
                + "its base is missing or not yet complete"
        }
        return nil
    }

    /// The chains of a chain's timeline that were written at the same time as it.
    func rivals(of chain: ArchiveChain) -> [ArchiveChain] {
        chains.filter { other in
            other.name != chain.name && other.name.timeline == chain.name.timeline
                && min(other.end?.second ?? 0, chain.end?.second ?? 0) - Self.overlapSecondsMin
                    > max(other.name.created, chain.name.created)
        }
    }

    /// Names a chain and its rivals; nil if it has none.
    package func rivalry(of chain: ArchiveChain) -> String? {
        let names = rivals(of: chain).map { $0.name.path.dropLast() }
        guard !names.isEmpty else { return nil }
        return
            "the chains \(chain.name.path.dropLast()) and \(names.joined(separator: " and ")) of \(store.location) "
            + "were written at the same time, probably by a cluster and a copy of its data directory. Each member "
            + "logs its chain: name the right one with --timeline, or move the other away"
    }

    /// Refuses a target that other chains contradict.
    func check(_ target: ArchiveTarget) throws(OfflineError) {
        if let rivalry = rivalry(of: target.chain) { throw .refused(rivalry) }
        if target.isAtEnd, let missing = missingBase(after: target.chain, isAnyTimeline: false) {
            throw .refused(
                "\(missing). The last point before it that can be restored is revision \(target.revision)"
            )
        }
        guard target.second == nil, isDiscarded(target.chain), let end = target.chain.end else {
            return
        }
        Console.warn(
            "martlet: revision \(target.revision) comes from a history that ended at \(CivilTime.text(end.second)), "
                + "when the data directory was put back from a copy. The cluster may have used the number again"
        )
    }

    /// Whether a later chain starts before this one's end, which takes a rollback.
    package func isDiscarded(_ chain: ArchiveChain) -> Bool {
        chains.prefix { $0.name != chain.name }.contains {
            $0.name.timeline == chain.name.timeline
                && $0.bases[0].end.revision < chain.end?.revision ?? 0
        }
    }

    /// Refuses a timeline if a later one lacks its base, and warns if it lacks revisions of an ancestor.
    ///
    /// An idle cluster writes nothing, so the archive cannot tell a test restore beside it from its successor.
    func check(newest timeline: UInt64) throws(OfflineError) {
        if let chain = newestChain(of: timeline),
            missingBase(after: chain, isAnyTimeline: false) == nil,
            let missing = missingBase(after: chain, isAnyTimeline: true)
        {
            throw .refused(
                "\(missing). To use what came before it, pass --timeline=\(timeline.idText)")
        }
        for (id, revision) in try lineage(of: timeline).dropFirst() {
            let last = newestChain(of: id)?.end?.revision ?? 0
            guard last > revision else { continue }
            Console.warn(
                "martlet: using timeline \(timeline.idText), which left timeline \(id.idText) at revision \(revision) "
                    + "and lacks its changes up to revision \(last). If that restore was only a test, "
                    + "use --timeline=\(id.idText)")
        }
    }
}
