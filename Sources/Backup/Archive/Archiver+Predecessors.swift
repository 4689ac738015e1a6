// Archiver+Predecessors.swift: what a new base records about the other chains in the archive.
// Belongs here: which chains it follows, and which hold foreign changes. Never here: ordering (ChainOrder.swift).
// A chain is an unbroken archived log, and a base is a full copy of the database in a chain. Changes are foreign if
// another cluster wrote them, such as a clone that was started with the same backup flags.

internal import Etcd
internal import Member
internal import Storage

extension Archiver {
    /// Computes `BaseManifest.predecessors` for a base that begins now.
    func predecessors(among chains: [ArchiveChain]) throws(ArchiveError) -> [ChainEnd] {
        guard let chain else { return [] }
        let others = chains.filter { $0.name != chain.name }
        let own = chains.first { $0.name == chain.name && $0.origin != nil }
        let former = others.first { $0.name == ownEnd?.chain }
        var ends: [ChainEnd] = []
        for other in others {
            var end = ChainEnd(chain: other.name.path, index: other.end?.index ?? 0)
            // Repeat the foreign marks of this chain's oldest base, because retention eventually removes that base.
            let mark = own?.origin?.predecessors.first { $0.chain == end.chain && $0.isForeign }
            if let mark {
                end.isForeign = true
                end.ownRevision = mark.ownRevision
            } else if chain.contested.contains(other.name) {
                end.index = 0
            } else if chain.followsRollback {
                let revision = try ownRevision(of: other, former: former)
                end.isForeign = revision != nil
                end.ownRevision = revision ?? 0
            } else if other.name.timeline == chain.name.timeline {
                guard other.writer == settings.member || other.origin?.isOrdered == false else {
                    continue
                }
                // A chain that is written concurrently with this chain belongs to a clone of the cluster.
                if let own, !other.bases.isEmpty, other.origin?.isOrdered == true {
                    end.isForeign = !own.supersedes(other)
                }
                // A deposed leader may still add to `other`, so cover every entry that is committed so far.
                if chain.base == nil { end.index = max(end.index, pages.committedState.index) }
            }
            ends.append(end)
        }
        return ends
    }

    /// Returns the last revision of `other` known to come from this cluster; nil if `other` has no foreign revisions.
    ///
    /// Changes that this member lacks are either foreign, or were lost in a rollback of its data to an older copy. A
    /// rollback requires a restart, and leaves no chain that this member can continue. So changes that were written
    /// after `former`, or after this process started, cannot have been lost in a rollback and must be foreign.
    ///
    /// - Parameter former: the chain that this process wrote previously.
    private func ownRevision(of other: ArchiveChain, former: ArchiveChain?) throws(ArchiveError)
        -> Int64?
    {
        if let own = ownEnd?.position, other.name == former?.name {
            return other.end?.hash == own.hash ? nil : own.revision
        }
        let timeline = try reading(StoreTimeline.init(storedOn:))
        guard other.name.timeline != timeline?.parent, former?.supersedes(other) != true else {
            return nil
        }
        let inherited = former?.origin?.predecessors.first {
            $0.chain == other.name.path && $0.isForeign
        }
        guard other.name.timeline == timeline?.id, other.writer != settings.member else {
            let isLater = former != nil || other.latestSecond > settings.startSecond
            return isLater ? inherited?.ownRevision ?? 0 : nil
        }
        // This is another member's chain, which a clone of that member may have continued.
        guard let own = ownEnd?.position, let end = other.end else { return nil }
        switch try ChainResumption(other.name, endingAt: end, state: pages.committedState, log: log)
        {
        case .ahead, .diverged: return inherited?.ownRevision ?? own.revision
        case .continues, .uncommitted, .released: return nil
        }
    }
}
