// TimedDisk.swift: a disk wrapper that measures sync latency and WAL writes, and warns of slow syncs.
// Belongs here: metrics, and moving slow reads to a thread. Never here: any change to the data.

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Storage
internal import Synchronization

/// Forwards all operations to another disk, and records their metrics.
final class TimedDisk: DiskWrapper {
    let disk: any Disk
    private let logDirectory: String
    private let metrics: DiskMetrics
    private let slowSyncs: RateLimitedWarning
    private let clock: @Sendable () -> UInt64

    /// - Parameters:
    ///   - logDirectory: files under it count as WAL files, all others as database files.
    ///   - clock: a monotonic clock, in nanoseconds.
    init(
        _ disk: any Disk, logDirectory: String, metrics: DiskMetrics, logger: Logger,
        clock: @escaping @Sendable () -> UInt64 = { MonotonicClock.nanoseconds }
    ) {
        self.disk = disk
        self.logDirectory = logDirectory + "/"
        self.metrics = metrics
        slowSyncs = RateLimitedWarning(logger)
        self.clock = clock
    }

    func open(_ path: String, create: Bool) throws(DiskError) -> any DiskFile {
        let file = try disk.open(path, create: create)
        return TimedFile(
            file, isLog: path.hasPrefix(logDirectory), syncSeconds: syncSeconds(of: path),
            metrics: metrics, slowSyncs: slowSyncs, clock: clock)
    }

    /// The histogram for a file's sync latency; nil for a WAL segment being prepared, whose sync delays no write.
    private func syncSeconds(of path: String) -> Histogram? {
        guard !path.hasPrefix(logDirectory) else {
            return path.hasSuffix(".tmp") ? nil : metrics.walFsyncSeconds
        }
        // etcd's alert on commit latency assumes small commits, so page syncs, which vary in size, are kept apart.
        return path.hasSuffix("db.meta")
            ? metrics.backendCommitSeconds : metrics.databaseSyncSeconds
    }
}

private final class TimedFile: DiskFile {
    private let file: any DiskFile
    private let isLog: Bool
    private let syncSeconds: Histogram?
    private let metrics: DiskMetrics
    private let slowSyncs: RateLimitedWarning
    private let clock: @Sendable () -> UInt64
    /// Started by the first read that has to wait.
    private let readThread = Mutex<DiskReadThread?>(nil)
    /// The time spent in `writeBack` since the last sync, which counts toward the next one.
    private let writeBackNanoseconds = Atomic<UInt64>(0)

    /// WAL syncs that take longer are logged, as in etcd.
    private static let slowNanoseconds: UInt64 = 1_000_000_000

    init(
        _ file: any DiskFile, isLog: Bool, syncSeconds: Histogram?, metrics: DiskMetrics,
        slowSyncs: RateLimitedWarning, clock: @escaping @Sendable () -> UInt64
    ) {
        self.file = file
        self.isLog = isLog
        self.syncSeconds = syncSeconds
        self.metrics = metrics
        self.slowSyncs = slowSyncs
        self.clock = clock
    }

    deinit { readThread.withLock { $0?.stop() } }

    var path: String { file.path }

    var identity: FileIdentity? { file.identity }

    func size() throws(DiskError) -> UInt64 { try file.size() }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int {
        try file.read(into: buffer, at: offset)
    }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, whileWaiting: () -> Void
    ) throws(DiskError) -> Int {
        if let count = try file.readUnlessSlow(into: buffer, at: offset) { return count }
        let thread = readThread.withLock { started in
            let thread = started ?? DiskReadThread(file)
            started = thread
            return thread
        }
        return try thread.read(into: buffer, at: offset, whileWaiting: whileWaiting)
    }

    func readUnlessSlow(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64)
        throws(DiskError) -> Int?
    {
        try file.readUnlessSlow(into: buffer, at: offset)
    }

    func prefetch(_ range: Range<UInt64>) { file.prefetch(range) }

    func disableReadAhead() { file.disableReadAhead() }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        guard isLog else { return try file.write(bytes, at: offset) }
        let start = clock()
        try file.write(bytes, at: offset)
        metrics.walWriteSeconds.observe(nanoseconds: clock() - start)
        metrics.walWriteBytes.add(Int64(bytes.count))
    }

    func truncate(to size: UInt64) throws(DiskError) { try file.truncate(to: size) }

    func allocate(_ size: UInt64) throws(DiskError) -> Bool { try file.allocate(size) }

    func dropCache(from offset: UInt64) { file.dropCache(from: offset) }

    func writeBack(waits: Bool) throws(DiskError) {
        let start = clock()
        try file.writeBack(waits: waits)
        writeBackNanoseconds.wrappingAdd(clock() - start, ordering: .relaxed)
    }

    func sync() throws(DiskError) {
        let start = clock()
        try file.sync()
        let end = clock()
        let elapsed = end - start + writeBackNanoseconds.exchange(0, ordering: .relaxed)
        guard let syncSeconds else { return }
        syncSeconds.observe(nanoseconds: elapsed)
        guard isLog, elapsed > Self.slowNanoseconds else { return }
        // Scripts match etcd's "slow fdatasync".
        slowSyncs.log(
            "slow fdatasync: writes are waiting for the WAL disk. Check for other load on it, and for errors (dmesg)",
            ["took": "\(DurationText.text(Int64(clamping: elapsed)))", "expected-duration": "1s"],
            at: Tick(milliseconds: end / 1_000_000))
    }
}
