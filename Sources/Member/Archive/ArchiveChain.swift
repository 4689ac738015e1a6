// ArchiveChain.swift: the files of one chain, and what their names say can be restored.
// Belongs here: listing, and following the log by names. Never here: reading contents (ArchiveReplay.swift).
// Segments may overlap: a deposed leader can finish an upload after its successor has continued the chain.

/// The listing of one chain.
package struct ArchiveChain {
    package let name: ChainName
    /// Oldest first.
    package let bases: [BaseName]
    /// By their last entry.
    package let segments: [SegmentName]

    /// Revisions of which each can be restored, if the files are intact.
    package struct Window: Equatable {
        package let base: BaseName
        package let end: ArchivePosition
    }

    /// Lists the chains of an archive; that with the most recent change comes first.
    ///
    /// - Parameters:
    ///   - timeline: nil for all.
    ///   - isTailEnough: whether to leave out the segments before each chain's newest base.
    package static func list(
        in store: any ArchiveStore, timeline: UInt64? = nil, isTailEnough: Bool = false
    ) throws(ArchiveError) -> [ArchiveChain] {
        var chains: [ArchiveChain] = []
        for name in try store.list("", after: "", before: nil).compactMap(ChainName.init)
        where timeline ?? name.timeline == name.timeline {
            let bases = try store.list(name.path + BaseName.folder, after: "", before: nil)
                .compactMap(BaseName.init)
            let start = isTailEnough ? bases.last.map { NumberedName.padded($0.start) } : nil
            let segments = try store.list(
                name.path + SegmentName.folder, after: start ?? "", before: nil)
            chains.append(
                ArchiveChain(
                    name: name, bases: bases, segments: segments.compactMap(SegmentName.init)))
        }
        return chains.sorted { $0.recency > $1.recency }
    }

    /// By the last change, not by creation: a deposed leader may start a chain on an old state.
    private var recency: (Int64, UInt64, Int64, UInt32) {
        (end?.second ?? 0, end?.index ?? 0, name.created, name.nonce)
    }

    /// The newest state that any of its files has.
    package var end: ArchivePosition? {
        [segments.last?.end, bases.last?.end].compactMap { $0 }.max { $0.index < $1.index }
    }

    /// The segment that has the entry after an index.
    func segment(after index: UInt64) -> SegmentName? {
        segments[firstPosition(after: index)...].first { $0.first <= index + 1 }
    }

    /// The position of the first segment that ends after an index.
    private func firstPosition(after index: UInt64) -> Int {
        var (low, high) = (0, segments.count)
        while low < high {
            let middle = (low + high) / 2
            if segments[middle].end.index > index { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// Whether another segment ends at the same entry in another state.
    func isContradicted(_ segment: SegmentName) -> Bool {
        segments[firstPosition(after: segment.end.index - 1)...].prefix {
            $0.end.index == segment.end.index
        }
        .contains { $0.end.hash != segment.end.hash }
    }

    /// Whether more than one writer has archived some entry.
    var hasOverlaps: Bool {
        zip(segments, segments.dropFirst()).contains { $1.first <= $0.end.index }
    }

    /// The newest state to which the log leads from a base; nil if it does not even complete the base.
    func reach(of base: BaseName) -> ArchivePosition? {
        var (index, end) = (base.start, base.end)
        while let next = segment(after: index) { (index, end) = (next.end.index, next.end) }
        return index >= base.end.index ? end : nil
    }

    /// What can be restored, oldest first; there is more than one window if a file is missing.
    package var windows: [Window] {
        var windows: [Window] = []
        for base in bases where windows.last.map({ base.start > $0.end.index }) ?? true {
            if let end = reach(of: base) { windows.append(Window(base: base, end: end)) }
        }
        return windows
    }

    /// Describes the file that should follow an index, whose name is not known in full.
    func missingSegment(after index: UInt64, in store: any ArchiveStore) -> ArchiveError {
        let folder = store.location + name.path + SegmentName.folder
        guard let next = segments.first(where: { $0.first > index }) else {
            return .missing(file: "the file in \(folder) that starts at entry \(index + 1)")
        }
        return .missing(file: "\(folder)\(NumberedName.padded(next.first - 1))-*.log")
    }

    /// Reads the manifest of a base.
    package func manifest(
        of base: BaseName, in store: any ArchiveStore
    ) throws(ArchiveError) -> BaseManifest {
        try ArchiveFile.read(name.path + BaseName.folder + base.text, from: store)
    }

    func contents(
        of segment: SegmentName, in store: any ArchiveStore
    ) throws(ArchiveError) -> ArchiveSegment {
        try ArchiveFile.read(name.path + SegmentName.folder + segment.text, from: store)
    }

    /// The revisions among which the store's was when a second began; nil if the chain starts later.
    package func revisions(
        atStartOf second: Int64, in store: any ArchiveStore
    ) throws(ArchiveError) -> ClosedRange<Int64>? {
        guard let base = bases.last(where: { $0.since <= second }) else { return nil }
        let before = segments.last { $0.end.second < second && $0.end.index > base.end.index }
        let known = before?.end ?? base.end
        guard let next = segment(after: known.index) else {
            guard known.index == end?.index else {
                throw missingSegment(after: known.index, in: store)
            }
            return known.revision...known.revision
        }
        let spans = try contents(of: next, in: store).spans.filter { $0.last > known.revision }
        let earliest = spans.last { $0.second < second }?.last ?? known.revision
        let after = spans.first { $0.last > earliest }.map { max(1, $0.first) - 1 }
        return earliest...max(earliest, after ?? next.end.revision)
    }
}
