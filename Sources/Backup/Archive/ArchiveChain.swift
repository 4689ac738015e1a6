// ArchiveChain.swift: the files of one chain of the backup archive, and the restorable range that their names imply.
// Belongs here: listing, and following the log by file name. Never here: reading contents (ArchiveReplay.swift).
// Segments may overlap: a deposed leader can finish an upload after its successor has continued the chain.

internal import BinarySearch
internal import Storage

/// The files of a chain: an unbroken Raft log of one timeline (a cluster's history since its bootstrap or restore).
package struct ArchiveChain {
    package let name: ChainName
    /// The full copies of the database from which a replay of the log can start, oldest first.
    package let bases: [BaseName]
    /// The log files, sorted by the index of their last entry.
    package let segments: [SegmentName]
    /// The wall-clock jumps recorded in this chain, and the records that retract a jump as a false alarm.
    var jumps: [ClockJump] = []
    /// The manifest (metadata file) of the oldest readable base.
    package var origin: BaseManifest?
    /// The ID of the member that started this chain for itself, or 0 if leaders share it; set only if `origin` is nil.
    var claimant: UInt64 = 0

    /// A range of revisions that can all be restored if the files are intact.
    package struct Window: Equatable {
        package let base: BaseName
        package let end: ArchivePosition
    }

    static func names(in store: any ArchiveStore) throws(ArchiveError) -> [ChainName] {
        try store.list("", after: "", before: nil).compactMap(ChainName.init)
    }

    /// Lists the chains of a timeline, or of all timelines if `timeline` is nil.
    ///
    /// - Parameter tailOnly: whether to omit the segments before each chain's newest base.
    package static func list(
        in store: any ArchiveStore, timeline: UInt64? = nil, tailOnly: Bool = false
    ) throws(ArchiveError) -> [ArchiveChain] {
        try names(in: store).filter { timeline ?? $0.timeline == $0.timeline }.map {
            (name) throws(ArchiveError) in
            try ArchiveChain(name, in: store, tailOnly: tailOnly)
        }
    }

    /// The newest state in any segment or base of this chain.
    package var end: ArchivePosition? {
        [segments.last?.end, bases.last?.end].compactMap { $0 }.max { $0.index < $1.index }
    }

    /// The segment that contains entry `index + 1`.
    func segment(after index: UInt64) -> SegmentName? {
        segments[firstPosition(after: index)...].first { $0.first <= index + 1 }
    }

    /// The position in `segments` of the first segment that ends after entry `index`.
    private func firstPosition(after index: UInt64) -> Int {
        segments.indices.partitionPoint { segments[$0].end.index <= index }
    }

    /// Whether another segment ends at the same index with a different database hash.
    func isContradicted(_ segment: SegmentName) -> Bool {
        segments[firstPosition(after: segment.end.index - 1)...].prefix {
            $0.end.index == segment.end.index
        }
        .contains { $0.end.hash != segment.end.hash }
    }

    /// Whether some entry is in more than one segment, which happens if two writers upload it.
    var hasOverlaps: Bool {
        zip(segments, segments.dropFirst()).contains { $1.first <= $0.end.index }
    }

    /// The newest state that replay from `base` reaches; nil if the log ends before the base becomes consistent.
    func reachableEnd(of base: BaseName) -> ArchivePosition? {
        var index = base.start
        var end = base.end
        while let next = segment(after: index) {
            index = next.end.index
            end = next.end
        }
        return index >= base.end.index ? end : nil
    }

    /// The segments that a replay from `base` reads, in order, if it goes on from each state that `continues` accepts.
    func segments(from base: BaseName, while continues: (ArchivePosition) -> Bool) -> [SegmentName]
    {
        var needed: [SegmentName] = []
        var index = base.start
        var end = base.end
        while index < base.end.index || continues(end), let next = segment(after: index) {
            needed.append(next)
            index = next.end.index
            end = next.end
        }
        return needed
    }

    /// The restorable ranges, oldest first; a missing file splits a range in two.
    package var windows: [Window] {
        var windows: [Window] = []
        for base in bases where windows.last.map({ base.start > $0.end.index }) ?? true {
            if let end = reachableEnd(of: base) { windows.append(Window(base: base, end: end)) }
        }
        return windows
    }

    /// The error for a missing segment after `index`, with as much of the segment's name as is known.
    package func missingSegment(after index: UInt64, in store: any ArchiveStore) -> ArchiveError {
        let folder = store.location + name.path + SegmentName.folder
        guard let next = segments.first(where: { $0.first > index }) else {
            return .missing(file: "the file in \(folder) that starts at entry \(index + 1)")
        }
        return .missing(file: "\(folder)\(NumberedName.padded(next.first - 1))-*.log")
    }

    package func manifest(
        of base: BaseName, in store: any ArchiveStore
    ) throws(ArchiveError) -> BaseManifest {
        try ArchiveFile.read(name.path + BaseName.folder + base.text, from: store)
    }

    /// Reads the manifest of a base; returns nil if it is missing or corrupt.
    package func intactManifest(
        of base: BaseName, in store: any ArchiveStore
    ) throws(ArchiveError) -> BaseManifest? {
        try ifIntact { () throws(ArchiveError) in try manifest(of: base, in: store) }
    }

    func contents(
        of segment: SegmentName, in store: any ArchiveStore
    ) throws(ArchiveError) -> ArchiveSegment {
        try ArchiveFile.read(name.path + SegmentName.folder + segment.text, from: store)
    }
}

extension ArchiveChain {
    /// - Parameter known: where the log ended earlier; unless it has shrunk, the segments before that are omitted.
    init(_ name: ChainName, in store: any ArchiveStore, tailOnly: Bool, from known: UInt64? = nil)
        throws(ArchiveError)
    {
        func list(_ folder: String, after start: String = "") throws(ArchiveError) -> [String] {
            try store.list(name.path + folder, after: start, before: nil)
        }
        let bases = try list(BaseName.folder).compactMap(BaseName.init)
        let start = tailOnly ? bases.last.map { NumberedName.padded($0.start) } : nil
        var segments: [SegmentName] = []
        if let known, known > bases.last?.start ?? 0 {
            segments = try list(SegmentName.folder, after: NumberedName.padded(known)).compactMap(
                SegmentName.init)
        }
        if segments.isEmpty {
            segments = try list(SegmentName.folder, after: start ?? "").compactMap(SegmentName.init)
        }
        self.init(name: name, bases: bases, segments: segments)
        // List jumps last: writers store a jump before the segments it affects, so no listed segment lacks its jumps.
        jumps = try list(ClockJump.folder).compactMap(ClockJump.init(name:))
        for base in bases where origin == nil { origin = try intactManifest(of: base, in: store) }
        if origin == nil { claimant = try WriterMark.read(of: name, in: store)?.writer ?? 0 }
    }
}

extension ChainName {
    /// Whether the chain has all of the part files that hold the pages of `base`.
    func hasParts(of base: BaseName, _ manifest: BaseManifest, in store: any ArchiveStore)
        throws(ArchiveError) -> Bool
    {
        let names = try store.list(
            path + PartName.folder, after: NumberedName.padded(base.start),
            before: NumberedName.padded(base.start + 1))
        return names.compactMap(PartName.init).count { $0.nonce == base.nonce }
            >= manifest.partCount
    }
}
