// LogStore+Recovery.swift: opens a log, truncating a torn tail and rejecting corruption.
// Belongs here: the steps and decisions of recovery. Never here: parsing (SegmentScan.swift).
// The log's segment files hold frames, each the records of one synced write. A crash can tear only the last frame, in
// which nothing was acknowledged, so it may be dropped. Any other invalid frame is corruption.

/// The state that recovery accumulates to initialize a `LogStore`.
struct RecoveredState {
    var table = LogTable(base: 0, baseTerm: 0)
    var hardState = LogHardState()
    var intent: [UInt8]?
    var segments: [LogSegment] = []
    var spares: [LogSegment] = []
    var salt: UInt64?
    var tornTail: TornTail?
    /// Old segments to remove: a corrupt one and all before it, whose entries the database already contains.
    var retired: [LogSegment] = []
    var corruption: StorageError?
    /// The bound that limited the search for frames; nil after a full scan.
    var bound: LogBound.Stored?
    var wasBoundWrong = false
}

extension LogStore {
    /// Opens or creates the log in `directory`, and reports its contents.
    ///
    /// The caller must hold the data directory's lock. On return, everything that was recovered is durable.
    ///
    /// - Parameter checkpointed: the last index that the database already contains. A corrupt segment with no entries
    ///   after that index is discarded, along with all earlier segments, unless it is the newest segment in use.
    /// - Throws: `.corrupt` for any other corruption that a crash cannot explain; a corrupt segment is left unchanged.
    public static func open(
        disk: any Disk, directory: String, options: LogOptions, checkpointed: UInt64 = 0
    ) throws(StorageError) -> (store: LogStore, recovered: RecoveredLog) {
        try onDisk { () throws(DiskError) in
            try disk.createDirectory(directory)
            // Sync even if the directory existed: the process that created it may have crashed before syncing.
            try disk.syncDirectory(parent(of: directory))
        }
        var found = RecoveredState(bound: LogBound.read(disk, directory))
        do throws(StorageError) {
            try recoverSegments(disk, directory, options, checkpointed, &found)
        } catch {
            guard case .corrupt = error, found.bound != nil else { throw error }
            // Nothing has been changed yet. The bound may be what is wrong, so a full scan decides.
            found = RecoveredState(wasBoundWrong: true)
            try recoverSegments(disk, directory, options, checkpointed, &found)
        }
        try onDisk { () throws(DiskError) in
            if found.bound == nil { try disk.remove("\(directory)/\(LogBound.fileName)") }
            try disk.syncDirectory(directory)
        }
        let payloadMax = LogLimits.payloadBytesMax(segmentBytes: options.segmentBytes)
        guard (found.intent?.count ?? 0) <= payloadMax else {
            throw .incompatible(
                file: directory,
                found: "an intent larger than \(payloadMax), a quarter of a segment")
        }
        guard found.hardState.commit <= found.table.last else {
            throw .corrupt(
                file: directory, offset: 0,
                reason: "committed through \(found.hardState.commit), ends at \(found.table.last)")
        }
        let store = LogStore(
            disk: disk, directory: directory, options: options,
            salt: found.salt ?? options.salt, found: found)
        #if SIMULATION
            if StorageBug.startNeedsSpace.isPlanted { _ = try store.prepareSpare() }
        #endif
        store.isHousekeepingRequested =
            found.spares.isEmpty || !found.retired.isEmpty || store.bound.isRenewalDue
        let recovered = RecoveredLog(
            hardState: found.hardState, firstIndex: found.table.base + 1,
            lastIndex: found.table.last, termBeforeFirst: found.table.baseTerm,
            checkpointIntent: found.intent, tornTail: found.tornTail, corruption: found.corruption)
        return (store, recovered)
    }

    /// Evicts what `open` and replay have read from the page cache; call it after replay, and before appending.
    ///
    /// Bulk reads leave large folios there, and a small frame would make the kernel write a whole one.
    package func dropCache() {
        let all = withLock { [segments.retired, segments.inUse, segments.spares] }
        for segment in all.joined() { segment.file.dropCache() }
    }

