// LogStore.swift: the state of the on-disk Raft log, and the locks that protect it.
// Belongs here: fields, locks, accessors. Never here: operations (LogStore+Append.swift and the other extensions),
// threads (LogWriter.swift).
// Source: Docs.docc/WAL.md.

/// A member's write-ahead log of entries, hard state and checkpoint intents, made durable in submission order.
///
/// An intent lists the pages that a checkpoint is about to overwrite.
///
/// Three roles share the log, on separate threads or on a single one:
/// - callers (mainly the replica loop) call `append`, `truncate`, `reset` and `release`, which never wait for the disk,
///   and read entries;
/// - one writer calls `flush`, which writes the queued records to a segment file as a frame, with one header and sync;
/// - one housekeeper calls `housekeep`, which preallocates segments ("spares") and reclaims those no longer needed.
///
/// After a non-transient disk error the log fails permanently, and every later read or write throws that error.
public final class LogStore: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var that does not name another owner.
    let disk: any Disk
    let directory: String
    let options: LogOptions
    /// The random number in every frame header; from `options` for a new log, otherwise read from disk.
    let salt: UInt64
    /// Whether opening found frames beyond the stored bound, as in a copy of a running member's files.
    package let wasBoundWrong: Bool

    /// Guards the mutable state below; never held across disk I/O.
    let monitor = Monitor()
    /// Wakes the writer when records are queued, space may be available again, or the log stops.
    let workArrived = MonitorCondition()
    /// Wakes the housekeeper when a segment must be preallocated or reclaimed, or the log stops.
    let housekeepingDue = MonitorCondition()
    /// Held across the disk I/O that preallocates or reclaims segments; acquired before `monitor`.
    let housekeeping = Monitor()
    /// Held across the disk I/O that renews the bound; acquired after `housekeeping` and before `monitor`.
    let boundRenewal = Monitor()
    /// Open whenever it may hold a bound, so that a renewal needs no file descriptor; guarded by `boundRenewal`.
    var boundFile: (any DiskFile)?

    var submitted: SubmittedWrites

    // The durable state.
    var table: LogTable
    var savedHardState: LogHardState
    var savedIntent: [UInt8]?
    var segments: LogSegments
    var bound: BoundProgress

    // What wakes or stops the writer and the housekeeper.
    var failure: StorageError?
    /// The newest write that the writer must save without waiting for more.
    var dueTicket = LogTicket(0)
    var isStopping = false
    /// Whether a writer that found the disk full should flush again; set by a queued write, a new spare or `retry`.
    var isRetryDue = false
    var isHousekeepingRequested = false

    /// Records being written; owned by the writer, not guarded by `monitor`.
    var outgoing = LogQueue()
    /// Detects concurrent calls of `flush`; owned by the writer.
    var isFlushing = false

    init(
        disk: any Disk, directory: String, options: LogOptions, salt: UInt64, found: RecoveredState
    ) {
        self.disk = disk
        self.directory = directory
        self.options = options
        self.salt = salt
        table = found.table
        submitted = SubmittedWrites(lastIndex: found.table.last, lastTerm: found.table.lastTerm)
        savedHardState = found.hardState
        savedIntent = found.intent
        segments = LogSegments(found)
        bound = BoundProgress(found, isRecorded: options.recordsBound)
        boundFile = found.bound?.file
        wasBoundWrong = found.wasBoundWrong
    }

    @inline(__always)
    func withLock<Value>(_ body: () -> Value) -> Value {
        monitor.lock()
        defer { monitor.unlock() }
        return body()
    }

    /// The index at which the durable log starts, even if it is empty; queued writes do not affect it.
    public var firstIndex: UInt64 { withLock { table.base + 1 } }

    /// The index of the last submitted entry, durable or not.
    public var lastIndex: UInt64 { withLock { submitted.lastIndex } }

    /// The ticket (sequence number) of the newest submitted write that is durable.
    public var savedThrough: LogTicket { withLock { submitted.savedTicket } }

    /// The remaining preallocated space, and whether the disk is full.
    ///
    /// No space is reported while writes into preallocated space fail, as they can on a copy-on-write file system.
    public var space: LogSpace {
        monitor.lock()
        defer { monitor.unlock() }
        let spare = segments.spares.isEmpty ? 0 : newSegmentCapacity
        let prepared = max(0, segments.activeCapacity + spare - submitted.bytes)
        return LogSpace(
            preparedBytes: segments.writeFoundDiskFull ? 0 : prepared, isFull: segments.isFull,
            hasReleasedSpare: segments.hasReleasedSpare)
    }

    /// The largest payload one entry or intent may have.
    public var payloadBytesMax: Int {
        LogLimits.payloadBytesMax(segmentBytes: options.segmentBytes)
    }

    func path(_ sequence: UInt64) -> String {
        let digits = String(sequence, radix: 16)
        return directory + "/" + String(repeating: "0", count: 16 - digits.utf8.count) + digits
            + LogSegment.suffix
    }

    /// The bytes free in a new segment, after its header and its copy of the hard state and intent; `monitor` is held.
    var newSegmentCapacity: Int {
        let head = 2 * LogRecordHeader.bytes + LogHardState.payloadBytes + (savedIntent?.count ?? 0)
        return options.segmentBytes - LogLimits.sectorBytes - Self.frameBytes(head)
    }

    /// The size on disk of a frame with `records` bytes of records, rounded up to whole sectors.
    static func frameBytes(_ records: Int) -> Int {
        let bytes = LogFrameHeader.bytes + records
        let rest = bytes % LogLimits.sectorBytes
        return rest == 0 ? bytes : bytes + LogLimits.sectorBytes - rest
    }

    /// Fails the log permanently, and returns the error that every later call throws.
    func failPermanently(_ error: DiskError) -> StorageError {
        monitor.lock()
        defer { monitor.unlock() }
        let latched = failure ?? StorageError.disk(error).asPermanent
        failure = latched
        workArrived.signal()
        housekeepingDue.signal()
        return latched
    }
}

extension LogHardState {
    /// The payload is only the vote; the term and the commit index are in the record header.
    static let payloadBytes = 8
}

@inline(__always)
package func onDisk<R>(_ body: () throws(DiskError) -> R) throws(StorageError) -> R {
    do throws(DiskError) {
        return try body()
    } catch {
        throw .disk(error)
    }
}
