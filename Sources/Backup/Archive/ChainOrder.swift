// ChainOrder.swift: which chains (unbroken logs) of a backup archive supersede, or come after, which others.
// Belongs here: that relation, for writers and restores. Never here: acting on it (Archiver+Chains, Backup/Restore).
// Source: Formats.md, "The order of chains". Each base (full copy of the database) lists the other chains that its
// writer saw, and where they ended. If a listed chain has grown since, it was written concurrently with the base's
// chain, whatever the clocks say. A timeline is a cluster's history since its bootstrap or restore.

package import Raft
internal import Storage

extension ArchiveChain {
    /// Chains that do not list each other count as concurrent only if they overlap for longer than this (clock skew).
    private static let overlapSecondsMin: Int64 = 2

    /// The ID of the member that writes this chain with `--martlet-backup-from=member`; `nobody` if shared.
    package var writer: MemberID { MemberID(origin?.writer ?? claimant) }

    /// Whether this chain began after `other` had ended.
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
            // Neither lists the other: an older release wrote this chain, or the earlier one was not in the archive.
            guard !isSibling(of: other), !overlaps(other) else { return false }
            let hasOneLog = name.timeline == other.name.timeline && origin?.isOrdered == true
            return hasOneLog ? position > other.position : recency > other.recency
        }
    }

    /// Whether `other` still ends where this chain's oldest base saw it end; nil if that base does not list it.
    fileprivate func hasSeenEnd(of other: ArchiveChain) -> Bool? {
        origin?.predecessors.first { $0.chain == other.name.path }.map {
            $0.index >= other.end?.index ?? 0
        }
    }

    /// Whether the two chains hold the same timeline, written by different members.
    package func isSibling(of other: ArchiveChain) -> Bool {
        name.timeline == other.name.timeline && writer != other.writer
    }

    private func overlaps(_ other: ArchiveChain) -> Bool {
        min(end?.second ?? 0, other.end?.second ?? 0) - Self.overlapSecondsMin
            > max(name.created, other.name.created)
    }

    /// The later of the chain's creation time and the time of its last change.
    package var latestSecond: Int64 { max(end?.second ?? 0, name.created) }

    /// A sort key by log index, valid only within one timeline.
    fileprivate var position: (UInt64, Int64, UInt32) {
        (end?.index ?? 0, name.created, name.nonce)
    }

    /// A sort key by `latestSecond`; creation time alone would favor a deposed leader's new chain with old data.
    private var recency: (Int64, UInt64, Int64, UInt32) {
        (latestSecond, end?.index ?? 0, name.created, name.nonce)
    }
}

extension [ArchiveChain] {
    /// The chains that no other chain supersedes, highest last index first.
    package var heads: [ArchiveChain] {
        let heads = filter { chain in !contains { $0.supersedes(chain) } }
        // If no chain is left, wrong clocks have ordered chains of an older release in a cycle; return them all.
        return (heads.isEmpty ? self : heads).sorted { $0.position > $1.position }
    }

    /// The chains sorted by how many other chains supersede them, so that the heads come first.
    package var newestFirst: [ArchiveChain] {
        let ranked: [(chain: ArchiveChain, successors: Int)] = map { chain in
            (chain, count { $0.supersedes(chain) })
        }
        return ranked.sorted { left, right in
            if left.successors != right.successors { return left.successors < right.successors }
            return left.chain.position > right.chain.position
        }.map(\.chain)
    }

    /// The last revision of `chain` before another cluster wrote to it; nil if none is known to have done so.
    ///
    /// The chains must be in the order of `newestFirst`.
    package func ownRevision(of chain: ArchiveChain) -> Int64? {
        var marks: [ChainEnd] = []
        for later in prefix(while: { $0.name != chain.name }) {
            // Ignore the marks of a chain known to come from a clone: they would call the real cluster foreign.
            guard !marks.contains(where: { $0.chain == later.name.path && $0.ownRevision == 0 })
            else { continue }
            marks += later.origin?.predecessors.filter(\.isForeign) ?? []
        }
        return marks.filter { $0.chain == chain.name.path }.map(\.ownRevision).min()
    }

    /// The chains of unrelated clusters that were in the archive before `timeline` and any timeline related to it.
    ///
    /// Such chains suggest that the cluster was bootstrapped empty by accident. They are no longer returned once an
    /// operator has accepted `timeline` by requesting a base.
    func unrelatedChains(to timeline: UInt64, by ancestry: Ancestry) -> [ArchiveChain] {
        let family = ancestry.relatives(of: timeline)
        let relatives = filter { family.contains($0.name.timeline) }
        return filter { other in
            guard other.origin != nil, !family.contains(other.name.timeline) else { return false }
            return !relatives.contains {
                other.hasSeenEnd(of: $0) != nil
                    || $0.origin?.isConfirmed == true && $0.supersedes(other)
            }
        }
    }

    /// The other heads that have a base and were written concurrently with `chain`, except for its siblings.
    package func conflictingChains(of chain: ArchiveChain) -> [ArchiveChain] {
        heads.filter {
            $0.name != chain.name && !$0.bases.isEmpty && !$0.supersedes(chain)
                && !$0.isSibling(of: chain)
        }
    }
}