    private static func recoverSegments(
        _ disk: any Disk, _ directory: String, _ options: LogOptions, _ checkpointed: UInt64,
        _ found: inout RecoveredState
    ) throws(StorageError) {
        let names = try onDisk { () throws(DiskError) in try disk.list(directory) }
        var scans = try openSegments(disk, directory, names)
        let lastUsed = scans.lastIndex { $0.header != nil }
        if let lastUsed, let bound = found.bound?.value, bound.salt == scans[lastUsed].header?.salt,
            scans[lastUsed...].allSatisfy({ $0.size == options.segmentBytes })
        {
            for position in lastUsed..<scans.count { scans[position].limitSearch(to: bound) }
        } else {
            found.bound = nil
        }
        let used = lastUsed.map { scans[...$0] } ?? []
        var unused = Array(scans[used.count...])
        try checkOrder(used)
        try checkSpares(unused, after: used.last?.sequence)
        for position in unused.indices { try unused[position].checkUnused() }
        try checkLastSegment(used.last?.sequence, among: names, in: directory)
        for (position, scan) in used.enumerated() {
            let next = position + 1 < used.count ? used[position + 1].header : nil
            do throws(StorageError) {
                try checkSize(scan, options)
                try recover(scan, next: next, &found)
            } catch {
                if case .incompatible = error { throw error }
                // Discarding is safe: the next segment's first frame repeats the hard state and the checkpoint intent.
                guard let next, next.baseIndex <= checkpointed else { throw error }
                let corrupt = LogSegment(
                    sequence: scan.sequence, file: scan.file, size: scan.size, isCorrupt: true)
                found = RecoveredState(
                    retired: found.retired + found.segments + [corrupt], corruption: error,
                    bound: found.bound, wasBoundWrong: found.wasBoundWrong)
            }
        }
        try keepSpares(disk, directory, options, unused, after: used.last?.sequence, &found)
    }

    private static func openSegments(
        _ disk: any Disk, _ directory: String, _ names: [String]
    ) throws(StorageError) -> [SegmentScan] {
        var scans: [SegmentScan] = []
        for name in names {
            guard let sequence = LogSegment.sequence(ofName: name) else { continue }
            let path = directory + "/" + name
            let file = try onDisk { () throws(DiskError) in try disk.open(path, create: false) }
            scans.append(try SegmentScan(file: file, sequence: sequence))
        }
        return scans
    }

    /// Checks that the segments in use are consecutive, have headers, and belong to the same log.
    private static func checkOrder(_ used: ArraySlice<SegmentScan>) throws(StorageError) {
        var previous: SegmentScan?
        for scan in used {
            guard let header = scan.header else {
                throw .corrupt(file: scan.path, offset: 0, reason: "segment header")
            }
            if let previous {
                guard scan.sequence == previous.sequence + 1 else {
                    throw .corrupt(
                        file: previous.path, offset: UInt64(previous.size),
                        reason: "the next segment is missing")
                }
                guard header.salt == previous.header?.salt else {
                    throw .corrupt(file: scan.path, offset: 24, reason: "segment of another log")
                }
            }
            previous = scan
        }
    }

    /// Rejects a truncated segment; no crash causes one, because a file gets a segment's name only at its full size.
    private static func checkSize(_ scan: SegmentScan, _ options: LogOptions) throws(StorageError) {
        let recorded = scan.header?.fileBytes ?? 0
        let expected = recorded > 0 ? recorded : UInt64(options.segmentBytes)
        guard UInt64(scan.size) < expected else { return }
        throw .corrupt(
            file: scan.path, offset: UInt64(scan.size),
            reason: "the segment is truncated: it was created with \(expected) bytes")
    }

