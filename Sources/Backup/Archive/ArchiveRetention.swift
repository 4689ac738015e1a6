// ArchiveRetention.swift: which files of a backup archive are too old to keep.
// Belongs here: that decision, and the order of removal. Never here: when it runs (Archiver+Bases.swift).
// Source: Formats.md, "Retention". An archive consists of chains (unbroken logs) with bases (full copies of the
// database). Retention goes by the archive's age, which is the time that its writers have counted on monotonic clocks,
// so a wrong wall clock cannot shorten the retention period unless the destination is full.
// Invariant: a file is removed only if a later base is complete. If removal is interrupted at any point, every
// remaining base still has its pages and its log.

internal import Etcd
internal import Storage

/// Finds the files that are not needed to restore any point within the retention period.
struct ArchiveRetention {
    let retentionSeconds: Int64
    let store: any ArchiveStore
    /// The current age and time, set only if the destination is full.
    ///
    /// The period is then counted back from now, and a base also expires if it is old enough by the wall clock.
    var nowIfFull: (age: Int64, second: Int64?)?

    /// The paths to remove, in order.
    ///
    /// The period is counted back from the second newest base, not from now. A restore of the oldest promised point
    /// therefore has a whole interval between two bases to finish before its files are removed.
    ///
    /// - Parameters:
    ///   - current: the writer's newest chain that has a base.
    ///   - chains: all chains of the same timeline (a cluster's history since its bootstrap or restore).
    ///   - isLive: whether `current` is being written, and so is known to hold the cluster's present history.
    func obsoletePaths(
        behind current: ArchiveChain, among chains: [ArchiveChain], isLive: Bool
    ) throws(ArchiveError) -> [String] {
        guard let anchor = current.bases.dropLast().last ?? current.bases.last else { return [] }
        let end = (
            age: try current.intactManifest(of: anchor, in: store)?.age, second: anchor.since
        )
        var paths: [String] = []
        var removed: [ChainName] = []
        for chain in [current] + chains.filter(current.supersedes).newestFirst
        where !removed.contains(chain.name) {
            guard let first = chain.bases.first else { continue }
            // Checking a base is costly. No older base precedes the first, so check it only if it replaces a chain.
            let isLive = isLive && chain.name == current.name
            let isFirstNeeded = chains.contains {
                Self.isReplaced($0, by: chain, from: first, isLive: isLive)
            }
            guard
                let kept = try newestExpiredBase(
                    of: chain, skipping: isFirstNeeded ? 0 : 1, end: end)
            else {
                continue
            }
            paths += try files(of: chain.name, before: kept)
            for other in chains where other.name != current.name && !removed.contains(other.name) {
                guard Self.isReplaced(other, by: chain, from: kept, isLive: isLive) else {
                    continue
                }
                removed.append(other.name)
                paths += try files(of: other.name, before: nil)
                paths += ([WriterMark.name] + ChainName.folders + [""]).map { other.name.path + $0 }
            }
        }
        return paths
    }

    /// Whether `other` has nothing newer than `base` of `chain`, and so can be removed.
    ///
    /// A sibling (another member's chain of this timeline) is judged by log index, but only against a live chain.
    /// An older chain may hold entries that were lost when the cluster was put back to older data. Their indexes can
    /// exceed those of every live chain, which would make a live sibling look obsolete.
    private static func isReplaced(
        _ other: ArchiveChain, by chain: ArchiveChain, from base: BaseName, isLive: Bool
    ) -> Bool {
        chain.supersedes(other)
            || isLive && other.isSibling(of: chain) && !other.bases.isEmpty
                && other.end?.index ?? 0 < base.start
    }

