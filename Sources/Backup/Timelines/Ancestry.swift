// Ancestry.swift: the one account of which timeline follows or replaces which.
// Belongs here: these relations, from all files that tell of them. Never here: choosing a timeline
// (ArchiveCatalog+Timelines.swift), the order in which chains were written (ChainOrder.swift).
// A timeline is a cluster's history since its bootstrap or restore.

internal import Etcd

package struct Ancestry {
    /// A timeline, and its last revision that a descendant shares.
    package typealias Branch = (id: UInt64, revision: Int64)

    private var parents: [UInt64: Branch] = [:]
    private var replacements: [Replacement] = []
    /// Groups of timelines that have a common ancestor; they may overlap.
    private var families: [[UInt64]] = []

    /// What the manifests of the chains' bases say.
    init(_ chains: [ArchiveChain]) {
        for chain in chains {
            guard let origin = chain.origin else { continue }
            add(chain.name.timeline, parent: (origin.parent, origin.parentRevision))
        }
    }

    /// What the manifests and the recovery records say; only the records cover timelines without an archive.
    package init(chains: [ArchiveChain] = [], folder: RecoveryFolder) throws(ArchiveError) {
        self.init(chains)
        replacements = try folder.replacements()
        families += replacements.map { [$0.successor, $0.replaced] }
        for record in folder.records {
            add(record.timeline, parent: (record.parent, record.parentRevision))
            let ancestors = record.config.ancestors.compactMap { UInt64($0, radix: 16) }
            families.append([record.timeline] + ancestors)
        }
    }

    private mutating func add(_ timeline: UInt64, parent: Branch) {
        guard parent.id != 0, parents[timeline] == nil else { return }
        parents[timeline] = parent
        families.append([timeline, parent.id])
    }

    /// The timeline from which `timeline` was restored; nil if none is known.
    package func parent(of timeline: UInt64) -> Branch? { parents[timeline] }

    /// Returns `timeline` and its ancestors, each with its last revision that is part of `timeline`'s history.
    func lineage(of timeline: UInt64) -> [Branch] {
        var lineage: [Branch] = [(timeline, .max)]
        while let last = lineage.last, let parent = parents[last.id],
            !lineage.contains(where: { $0.id == parent.id })
        {
            lineage.append((parent.id, min(parent.revision, last.revision)))
        }
        return lineage
    }

    /// The timelines that have a common ancestor with `timeline`, including itself.
    func relatives(of timeline: UInt64) -> Set<UInt64> {
        var found: Set = [timeline]
        while let family = families.first(where: {
            !found.isDisjoint(with: $0) && !found.isSuperset(of: $0)
        }) {
            found.formUnion(family)
        }
        return found
    }

    /// The timelines whose clusters were declared to replace the one with `timeline`.
    package func successors(of timeline: UInt64) -> [UInt64] {
        replacements.filter { $0.replaced == timeline && $0.successor != timeline }.map(\.successor)
    }
}
