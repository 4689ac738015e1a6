// DqliteLog.swift: reads dqlite's Raft log across its segments.
// Belongs here: segment order, gaps, a torn tail. Never here: segment format (DqliteSegment.swift), applying entries.
// Source: dqlite, raft/uv.c, uv_segment.c. A closed segment's name gives its index range. Open segments follow in
// numeric order and are preallocated; on startup the server truncates a torn write in them.

/// The segment files of a log, identified by their names.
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

    /// The last readable entry, and any corruption found before or after it.
    struct End: Equatable {
        var index: UInt64
        var term: UInt64
        var corruption = KineCorruption()
    }

    private let closed: [Closed]
    private let open: [Open]

    private static let openCount = 3
    private static let indexMax: UInt64 = 1 << 62

    /// - Parameter names: the names of all files in the directory.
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
                first >= 1, first <= number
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

    /// The log's first index, according to the file names.
    var firstIndex: UInt64 { closed.first?.first ?? 1 }

    /// The first index of the last gapless run of closed segments; nil if there are no closed segments.
    var firstContiguousIndex: UInt64? {
        guard var first = closed.last?.first else { return nil }
        for segment in closed.reversed() where segment.last + 1 == first { first = segment.first }
        return first
    }

    /// Returns a warning if the set of files suggests a missing log tail, which the entries cannot reveal.
    ///
    /// A killed server leaves its active segment and two preallocated ones; each snapshot closes a segment.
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

    /// Calls `body` for each entry after a snapshot, until the end of the log or the first unreadable entry.
    ///
    /// - Parameter snapshot: the snapshot's last entry; (0, 0) if there is no snapshot.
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
                    end.corruption.losses.append(
                        "\(segment.path) has entries after \(segment.last)")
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
        // Open segments continue from the last closed segment, even if the snapshot is newer.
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
                case .end where file.offset < file.file.byteCount || !file.isTruncated:
                    break reading
                case .end:
                    end.corruption.losses.append(
                        "\(segment.path) is truncated after entry \(next - 1)")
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
            end.index = entry.index
            end.term = entry.term
        }
    }
}
