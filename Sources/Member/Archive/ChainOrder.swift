// ChainOrder.swift: which chains of an archive have replaced which others.
// Belongs here: that relation, for writers and for restores alike. Never here: what follows from it (Archiver+Chains,
// Offline/Archive).
// Source: Documentation/Archive.md, "The order of chains". Each base lists the chains that its writer saw and where
// they ended. A chain that has grown since was written at the same time, whatever the clocks say.

internal import Storage

extension ArchiveChain {
    /// Clocks of members differ, so chains count as concurrent only if they overlap for longer than this.
    private static let overlapSecondsMin: Int64 = 2

    /// The member that writes it with `--martlet-backup-from=member`; 0 for the leaders.
    package var writer: UInt64 { origin?.writer ?? claimant }

    /// Whether this chain began after another had ended.
    package func supersedes(_ other: ArchiveChain) -> Bool {
        guard name != other.name, !bases.isEmpty else { return false }
        #if SIMULATION
            if ArchiveBug.newestByWallClock.isPlanted { return recency > other.recency }
        #endif
        switch (hasSeenEnd(of: other), other.hasSeenEnd(of: self)) {
        case (true?, true?): return position > other.position
        case (let seen?, _): return seen
        case (nil, _?): return false
        case (nil, nil):
            // An older release wrote this one, or one of them was not in the place when the other began.
            guard !isSibling(of: other), !overlaps(other) else { return false }
            let hasOneLog = name.timeline == other.name.timeline && origin?.isOrdered == true
            return hasOneLog ? position > other.position : recency > other.recency
        }
    }

    /// Nil if its writer did not know the other chain.
    fileprivate func hasSeenEnd(of other: ArchiveChain) -> Bool? {
        origin?.predecessors.first { $0.chain == other.name.path }.map {
            $0.index >= other.end?.index ?? 0
        }
    }

    /// Whether the two are copies of one history, by different members.
    package func isSibling(of other: ArchiveChain) -> Bool {
        name.timeline == other.name.timeline && writer != other.writer
    }

    private func overlaps(_ other: ArchiveChain) -> Bool {
        min(end?.second ?? 0, other.end?.second ?? 0) - Self.overlapSecondsMin
            > max(name.created, other.name.created)
    }

    /// The latest time that its names show.
    package var latestSecond: Int64 { max(end?.second ?? 0, name.created) }

    /// The order by the log, which holds within one history.
    fileprivate var position: (UInt64, Int64, UInt32) {
        (end?.index ?? 0, name.created, name.nonce)
    }

    /// The order by the clocks: by the last change, because a deposed leader may start a chain on an old state.
    private var recency: (Int64, UInt64, Int64, UInt32) {
        (latestSecond, end?.index ?? 0, name.created, name.nonce)
    }
}

extension [ArchiveChain] {
    /// Those that no other has replaced; the one with the longest log comes first.
    package var heads: [ArchiveChain] {
        let heads = filter { chain in !contains { $0.supersedes(chain) } }
        // Wrong clocks can make the chains of an older release supersede each other in a circle.
        return (heads.isEmpty ? self : heads).sorted { $0.position > $1.position }
    }

    /// The heads, and then the others by the number of chains that replaced them.
    package var newestFirst: [ArchiveChain] {
        map { chain in (chain: chain, successors: count { $0.supersedes(chain) }) }
            .sorted {
                $0.successors != $1.successors
                    ? $0.successors < $1.successors : $0.chain.position > $1.chain.position
            }.map(\.chain)
    }

    /// The last revision of a chain that belongs to the newest history; nil if no other writer is known to have any.
    ///
    /// The chains must be in the order of `newestFirst`.
    package func ownRevision(of chain: ArchiveChain) -> Int64? {
        var marks: [ChainEnd] = []
        for later in prefix(while: { $0.name != chain.name }) {
            // A copy takes the cluster for the foreign writer.
            guard !marks.contains(where: { $0.chain == later.name.path && $0.ownRevision == 0 })
            else { continue }
            marks += later.origin?.predecessors.filter(\.isForeign) ?? []
        }
        return marks.filter { $0.chain == chain.name.path }.map(\.ownRevision).min()
    }

    /// The timeline from which another was restored, and at which revision; nil if none is known.
    package func parent(of timeline: UInt64) -> (id: UInt64, revision: Int64)? {
        lazy.filter { $0.name.timeline == timeline }.compactMap(\.origin).first.flatMap {
            $0.parent == 0 ? nil : ($0.parent, $0.parentRevision)
        }
    }

    /// A timeline and its ancestors, each with its last revision that belongs to the first one's history.
    package func lineage(of timeline: UInt64) -> [(id: UInt64, revision: Int64)] {
        var lineage = [(id: timeline, revision: Int64.max)]
        while let last = lineage.last, let parent = parent(of: last.id),
            !lineage.contains(where: { $0.id == parent.id })
        {
            lineage.append((parent.id, Swift.min(parent.revision, last.revision)))
        }
        return lineage
    }

    /// Whether two timelines have a common ancestor.
    package func areRelated(_ one: UInt64, _ other: UInt64) -> Bool {
        lineage(of: one).last?.id == lineage(of: other).last?.id
    }

    /// The chains of unrelated clusters that were in the place before a timeline and its relatives.
    ///
    /// That timeline may have been bootstrapped empty by mistake, unless an operator has confirmed it since.
    package func unrelatedChains(to timeline: UInt64) -> [ArchiveChain] {
        let relatives = filter { areRelated($0.name.timeline, timeline) }
        return filter { other in
            guard other.origin != nil, !areRelated(other.name.timeline, timeline) else {
                return false
            }
            return !relatives.contains {
                other.hasSeenEnd(of: $0) != nil
                    || $0.origin?.isConfirmed == true && $0.supersedes(other)
            }
        }
    }

    /// The heads with a base that were written at the same time as a chain, and are not copies of its history.
    package func conflictingChains(of chain: ArchiveChain) -> [ArchiveChain] {
        heads.filter {
            $0.name != chain.name && !$0.bases.isEmpty && !$0.supersedes(chain)
                && !$0.isSibling(of: chain)
        }
    }
}
