// ArchiveRetention.swift: which files of a timeline are too old to keep.
// Belongs here: that decision, and the order of removal. Never here: when it runs (Archiver+Bases.swift).
// Source: Formats.md, "Retention". An archive's age is the time accumulated by its writers' monotonic
// clocks, so a wrong wall clock cannot shorten the retention period unless the destination is full.
// Invariant: a file is removed only if a later base is complete. If removal is interrupted at any point, every
// remaining base still has its pages and its log.

internal import Etcd
internal import Storage

/// Finds the files that no point within the retention period needs.
struct ArchiveRetention {
    let retentionSeconds: Int64
    let store: any ArchiveStore
    /// The current time, set if the destination is full; the period then ends now, and wall-clock times count too.
    var emergency: (age: Int64, second: Int64?)?

    /// The paths to remove, in order.
    ///
    /// The period ends at the second newest base, so that a restore from the oldest end of the window has a whole
    /// interval between bases in which to finish.
    ///
    /// - Parameters:
    ///   - current: the writer's newest chain that has a base.
    ///   - chains: all chains of its timeline.
    func obsoletePaths(
        behind current: ArchiveChain, among chains: [ArchiveChain]
    ) throws(ArchiveError) -> [String] {
        guard let anchor = current.bases.dropLast().last ?? current.bases.last else { return [] }
        let end = (
            age: try current.intactManifest(of: anchor, in: store)?.age, second: anchor.since
        )
        var (paths, removed): ([String], [ChainName]) = ([], [])
        for chain in [current] + chains.filter(current.supersedes).newestFirst
        where !removed.contains(chain.name) {
            guard let first = chain.bases.first else { continue }
            // Checking a base can mean reading it, so check the first base only if it would replace another chain.
            let isCurrent = chain.name == current.name
            let isFirstNeeded = chains.contains {
                Self.isReplaced($0, by: chain, from: first, isCurrent: isCurrent)
            }
            guard
                let kept = try newestExpiredBase(
                    of: chain, skipping: isFirstNeeded ? 0 : 1, end: end)
            else {
                continue
            }
            paths += try files(of: chain.name, before: kept)
            for other in chains where other.name != current.name && !removed.contains(other.name) {
                guard Self.isReplaced(other, by: chain, from: kept, isCurrent: isCurrent) else {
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
    /// Only the current chain's indexes are compared with a sibling's, because a superseded chain may hold a history
    /// that a rollback discarded, with higher indexes than any live chain.
    private static func isReplaced(
        _ other: ArchiveChain, by chain: ArchiveChain, from base: BaseName, isCurrent: Bool
    ) -> Bool {
        chain.supersedes(other)
            || isCurrent && other.isSibling(of: chain) && !other.bases.isEmpty
                && other.end?.index ?? 0 < base.start
    }

    /// The newest complete base older than the retention period, which is the oldest base to keep.
    private func newestExpiredBase(
        of chain: ArchiveChain, skipping count: Int, end: (age: Int64?, second: Int64)
    ) throws(ArchiveError) -> BaseName? {
        for (position, base) in chain.bases.enumerated().dropFirst(count).reversed() {
            guard emergency != nil || base.since + retentionSeconds <= end.second,
                let manifest = try chain.intactManifest(of: base, in: store)
            else { continue }
            var seconds = ((emergency?.age ?? end.age ?? 0) - manifest.age) / 1000
            if let emergency {
                let labels = chain.bases.map(\.since) + [emergency.second ?? 0]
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

    /// Wall-clock seconds from `labels[position]` to the last label, minus the longest step, a possible clock jump.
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
        // Read the contents only if the destination is full; otherwise later bases remain as a fallback.
        guard emergency != nil else { return true }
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
            // Keep a jump that still affects times at or after the base.
            guard var jump = ClockJump(name: name) else { return false }
            jump.isRetracted = false
            return base.map { !jump.affects($0.since) } ?? true
        }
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