    /// Checks that the unused, preallocated segments ("spares") show no sign that a used segment was lost.
    ///
    /// The signs are a gap in the sequence numbers (which start at 1), and a file too short to have kept its header.
    private static func checkSpares(
        _ unused: [SegmentScan], after last: UInt64?
    ) throws(StorageError) {
        if let short = unused.first(where: { $0.size < LogSegmentHeader.bytes }) {
            throw .corrupt(
                file: short.path, offset: UInt64(short.size), reason: "the segment is truncated")
        }
        guard let first = unused.first, first.sequence != (last ?? 0) + 1 else { return }
        throw .corrupt(file: first.path, offset: 0, reason: "the segment before it is missing")
    }

    /// Replays one segment into `found`; `next` is the following segment's header, or nil for the last segment.
    private static func recover(
        _ scan: SegmentScan, next: LogSegmentHeader?, _ found: inout RecoveredState
    ) throws(StorageError) {
        guard let header = scan.header else { return }
        if found.segments.isEmpty {
            found.table = LogTable(base: header.baseIndex, baseTerm: header.baseTerm)
            found.salt = header.salt
        }
        guard header.baseIndex == found.table.last && header.baseTerm == found.table.lastTerm else {
            throw .corrupt(
                file: scan.path, offset: 32,
                reason: "follows on entry \(header.baseIndex), not \(found.table.last)")
        }
        var scan = scan
        var segment = LogSegment(
            sequence: scan.sequence, file: scan.file, size: scan.size, baseIndex: header.baseIndex)
        let end = next.map { Int(clamping: $0.previousEnd) }
        let (stop, lastFrame) = try scan.readFrames(end: end, into: &found)
        segment.end = stop
        guard lastFrame != nil || !found.segments.isEmpty || found.retired.isEmpty else {
            throw .corrupt(
                file: scan.path, offset: UInt64(stop),
                reason: "no head, and the previous segment is corrupt")
        }
        if let end {
            guard stop == end else {
                throw .corrupt(file: scan.path, offset: UInt64(stop), reason: "bad frame")
            }
        } else {
            try scan.checkNothingFollows(stop)
            segment.isCorrupt = try !repairTail(scan, stop: stop, lastFrame: lastFrame, &found)
            if lastFrame == nil { try rewriteHead(&segment, salt: header.salt, found) }
        }
        if !scan.unreadable.isEmpty { segment.isCorrupt = true }
        found.segments.append(segment)
    }

    /// Rewrites a segment's first frame after it was lost in a power failure.
    ///
    /// Once the earlier segments are released, that frame may hold the only copy of the hard state and the intent.
    private static func rewriteHead(
        _ segment: inout LogSegment, salt: UInt64, _ found: RecoveredState
    ) throws(StorageError) {
        let head = headFrame(
            of: segment, salt: salt, hardState: found.hardState, intent: found.intent)
        let current = segment
        try onDisk { () throws(DiskError) in
            try current.file.write(head, at: UInt64(current.end))
            try current.file.sync()
        }
        segment.end += frameBytes(head.count - LogFrameHeader.bytes)
    }

    /// Makes the log's tail on disk match what recovery read, which may have come from the kernel's page cache.
    ///
    /// - The last frame is rewritten: after a failed sync, the kernel may treat unwritten pages as clean.
    /// - A torn frame's first sector is zeroed, so that the tear is reported only once.
    /// - Unreadable blocks after the tail are zeroed, which makes most disks remap them. Otherwise a read of earlier
    ///   entries would hit these blocks when it reads ahead.
    ///
    /// - Returns: whether the last frame could be read again; if not, the file must not be recycled.
    private static func repairTail(
        _ scan: SegmentScan, stop: Int, lastFrame: Int?, _ found: inout RecoveredState
    ) throws(StorageError) -> Bool {
        var scan = scan
        found.tornTail = try scan.tornTail(at: stop)
        let from = lastFrame == LogLimits.sectorBytes ? 0 : lastFrame ?? 0
        let tail = (from == 0 ? scan.headerSector : []) + scan.lastFrameBytes
        let tornTail = found.tornTail
        let unreadable = scan.unreadable
        let file = scan.file
        return try onDisk { () throws(DiskError) -> Bool in
            do throws(DiskError) {
                if let tornTail {
                    let zeroes = [UInt8](repeating: 0, count: LogLimits.sectorBytes)
                    try file.write(zeroes, at: tornTail.offset)
                }
                for block in unreadable where block >= stop {
                    let zeroes = [UInt8](
                        repeating: 0, count: min(LogLimits.blockBytes, scan.size - block))
                    try file.write(zeroes, at: UInt64(block))
                }
            } catch .full {
                // Only a full copy-on-write file system gets here. Zeroing can be skipped: the next frame overwrites
                // the torn sector.
            }
            return try rewriteBlocks(of: file, with: tail, at: from)
        }
    }