    /// The oldest base to keep: the newest complete base among those older than the retention period.
    private func newestExpiredBase(
        of chain: ArchiveChain, skipping count: Int, end: (age: Int64?, second: Int64)
    ) throws(ArchiveError) -> BaseName? {
        for (position, base) in chain.bases.enumerated().dropFirst(count).reversed() {
            guard nowIfFull != nil || base.since + retentionSeconds <= end.second,
                let manifest = try chain.intactManifest(of: base, in: store)
            else { continue }
            var seconds = ((nowIfFull?.age ?? end.age ?? 0) - manifest.age) / 1000
            if let nowIfFull {
                let labels = chain.bases.map(\.since) + [nowIfFull.second ?? 0]
                seconds = max(seconds, Self.labeledSeconds(labels, after: position))
            }
            #if SIMULATION
                if ArchiveBug.retentionByWallClock.isPlanted { seconds = end.second - base.since }
            #endif
            let next = chain.bases.dropFirst(position + 1).first
            if seconds >= retentionSeconds,
                try isComplete(base, manifest, of: chain.name, next: next)
            {
                return base
            }
        }
        return nil
    }

    /// The wall-clock seconds from `labels[position]` to the last of the times in `labels`.
    ///
    /// The longest step between two times is not counted, because it may be a clock jump.
    private static func labeledSeconds(_ labels: [Int64], after position: Int) -> Int64 {
        var highest = labels[...position].max() ?? 0
        let steps = labels[(position + 1)...].map { label in
            defer { highest = max(highest, label) }
            return max(0, label - highest)
        }
        return steps.reduce(0, +) - (steps.max() ?? 0)
    }

    /// Whether a base has all of its pages, and the log that makes it consistent.
    private func isComplete(
        _ base: BaseName, _ manifest: BaseManifest, of chain: ChainName, next: BaseName?
    ) throws(ArchiveError) -> Bool {
        guard try chain.hasParts(of: base, manifest, in: store) else { return false }
        let start = NumberedName.padded(base.start)
        let limit = next.map { NumberedName.padded(max($0.end.index, base.end.index) + 1) }
        let log = try store.list(chain.path + SegmentName.folder, after: start, before: limit)
        let listed = ArchiveChain(
            name: chain, bases: [base], segments: log.compactMap(SegmentName.init))
        guard listed.reachableEnd(of: base) != nil else { return false }
        // Verify the contents only if the destination is full, because this base may then be the only one left.
        guard nowIfFull != nil else { return true }
        do throws(ArchiveError) {
            for number in 0..<manifest.partCount {
                let name = PartName(start: base.start, nonce: base.nonce, number: number)
                let _: ArchivePart = try ArchiveFile.read(
                    chain.path + PartName.folder + name.text, from: store)
            }
            for segment in listed.segments where segment.first <= base.end.index {
                _ = try listed.contents(of: segment, in: store)
            }
            return true
        } catch {
            guard error.isFileError else { throw error }
            return false
        }
    }

    /// The chain's files that `base` does not need; all of its files if `base` is nil.
    private func files(of chain: ChainName, before base: BaseName?) throws(ArchiveError) -> [String]
    {
        func matchingPaths(
            _ folder: String, below limit: UInt64?, _ parses: (String) -> Bool
        ) throws(ArchiveError) -> [String] {
            try store.list(chain.path + folder, after: "", before: limit.map(NumberedName.padded))
                .filter { parses(Self.finishedName(of: $0)) }.map { chain.path + folder + $0 }
        }
        let start = base?.start
        var logLimit = start.map { $0 + 1 }
        #if SIMULATION
            if ServerBug.retentionBreaksChain.isPlanted { logLimit = start.map { $0 + 50 } }
        #endif
        return try matchingPaths(BaseName.folder, below: start) { BaseName($0) != nil }
            + matchingPaths(PartName.folder, below: start) { PartName($0) != nil }
            + matchingPaths(SegmentName.folder, below: logLimit) { SegmentName($0) != nil }
            + matchingPaths(ClockJump.folder, below: base.map { UInt64(clamping: $0.end.revision) })
        { name in
            // Keep a clock jump if it casts doubt on a time that the base can restore.
            guard var jump = ClockJump(name: name) else { return false }
            jump.isRetracted = false
            return base.map { !jump.affects($0.since) } ?? true
        }
    }

    /// Returns NAME for the temporary file NAME.WRITER.part of an unfinished upload, and other names unchanged.
    private static func finishedName(of name: String) -> String {
        let parts = name.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 4, name.hasSuffix(NumberedName.unfinishedSuffix),
            UInt64(parts[2], radix: 16) != nil
        else { return name }
        return parts[..<2].joined(separator: ".")
    }
}
