// DqliteLog.swift: dqlite's Raft log: which segments follow on one another, how far they can be read.
// Belongs here: their order, gaps, the torn end. Never here: a segment's form (DqliteSegment.swift), what entries do.
// Source: dqlite, raft/uv.c, uv_segment.c. Closed segments say which entries they have. Open ones follow on them in the
// order of their numbers, with space prepared for more; there the server cuts off what a crash left half written.

/// The files of a log, by name.
struct DqliteLog {
    private struct Closed {
        var path: String
        var first: UInt64
        var last: UInt64
    }

    private struct Open {
        var path: String
        var number: UInt64
    }

    /// The last entry that can be read, and what was wrong on the way there or behind.
    struct End: Equatable {
        var index: UInt64
        var term: UInt64
        var corruption = KineCorruption()
    }

    private let closed: [Closed]
    private let open: [Open]

    private static let openCount = 3
    private static let indexMax: UInt64 = 1 << 62

    /// - Parameter names: of all files in the directory.
    init(_ names: [String], in directory: String) {
        var closed: [Closed] = []
        var open: [Open] = []
        for name in names {
            let parts = name.split(separator: "-", omittingEmptySubsequences: false)
            guard parts.count == 2, let number = UInt64(parts[1]), number < Self.indexMax else {
                continue
            }
            let path = "\(directory)/\(name)"
            if parts[0] == "open" {
                open.append(Open(path: path, number: number))
            } else if name.utf8.count == 33, let first = UInt64(parts[0]),
                (1...number).contains(first)
            {
                closed.append(Closed(path: path, first: first, last: number))
            }
        }
        self.closed = closed.sorted { ($0.first, $0.last) < ($1.first, $1.last) }
        self.open = open.sorted { $0.number < $1.number }
    }

    var isEmpty: Bool { closed.isEmpty && open.isEmpty }

    /// The files that a running server writes.
    var openPaths: [String] { open.map(\.path) }

    /// The entry that the files begin with, as far as their names tell.
    var firstIndex: UInt64 { closed.first?.first ?? 1 }

    /// The entry from which on closed segments follow on one another without a gap; nil if there are none.
    var firstContiguousIndex: UInt64? {
        guard var first = closed.last?.first else { return nil }
        for segment in closed.reversed() where segment.last + 1 == first { first = segment.first }
        return first
    }

    /// What speaks for a missing end, of which the entries themselves tell nothing.
    ///
    /// A server that is killed leaves the segment that it writes and two that it has prepared; each snapshot ends one.
    func missingTailWarning(after snapshot: UInt64) -> String? {
        if open.isEmpty {
            guard snapshot > 0, (closed.last?.last ?? 0) <= snapshot else { return nil }
            return
                "no entry follows the newest snapshot. If open-N files were left out, the newest changes are missing"
        }
        guard open.count < Self.openCount else { return nil }
        return "of the \(Self.openCount) open-N files that a killed server leaves, \(open.count) "
            + "\(open.count == 1 ? "is" : "are") present. A lost one may hold the newest changes"
    }

    /// Passes the entries behind a snapshot on, up to the end or to what can't be read.
    ///
    /// - Parameter snapshot: the last entry that is in it; 0 and 0 without one.
    func read(
        after snapshot: (index: UInt64, term: UInt64),
        _ body: (DqliteEntry, InputFile) throws(CommandError) -> Void
    ) throws(CommandError) -> End {
        var end = End(index: snapshot.index, term: snapshot.term)
        var next = snapshot.index + 1
        for (position, segment) in closed.enumerated() where segment.last > snapshot.index {
            let isFirst = position == 0 || closed[position - 1].last <= snapshot.index
            guard segment.first == next || isFirst && segment.first < next else {
                end.corruption.losses.append(
                    segment.first > next
                        ? "entries \(next) to \(segment.first - 1) are missing before \(segment.path)"
                        : "\(segment.path) overlaps the previous segment")
                return end
            }
            next = segment.first
            let file = try DqliteSegment(segment.path)
            while next <= segment.last {
                let entries: [DqliteEntry]
                switch try file.next(next, after: snapshot.index) {
                case .batch(let batch) where (batch.last?.index ?? 0) <= segment.last:
                    entries = batch
                case .batch:
                    end.corruption.losses.append("\(segment.path) has entries after \(segment.last)")
                    return end
                case .end:
                    end.corruption.losses.append("\(segment.path) ends before entry \(next)")
                    return end
                case .broken(let reason):
                    end.corruption.losses.append("\(segment.path), entry \(next): \(reason)")
                    return end
                }
                try deliver(entries, of: file, snapshot.index, &end, body)
                next += UInt64(entries.count)
            }
        }
        // A snapshot can be newer than all closed segments: open ones follow on these all the same.
        if let last = closed.last, last.last < snapshot.index { next = last.last + 1 }
        try readOpen(from: next, snapshot.index, &end, body)
        return end
    }

    private func readOpen(
        from first: UInt64, _ snapshot: UInt64, _ end: inout End,
        _ body: (DqliteEntry, InputFile) throws(CommandError) -> Void
    ) throws(CommandError) {
        var next = first
        var torn: String?
        for (position, segment) in open.enumerated() {
            let file = try DqliteSegment(segment.path)
            reading: while true {
                switch try file.next(next, after: snapshot) {
                case .batch(let entries):
                    if position > 0, open[position - 1].number + 1 != segment.number {
                        torn = torn ?? "the open segment before \(segment.path) is missing"
                    }
                    if let torn {
                        end.corruption.losses.append("\(torn); entries from \(next) on are lost")
                        return
                    }
                    try deliver(entries, of: file, snapshot, &end, body)
                    next += UInt64(entries.count)
                case .end where file.offset < file.file.byteCount || !file.isTruncated: break reading
                case .end:
                    end.corruption.losses.append("\(segment.path) is truncated after entry \(next - 1)")
                    return
                case .broken(let reason):
                    torn = torn ?? "\(segment.path), entry \(next): \(reason)"
                    let hasLaterBatch = try file.hasLaterBatch()
                    if hasLaterBatch || file.isTruncated {
                        end.corruption.losses.append(
                            "\(torn ?? reason); entries from \(next) on are lost")
                        return
                    }
                    break reading
                }
            }
        }
        if let torn {
            end.corruption.notes.append("\(torn). It is skipped, as the server would skip it")
        }
        if next > first, next <= snapshot {
            end.corruption.losses.append("the log ends with entry \(next - 1), before the snapshot")
        }
    }

    private func deliver(
        _ entries: [DqliteEntry], of segment: DqliteSegment, _ snapshot: UInt64, _ end: inout End,
        _ body: (DqliteEntry, InputFile) throws(CommandError) -> Void
    ) throws(CommandError) {
        for entry in entries where entry.index > snapshot {
            try body(entry, segment.file)
            (end.index, end.term) = (entry.index, entry.term)
        }
    }
}
