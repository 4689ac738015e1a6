// LongRead.swift: a read that may take more than one turn of its event loop.
// Belongs here: its state, and the queue for a reader. Never here: the steps (LongReads.swift).

internal import Calls
package import Etcd
internal import Member

/// A read under way; confined to its event loop.
package final class LongRead {
    /// What is read.
    package enum Work {
        case range(RangeRequest)
        case rangeStream(RangeRequest)
        case hash(HashKVRequest)
        case snapshot(SnapshotFormat)
        /// Which leases there are.
        case leases
    }

    /// How far it is.
    enum Phase {
        /// Waits for a reader.
        case waiting
        /// Works through rows inside a transaction.
        case range(RangeOperation, LoopReader)
        /// Sends a gathered answer: the parts of one message, or a stream of messages.
        ///
        /// With a reader from the state it was gathered in, else from any that still has its rows.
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
    /// What it holds while it is under way.
    var charge: MemoryCharge?
    /// The bytes of a response in parts that are not sent yet, and whether none is.
    var unsentBytes = 0
    var hasSentPart = false
    var isWaitingForMemory = false
    /// When it began, or its client last took something of a snapshot or of an answer that is sent in parts.
    var lastProgress = Tick(milliseconds: 0)

    /// When its reader saw its state, in nanoseconds.
    var openedNanoseconds: Int64 = 0

    /// Whether the answer is a stream of messages.
    var isStream: Bool {
        if case .rangeStream = work { return true }
        return false
    }

    var isSnapshot: Bool {
        if case .snapshot = work { return true }
        return false
    }

    /// Whether the server asks for itself: nobody sees what is read.
    let isInternal: Bool

    package init(call: any ServiceCall, work: Work, isInternal: Bool = false) {
        self.call = call
        self.work = work
        self.isInternal = isInternal
    }

    /// Whether its answer is being sent from the state it was gathered in.
    var hasReader: Bool {
        if case .parts(_, .some) = phase { return true }
        return false
    }

    /// Whether its client has taken nothing for long.
    func isStalled(now: Tick) -> Bool {
        now.since(lastProgress) > LongReadQueue.stallTimeoutMilliseconds
    }

    /// Whether little can come of it, however much there is.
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

/// Reads that wait for a reader of their loop, first come first served.
struct LongReadQueue {
    /// Beyond, reads are refused as too many.
    static let countMax = 1000

    /// `RouterLimits.partsHeldBytesMax`.
    private let heldBytesMax: Int
    /// A client that takes nothing for so long, while others wait, loses its answer; in milliseconds.
    static let stallTimeoutMilliseconds: UInt64 = 30_000

    /// How often a read that pins a state checks the memory of page versions, in milliseconds: writes may wait for it.
    static let checkMilliseconds: UInt64 = 100
    /// Snapshots that run at once on a loop: each takes one of the store's places for readers.
    static let snapshotsMax = 16

    private var reads: [LongRead] = []
    /// Reads whose answers are being sent in parts.
    private var sending: [(read: LongRead, heldBytes: Int)] = []
    private var heldBytes = 0
    private(set) var snapshots: [LongRead] = []
    /// For answers whose rows need not be read twice.
    let partsBudget: PartsBudget

    init(_ limits: RouterLimits) {
        heldBytesMax = limits.partsHeldBytesMax
        partsBudget = PartsBudget(bytesMax: limits.partsEncodedBytesMax)
    }

    /// Whether a read may begin now.
    func admits(_ read: LongRead) -> Bool {
        heldBytes < heldBytesMax || read.isSmall || read.isSnapshot
    }

    /// The next read that may begin.
    mutating func popAdmitted() -> LongRead? {
        guard let index = reads.firstIndex(where: admits) else { return nil }
        return reads.remove(at: index)
    }

    /// Notes that an answer is being sent in parts.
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

    /// Whether a read waits for the memory of answers that are being sent.
    var isWaitingForBytes: Bool {
        heldBytes >= heldBytesMax && reads.contains { !$0.isSmall }
    }

    /// Of the answers that are being sent from a reader, the one whose client has taken nothing for the longest time.
    var slowestWithReader: LongRead? {
        sending.lazy.map(\.read).filter(\.hasReader).min { $0.lastProgress < $1.lastProgress }
    }

    /// False if too many wait.
    mutating func append(_ read: LongRead) -> Bool {
        guard reads.count < Self.countMax else { return false }
        reads.append(read)
        return true
    }

    mutating func remove(_ read: LongRead) {
        reads.removeAll { $0 === read }
    }

    /// Traps if bytes are counted that nobody sends.
    func checkInvariants() {
        precondition(
            sending.isEmpty ? heldBytes == 0 : heldBytes >= 0,
            "\(heldBytes) bytes held for \(sending.count) answers")
    }
}
