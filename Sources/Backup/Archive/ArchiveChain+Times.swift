// ArchiveChain+Times.swift: maps a wall-clock time to a revision within one chain (an unbroken archived Raft log).
// Belongs here: the search. Never here: choosing among chains (Backup/Restore), recording times (Storage/History).
// A label is the wall-clock second that a leader recorded for a revision. Each segment (log file) lists spans, which
// are runs of revisions with the same label. The times in file names only tell a search where to start.

package import Storage

extension ArchiveChain {
    package struct TimeLookupResult {
        package let lookup: TimeLookup
        /// True if the chain is not known to contain every change up to the requested time.
        package let isAfterEnd: Bool
    }

    /// The most segments that a search reads in each direction before it settles for a wider range of revisions.
    private static let readsMax = 64

    /// The clock jumps that were not retracted; if none were recorded (older releases), infers them from file names.
    package var clockJumps: [ClockJump] {
        guard jumps.isEmpty else {
            let retracted = jumps.filter(\.isRetracted)
            return jumps.filter { !retracted.contains(where: $0.isSame) }
        }
        return zip(segments, segments.dropFirst()).compactMap { earlier, later in
            let distance = earlier.end.second - later.end.second
            guard distance > ClockReading.toleranceMilliseconds / 1000 else { return nil }
            return ClockJump(
                revision: later.end.revision, from: earlier.end.second, to: later.end.second)
        }
    }

    /// Finds which revision was current at the start of `second`; nil if the chain starts after that time.
    ///
    /// - Parameter jumps: the clock jumps of this chain and of later chains.
    package func lookUp(
        _ second: Int64, jumps: [ClockJump], in store: any ArchiveStore
    ) throws(ArchiveError) -> TimeLookupResult? {
        let labels = Self.widenedPastBackwardJumps(jumps.labels(at: second), jumps)
        guard let end, let high = try bounds(atLabel: labels.upperBound, in: store) else {
            return nil
        }
        let latest = high.latest ?? end.revision
        var lookup = TimeLookup(revisions: min(high.earliest, latest)...latest)
        if labels.lowerBound < labels.upperBound {
            let earliest = try bounds(atLabel: labels.lowerBound, in: store)?.earliest ?? 0
            lookup.revisions = min(earliest, lookup.revisions.lowerBound)...latest
            lookup.labeled = max(1, try bounds(atLabel: second, in: store)?.earliest ?? 1)
        }
        guard high.latest == nil else { return TimeLookupResult(lookup: lookup, isAfterEnd: false) }
        return TimeLookupResult(
            lookup: lookup, isAfterEnd: try completeSecond(in: store) < labels.upperBound)
    }

    /// Widens a range of labels until neither bound is a second that occurred twice because the clock jumped back.
    private static func widenedPastBackwardJumps(
        _ labels: ClosedRange<Int64>, _ jumps: [ClockJump]
    ) -> ClosedRange<Int64> {
        var low = labels.lowerBound
        var high = labels.upperBound
        while let jump = jumps.first(where: {
            $0.to < $0.from && low <= $0.from && high > $0.to && (low > $0.to || high <= $0.from)
        }) {
            low = min(low, jump.to)
            high = max(high, jump.from + 1)
        }
        return low...high
    }

    /// Bounds the revision current at `second`, unless the chain starts later: `earliest` is the last one labeled
    /// before `second` (0 if unknown); `latest` precedes the first labeled `second` or later (nil if there is none).
    private func bounds(
        atLabel second: Int64, in store: any ArchiveStore
    ) throws(ArchiveError) -> (earliest: Int64, latest: Int64?)? {
        guard let base = bases.first, let end else { return nil }
        let hint = segments.firstIndex { $0.end.second >= second } ?? segments.count
        let next = try search(segments.indices[hint...], in: store) {
            $0.first { $0.second >= second }
        }
        let latest = next.span.map { $0.first - 1 } ?? (next.isComplete ? nil : end.revision)
        let earlier = segments.indices.prefix(next.span == nil ? hint : next.position + 1)
            .reversed()
        let previous = try search(earlier, in: store) { $0.last { $0.second < second } }
        if let earliest = previous.span?.last, earliest > base.end.revision {
            return (earliest, latest)
        }
        guard base.since <= second, latest ?? .max >= base.end.revision else { return nil }
        let isKnown = origin?.isClockInDoubt != true || previous.span?.last == base.end.revision
        return (isKnown ? base.end.revision : 0, latest)
    }

    /// Reads the segments at the given positions until `wanted` finds a span.
    private func search(
        _ positions: some Sequence<Int>, in store: any ArchiveStore,
        for wanted: ([ArchivedSpan]) -> ArchivedSpan?
    ) throws(ArchiveError) -> (span: ArchivedSpan?, position: Int, isComplete: Bool) {
        var reads = 0
        for position in positions {
            let segment = segments[position]
            if position > 0, segments[position - 1].end.revision == segment.end.revision {
                continue
            }
            guard reads < Self.readsMax else { return (nil, position, false) }
            reads += 1
            if let span = wanted(try contents(of: segment, in: store).spans) {
                return (span, position, true)
            }
        }
        return (nil, 0, true)
    }

    /// Whether the older release b88ff637 wrote the whole chain.
    package func isOfOlderRelease(in store: any ArchiveStore) throws(ArchiveError) -> Bool {
        try WriterMark.read(of: name, in: store) == nil && origin?.isOrdered == false
    }

    /// The second up to which the writer confirmed that the chain has every change; 0 if there is no confirmation.
    private func completeSecond(in store: any ArchiveStore) throws(ArchiveError) -> Int64 {
        guard let mark = try WriterMark.read(of: name, in: store), mark.hash == end?.hash else {
            return 0
        }
        return mark.completeSecond
    }
}
