// LongRead.swift: a read that may take more than one turn of its event loop.
// Belongs here: its state, and the queue for a reader. Never here: the steps (LongReads.swift).
// A reader is one of the loop's few SQLite connections. Its open transaction pins one state of the database, which
// keeps the old versions of changed pages in memory. A large response is sent in parts, as the client reads it.

internal import Calls
package import Etcd
internal import Member

/// A read in progress; confined to its event loop.
package final class LongRead {
    package enum Work {
        case range(RangeRequest)
        case rangeStream(RangeRequest)
        case hash(HashKVRequest)
        case snapshot(SnapshotFormat)
        case leases
    }

    enum Phase {
        /// Waits for a reader.
        case waiting
        /// Scans rows inside a transaction.
        case range(RangeOperation, LoopReader)
        /// Sends a response whose rows have been scanned, as parts of one message or as a stream of messages.
        ///
        /// The reader pins the state that was scanned; if it is nil, the same rows are fetched from the newest state.
        case parts(RangeOperation, LoopReader?)
        case hash(HashOperation, LoopReader)
        case leases(LeaseKeyCheck, LoopReader)
        case snapshot(SnapshotOperation)
        case ended
    }

    let call: any ServiceCall
    let work: Work
    var phase = Phase.waiting {
        didSet { if case .ended = phase { charge = nil } }
    }
    var isScheduled = false
    var charge: MemoryCharge?
    /// The remaining bytes of a response that is sent in parts.
    var unsentBytes = 0
    var hasSentPart = false
    var isWaitingForMemory = false
    /// Nil until a list stops at an uncached page.
    var cold: ColdRead?
    /// While this is set, the operation and the reader of `phase` belong to another thread.
    var detachedStep: DetachedStep?
    /// The store's cache misses when a hash or a snapshot began.
    var missesAtFirstStep: Int?
    var isWaitingForDisk: Bool { detachedStep != nil || cold?.isFetching == true }
    /// When the read started, or last sent a part of its response or snapshot.
    var lastProgress = Tick(milliseconds: 0)

    /// When the read got its reader.
    var openedNanoseconds: Int64 = 0

    var isStream: Bool {
        if case .rangeStream = work { return true }
        return false
    }

    var isSnapshot: Bool {
        if case .snapshot = work { return true }
        return false
    }

    /// Whether the server reads for its own use, so that no permission check is needed.
    let isInternal: Bool

    package init(call: any ServiceCall, work: Work, isInternal: Bool = false) {
        self.call = call
        self.work = work
        self.isInternal = isInternal
    }

    /// Whether the response is being sent in parts from a pinned state.
    var isSendingWithReader: Bool {
        if case .parts(_, .some) = phase { return true }
        return false
    }

    /// Whether the client has stopped reading the response.
    func isStalled(now: Tick) -> Bool {
        !isWaitingForDisk && now.since(lastProgress) > LongReadQueue.stallTimeoutMilliseconds
    }

    /// Whether the read is expected to need little memory: one key, a count, a plain list with a low limit, or leases.
    var isSmall: Bool {
        switch work {
        case .range(let request), .rangeStream(let request):
            request.rangeEnd.isEmpty || request.countOnly
                || (1...Self.smallLimit).contains(request.limit) && request.isPlain
        case .leases: true
        case .hash, .snapshot: false
        }
    }

    private static let smallLimit: Int64 = 1000
}

/// Reads that wait for a reader or for memory, oldest first; small reads and snapshots never wait for memory.
struct LongReadQueue {
    /// The maximum queue length; further reads are refused as "too many requests".
    static let countMax = 1000

    /// Large reads must wait while the responses that are being sent in parts hold this much memory.
    private let heldBytesMax: Int
    /// A client that reads nothing for this long is stalled, and is canceled if other reads need its resources.
    static let stallTimeoutMilliseconds: UInt64 = 30_000

    /// The interval at which a read checks whether it pins too many old pages; short, because writes may wait for them.
    static let checkMilliseconds: UInt64 = 100
    /// The maximum number of concurrent snapshots per event loop; each takes one of the page store's reader slots.
    static let snapshotsMax = 16

    private var reads: [LongRead] = []
    /// Reads whose responses are being sent in parts.
    private var sending: [(read: LongRead, heldBytes: Int)] = []
    private var heldBytes = 0
    private(set) var snapshots: [LongRead] = []
    /// The memory budget for parts that are encoded during the scan, so that their rows need not be read twice.
    let partsBudget: PartsBudget

    init(_ limits: RouterLimits) {
        heldBytesMax = limits.partsHeldBytesMax
        partsBudget = PartsBudget(bytesMax: limits.partsEncodedBytesMax)
    }

    func admits(_ read: LongRead) -> Bool {
        heldBytes < heldBytesMax || read.isSmall || read.isSnapshot
    }

    /// Removes and returns the oldest read that may start.
    mutating func popAdmitted() -> LongRead? {
        guard let index = reads.firstIndex(where: admits) else { return nil }
        return reads.remove(at: index)
    }

    /// Counts the memory of a response that is being sent in parts.
    mutating func beginSending(_ read: LongRead, _ operation: RangeOperation) {
        sending.append((read, operation.heldBytes))
        heldBytes += operation.heldBytes
    }

    mutating func endSending(_ read: LongRead) {
        guard let index = sending.firstIndex(where: { $0.read === read }) else { return }
        heldBytes -= sending.remove(at: index).heldBytes
    }

    mutating func beginSnapshot(_ read: LongRead) { snapshots.append(read) }

    mutating func endSnapshot(_ read: LongRead) { snapshots.removeAll { $0 === read } }

    /// Whether a queued read is blocked by the memory of responses that are being sent.
    var isWaitingForBytes: Bool {
        heldBytes >= heldBytesMax && reads.contains { !$0.isSmall }
    }

    /// Of the reads that send parts from a pinned state, the one that has gone longest without progress.
    var slowestWithReader: LongRead? {
        sending.lazy.map(\.read).filter(\.isSendingWithReader).min {
            $0.lastProgress < $1.lastProgress
        }
    }

    /// Returns false if the queue is full.
    mutating func append(_ read: LongRead) -> Bool {
        guard reads.count < Self.countMax else { return false }
        reads.append(read)
        return true
    }

    mutating func remove(_ read: LongRead) {
        reads.removeAll { $0 === read }
    }

    /// Traps if `heldBytes` is negative or has leaked.
    func checkInvariants() {
        precondition(
            sending.isEmpty ? heldBytes == 0 : heldBytes >= 0,
            "\(heldBytes) bytes held for \(sending.count) responses")
    }
}
