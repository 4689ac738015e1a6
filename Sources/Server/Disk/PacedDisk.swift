// PacedDisk.swift: a disk wrapper that sends scans, and all writes but the WAL's, to the device in short pieces.
// Belongs here: cutting writes into pieces, and taking turns with the WAL. Never here: the size of a piece
// (PieceSize.swift), metrics (TimedDisk.swift).
// Source: Architecture.md, "Background writes". Left alone, the kernel would collect a file's writes until its sync,
// and the WAL's next sync would queue behind all of them.

internal import Machine
internal import Storage
internal import Synchronization

/// Forwards all operations to another disk; a write may block, so no event loop may write through it.
final class PacedDisk: DiskWrapper {
    let disk: any Disk
    private let logDirectory: String?
    let logSyncs: LogSyncs
    private let clock: @Sendable () -> UInt64

    /// - Parameters:
    ///   - logDirectory: the directory of the WAL's segments, if they are opened through this disk.
    ///   - logSyncs: shared by all disks of a member, because they may be one device.
    ///   - clock: a monotonic clock, in nanoseconds.
    init(
        _ disk: any Disk, logDirectory: String? = nil, logSyncs: LogSyncs,
        clock: @escaping @Sendable () -> UInt64 = { MonotonicClock.nanoseconds }
    ) {
        self.disk = disk
        self.logDirectory = logDirectory.map { $0 + "/" }
        self.logSyncs = logSyncs
        self.clock = clock
    }

    /// A disk for the backups of the same member.
    var forBackups: PacedDisk { PacedDisk(PosixDisk(), logSyncs: logSyncs) }

    func open(_ path: String, create: Bool) throws(DiskError) -> any DiskFile {
        let isLog =
            logDirectory.map {
                path.hasPrefix($0) && LogStore.isSegment(String(path.dropFirst($0.count)))
            } ?? false
        return PacedFile(
            try disk.open(path, create: create), isLog: isLog, logSyncs: logSyncs, clock: clock)
    }
}

private final class PacedFile: DiskFile {
    /// The writes that the device has not been given yet.
    private struct Piece {
        var size = PieceSize()
        /// Their bytes in whole blocks, plus `seekBytes` for each gap between them.
        var cost = 0
        /// The block after the last write.
        var endBlock: UInt64 = 0
        var lastWrittenAt: UInt64 = 0
        /// The number of WAL syncs, and when this file first saw that number.
        var logSyncs: (count: UInt64, seenAt: UInt64) = (0, 0)
        /// The number of pieces since the WAL was last busy.
        var idleCount = 0
        /// The kernel reports a failed write only once, so every later sync must repeat it.
        var failure: DiskError?
    }

    private let file: any DiskFile
    private let isLog: Bool
    private let logSyncs: LogSyncs
    private let clock: @Sendable () -> UInt64
    private let piece = Mutex(Piece())
    private let scans = Mutex(ScanDetector())
    /// Whether `scans` has replaced the kernel's read-ahead, as it does once the file's cache misses are seen here.
    private let readsAhead = Atomic<Bool>(false)

    private static let blockBytes: UInt64 = 4096
    /// A separate request takes about as long as this many bytes, on cloud volumes as on SD cards.
    private static let seekBytes = 32 << 10
    /// After such a pause in its writes, a file measures the disk again.
    private static let idleNanoseconds: UInt64 = 1_000_000_000
    /// The WAL counts as idle after this long without a sync.
    private static let logIdleNanoseconds: UInt64 = 250_000_000
    /// Only a piece that is awaited can be timed, so beside an idle WAL a few in each period are.
    private static let idlePieces = (period: 64, measured: 6)
    /// A piece waits for the WAL at most this many times its target duration, which leaves it a third of the time.
    private static let waitsPerPiece: UInt64 = 2
    /// A scan waits for the WAL at most this many times as long as for its last read, behind which a second is queued.
    private static let waitsPerRead: UInt64 = 3