    /// Durably rewrites `bytes`, together with the rest of their blocks; returns whether those were readable.
    ///
    /// The cached blocks are evicted first, or the file system could take them for written although a failed sync has
    /// left them only reserved. A partial block would then have to be read from the disk, which may fail.
    static func rewriteBlocks(
        of file: any DiskFile, with bytes: [UInt8], at offset: Int
    ) throws(DiskError) -> Bool {
        var wasReadable = true
        let block = LogLimits.blockBytes
        let before = offset % block
        var blocks = [UInt8](
            repeating: 0, count: (before + bytes.count + block - 1) / block * block)
        do throws(DiskError) {
            try file.read(into: &blocks, at: UInt64(offset - before))
        } catch {
            guard error.isMediaError else { throw error }
            // ext4 can refuse to read the blocks of a failed write once they are evicted. Only the earlier frames in
            // the first block are needed, because no frame follows `bytes`.
            var earlier = [UInt8](repeating: 0, count: before)
            try file.read(into: &earlier, at: UInt64(offset - before))
            let rest = min(blocks.count - before, Int(try file.size()) - offset)
            blocks = earlier + [UInt8](repeating: 0, count: rest)
            wasReadable = false
        }
        blocks = blocks.prefix(before) + bytes + blocks.dropFirst(before + bytes.count)
        // Replay needs the earlier blocks, but the kernel evicts only folios that lie wholly within the range.
        file.dropCache(from: UInt64(offset - offset % LogLimits.folioBytesMax))
        try file.rewriteAndSync(blocks, at: UInt64(offset - before))
        if !wasReadable {
            // This throws unless the write has repaired the blocks.
            file.dropCache()
            try file.read(into: &blocks, at: UInt64(offset - before))
        }
        return wasReadable
    }

    /// Keeps the consecutive unused segments without a read error as spares, and deletes the rest.
    ///
    /// A segment that has a first frame but lost its header in a power failure is deleted too. If it were reused, a
    /// second power failure could persist the new header but not the new first frame. Recovery would then accept the
    /// old frame, and restore the outdated vote in it.
    private static func keepSpares(
        _ disk: any Disk, _ directory: String, _ options: LogOptions,
        _ unused: [SegmentScan], after last: UInt64?, _ found: inout RecoveredState
    ) throws(StorageError) {
        var expected = last.map { $0 + 1 } ?? unused.first?.sequence
        var surplus: [String] = []
        for scan in unused {
            if scan.sequence == expected && scan.size == options.segmentBytes
                && found.spares.count < LogLimits.sparesMax, try scan.isUsableAsSpare()
            {
                found.spares.append(
                    LogSegment(sequence: scan.sequence, file: scan.file, size: scan.size))
                expected = scan.sequence + 1
            } else {
                surplus.append(scan.path)
            }
        }
        try onDisk { () throws(DiskError) in
            // Delete the newest first and sync each time, so that a crash leaves no gap in the sequence numbers.
            while let path = surplus.popLast() {
                try disk.remove(path)
                if !surplus.isEmpty { try disk.syncDirectory(directory) }
            }
            try disk.remove("\(directory)/\(scratchName)")
        }
    }

    /// Whether a file name is that of a segment.
    public static func isSegment(_ name: String) -> Bool {
        LogSegment.sequence(ofName: name) != nil
    }

    /// Whether a log creates files of this name.
    public static func creates(_ name: String) -> Bool {
        isSegment(name) || name == scratchName || name == LogBound.fileName
            || lastSegment(ofName: name) != nil
    }

    private static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }
}
