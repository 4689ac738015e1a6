// LogStore+Read.swift: reads entries from disk, for replay at startup and for lagging followers.
// Belongs here: locating, verifying and decoding entries. Never here: caching, which Raft does.

extension LogStore {
    /// Reads durable entries from `first` to at most `last`, stopping after about `maxBytes` of payload.
    ///
    /// Returns at least one entry, but possibly fewer than requested. Callable from any thread.
    ///
    /// - Returns: nil if `first` is not a durable entry. If `first` is below `firstIndex` after this call, the entry
    ///   was released (dropped from the start of the log); otherwise it has not been saved yet.
    /// - Throws: `.corrupt` if an entry fails verification.
    public func entries(
        from first: UInt64, through last: UInt64, maxBytes: Int
    ) throws(StorageError) -> [LogEntry]? {
        guard let (locations, files) = try locations(from: first, through: last) else { return nil }
        var entries: [LogEntry] = []
        var bytes = 0
        var window = ReadWindow()
        for (position, location) in locations.enumerated() {
            let index = first + UInt64(position)
            let file = files[Int(location.sequence - locations[0].sequence)]
            guard let entry = try window.entry(index, location, file) else {
                // Not corruption if the entry was released since the lookup, because its file may have been reused.
                guard isReadable(index) else { return entries.isEmpty ? nil : entries }
                throw .corrupt(
                    file: path(location.sequence), offset: UInt64(location.offset),
                    reason: "entry \(index)")
            }
            entries.append(entry)
            bytes += entry.payload.count
            if bytes >= maxBytes { break }
        }
        return entries
    }

    /// The term of a durable entry or of `firstIndex - 1`; nil for any other index.
    public func term(of index: UInt64) -> UInt64? {
        withLock { index <= readableLast ? table.term(of: index) : nil }
    }

    /// The last durable entry that no queued truncation or reset discards; `monitor` is held.
    private var readableLast: UInt64 { min(table.last, submitted.truncationFloor) }

    private func isReadable(_ index: UInt64) -> Bool {
        withLock { index > table.base && index <= readableLast }
    }

    /// The locations of a range of entries, and the segment files starting with that of the first entry.
    private func locations(
        from first: UInt64, through last: UInt64
    ) throws(StorageError) -> (locations: [LogLocation], files: [any DiskFile])? {
        monitor.lock()
        defer { monitor.unlock() }
        if let failure { throw failure }
        let last = min(last, readableLast, first &+ UInt64(LogLimits.entriesPerReadMax - 1))
        guard first > table.base && first <= last else { return nil }
        var locations: [LogLocation] = []
        locations.reserveCapacity(Int(last - first) + 1)
        for index in first...last {
            guard let location = table.location(of: index) else { break }
            locations.append(location)
        }
        let skipped = Int(locations[0].sequence - segments.inUse[0].sequence)
        return (locations, segments.inUse[skipped...].map(\.file))
    }
}

/// A read-ahead buffer, so that adjacent entries share one disk read.
private struct ReadWindow {
    private var bytes: [UInt8] = []
    private var start = 0
    private var sequence: UInt64?

    /// Reads one entry; nil if `location` does not hold an intact entry with this index.
    mutating func entry(
        _ index: UInt64, _ location: LogLocation, _ file: any DiskFile
    ) throws(StorageError) -> LogEntry? {
        try fill(location, LogRecordHeader.bytes, file)
        var from = location.offset - start
        guard let head = bytes.withUnsafeBytes({ LogRecordHeader($0, at: from) }),
            head.type == .entry, head.index == index, head.length <= LogLimits.segmentBytes
        else { return nil }
        try fill(location, head.recordBytes, file)
        from = location.offset - start
        guard bytes.count - from >= head.recordBytes else { return nil }
        return bytes.withUnsafeBytes { all in
            guard let header = LogRecordHeader(all, at: from), header == head,
                header.checksum(all, at: from) == all.load(at: from, as: UInt32.self)
            else { return nil }
            let payload = all[from + LogRecordHeader.bytes..<from + header.recordBytes]
            return LogEntry(
                index: header.index, term: header.term, kind: header.kind,
                payload: Array(payload))
        }
    }

    private mutating func fill(
        _ location: LogLocation, _ count: Int, _ file: any DiskFile
    ) throws(StorageError) {
        let isInside =
            sequence == location.sequence && location.offset >= start
            && location.offset + count <= start + bytes.count
        guard !isInside else { return }
        let length = max(count, LogLimits.readBytes)
        if bytes.count < length { bytes = [UInt8](repeating: 0, count: length) }
        do throws(DiskError) {
            try file.read(into: &bytes, at: UInt64(location.offset))
        } catch {
            guard error.isMediaError else { throw .disk(error) }
            // The bad block may be in the read-ahead part, so retry with only the bytes needed.
            bytes = [UInt8](repeating: 0, count: count)
            try onDisk { () throws(DiskError) in
                try file.read(into: &bytes, at: UInt64(location.offset))
            }
        }
        start = location.offset
        sequence = location.sequence
    }
}