    init(
        _ file: any DiskFile, isLog: Bool, logSyncs: LogSyncs,
        clock: @escaping @Sendable () -> UInt64
    ) {
        self.file = file
        self.isLog = isLog
        self.logSyncs = logSyncs
        self.clock = clock
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        guard !isLog else { return try file.write(bytes, at: offset) }
        try piece.withLock { (piece) throws(DiskError) in
            if clock() - piece.lastWrittenAt > Self.idleNanoseconds { piece.size = PieceSize() }
            var done = 0
            while done < bytes.count {
                let start = offset + UInt64(done)
                let count = Self.charge(bytes.count - done, at: start, to: &piece)
                try file.write(
                    UnsafeRawBufferPointer(rebasing: bytes[done..<done + count]), at: start)
                done += count
                if piece.cost >= piece.size.bytes { writeBack(&piece) }
            }
            piece.lastWrittenAt = clock()
        }
    }

    /// Adds as much of a write to the piece as fits, and at least one block; returns that many bytes.
    private static func charge(_ count: Int, at offset: UInt64, to piece: inout Piece) -> Int {
        let first = offset / blockBytes
        let continues = piece.cost > 0 && (first...first + 1).contains(piece.endBlock)
        if piece.cost > 0, !continues { piece.cost += seekBytes }
        let free = UInt64(max(piece.size.bytes - piece.cost, 0)) / blockBytes + 1
        let end = min(offset + UInt64(count), (first + free) * blockBytes)
        let endBlock = (end + blockBytes - 1) / blockBytes
        piece.cost += Int((endBlock - (continues ? piece.endBlock : first)) * blockBytes)
        piece.endBlock = endBlock
        return Int(end - offset)
    }

    private func writeBack(_ piece: inout Piece) {
        awaitTurn(of: piece)
        let start = clock()
        let count = logSyncs.count
        if count != piece.logSyncs.count { piece.logSyncs = (count, start) }
        let isLogBusy = start - piece.logSyncs.seenAt < Self.logIdleNanoseconds
        piece.idleCount = isLogBusy ? 0 : piece.idleCount + 1
        // Beside an idle WAL, the caller prepares the next piece while the device writes this one.
        let isMeasured = piece.idleCount % Self.idlePieces.period < Self.idlePieces.measured
        do throws(DiskError) {
            try file.writeBack(waits: isMeasured)
        } catch {
            piece.failure = piece.failure ?? error
        }
        if isMeasured { piece.size.record(nanoseconds: clock() - start, isLogBusy: isLogBusy) }
        piece.cost = 0
    }

    /// Lets a running WAL sync finish; it takes several requests, and each would wait for another piece.
    private func awaitTurn(of piece: Piece) {
        logSyncs.awaitRunning(nanosecondsMax: Self.waitsPerPiece * piece.size.targetNanoseconds)
    }

    func sync() throws(DiskError) {
        guard !isLog else {
            logSyncs.begin()
            defer { logSyncs.end() }
            return try file.sync()
        }
        try piece.withLock { (piece) throws(DiskError) in
            if let failure = piece.failure { throw failure }
            awaitTurn(of: piece)
            try file.sync()
            piece.cost = 0
            piece.lastWrittenAt = clock()
        }
    }

    var path: String { file.path }
    var identity: FileIdentity? { file.identity }
    func size() throws(DiskError) -> UInt64 { try file.size() }
    func truncate(to size: UInt64) throws(DiskError) { try file.truncate(to: size) }
    func allocate(_ size: UInt64) throws(DiskError) -> Bool { try file.allocate(size) }
    func dropCache(from offset: UInt64) { file.dropCache(from: offset) }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int {
        guard scans.withLock({ $0.isBulk(at: offset) }) else {
            return try file.read(into: buffer, at: offset)
        }
        let start = clock()
        defer { logSyncs.awaitRunning(nanosecondsMax: Self.waitsPerRead * (clock() - start)) }
        return try file.read(into: buffer, at: offset)
    }

    func readUnlessSlow(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64)
        throws(DiskError) -> Int?
    {
        if !readsAhead.load(ordering: .relaxed) {
            file.disableReadAhead()
            readsAhead.store(true, ordering: .relaxed)
        }
        if let count = try file.readUnlessSlow(into: buffer, at: offset) { return count }
        if let window = scans.withLock({ $0.missed(at: offset) }) { file.prefetch(window) }
        return nil
    }

    func prefetch(_ range: Range<UInt64>) { file.prefetch(range) }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, whileWaiting: () -> Void
    ) throws(DiskError) -> Int {
        try file.read(into: buffer, at: offset, whileWaiting: whileWaiting)
    }
}
