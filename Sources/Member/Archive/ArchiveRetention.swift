// ArchiveRetention.swift: which files of a timeline are too old to keep.
// Belongs here: that decision, and the order of removal. Never here: when it runs (Archiver.swift).
// Invariant: whatever is removed, and wherever the removal stops, each remaining base has its pages and its log.

internal import Etcd

/// Finds the files that no point within the retention period needs.
enum ArchiveRetention {
    /// The paths to remove, in order.
    ///
    /// The period ends at the second newest base, not now. A restore that runs at the old end of the window so has a
    /// whole generation to finish, and one jump of the clock removes nothing.
    static func obsoletePaths(
        among chains: [ArchiveChain], keepingSeconds: Int64, now: Int64, in store: any ArchiveStore
    ) throws(ArchiveError) -> [String] {
        guard let anchor = chains.flatMap(\.bases).map(\.since).sorted().dropLast().last else {
            return []
        }
        let cutoff = min(anchor, now) - keepingSeconds
        var paths: [String] = []
        for (position, chain) in chains.enumerated() {
            let times = [chain.name.created, chain.end?.second ?? 0] + chain.bases.map(\.since)
            if position > 0, times.allSatisfy({ $0 < cutoff }) {
                paths += try files(of: chain.name, before: nil, in: store)
                paths += (ChainName.folders + [""]).map { chain.name.path + $0 }
            } else if let oldest = chain.bases.last(where: { $0.since <= cutoff }) {
                paths += try files(of: chain.name, before: oldest.start, in: store)
            }
        }
        return paths
    }

    /// The manifests, pages and log that a base with this start does not need; all of them for nil.
    private static func files(
        of chain: ChainName, before start: UInt64?, in store: any ArchiveStore
    ) throws(ArchiveError) -> [String] {
        func own(
            _ folder: String, below limit: UInt64?, _ parses: (String) -> Bool
        ) throws(ArchiveError) -> [String] {
            try store.list(chain.path + folder, after: "", before: limit.map(NumberedName.padded))
                .filter { parses(finishedName(of: $0)) }.map { chain.path + folder + $0 }
        }
        var logLimit = start.map { $0 + 1 }
        #if SIMULATION
            if ServerBug.retentionBreaksChain.isPlanted { logLimit = start.map { $0 + 50 } }
        #endif
        return try own(BaseName.folder, below: start) { BaseName($0) != nil }
            + own(PartName.folder, below: start) { PartName($0) != nil }
            + own(SegmentName.folder, below: logLimit) { SegmentName($0) != nil }
    }

    /// The name that an unfinished file, NAME.WRITER.part, would have had.
    private static func finishedName(of name: String) -> String {
        let parts = name.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 4, name.hasSuffix(NumberedName.unfinishedSuffix),
            UInt64(parts[2], radix: 16) != nil
        else { return name }
        return parts[..<2].joined(separator: ".")
    }
}
