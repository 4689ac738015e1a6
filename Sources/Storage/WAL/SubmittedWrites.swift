// SubmittedWrites.swift: the writes that a log has accepted, from submission until they are durable.
// Belongs here: their order, tickets and size. Never here: locks (LogStore), admission (LogStore+Append.swift).

/// The state of the log as submitted, which may be ahead of the disk; guarded by `LogStore.monitor`.
///
/// Invariants:
/// - Each entry directly follows `lastIndex`, with no lower term; no commit index is queued ahead of its entry.
/// - Each write gets a ticket (a sequence number), and they are saved in order, so `savedTicket <= lastTicket`.
/// - `bytes` is the sum of the charges (maximum sizes on disk) of the writes after `savedTicket`.
/// - Entries at or below `truncationFloor` survive all truncations and resets that are still queued.
struct SubmittedWrites {
    /// The records that the writer has not taken yet.
    private var pending = LogQueue()
    private(set) var lastIndex: UInt64
    private var lastTerm: UInt64
    private(set) var lastTicket = LogTicket(0)
    private(set) var savedTicket = LogTicket(0)
    /// The total charge of the writes that are not durable yet; at most `queueBytesMax` plus one append.
    private(set) var bytes = 0
    /// The number of truncations and resets that are not durable yet.
    private var truncations = 0
    private(set) var truncationFloor = UInt64.max

    init(lastIndex: UInt64, lastTerm: UInt64) {
        self.lastIndex = lastIndex
        self.lastTerm = lastTerm
    }

    mutating func append(_ entry: LogEntry) {
        precondition(entry.index == lastIndex + 1, "entry \(entry.index) after \(lastIndex)")
        precondition(entry.term >= lastTerm, "term \(entry.term) after \(lastTerm)")
        lastIndex = entry.index
        lastTerm = entry.term
        let header = LogRecordHeader(
            type: .entry, kind: entry.kind, index: entry.index, term: entry.term,
            length: entry.payload.count)
        entry.payload.withUnsafeBytes { pending.append(header, payload: $0) }
    }

    mutating func append(_ hardState: LogHardState) {
        precondition(hardState.commit <= lastIndex, "commit \(hardState.commit) past \(lastIndex)")
        pending.append(hardState)
    }

    mutating func append(intent: [UInt8]) { pending.append(intent: intent) }

    /// Queues a truncation after `index`, or a reset, which discards all entries; the log continues after `index`.
    mutating func truncate(after index: UInt64, term: UInt64, isReset: Bool) {
        let header = LogRecordHeader(
            type: isReset ? .reset : .truncation, index: index, term: term, length: 0)
        pending.append(header, payload: UnsafeRawBufferPointer(start: nil, count: 0))
        lastIndex = index
        lastTerm = term
        truncationFloor = isReset ? 0 : min(truncationFloor, index)
        truncations += 1
    }

    /// Issues the ticket for the records since the previous ticket, which count as `charge` bytes until saved.
    mutating func issueTicket(charge: Int) -> LogTicket {
        lastTicket = LogTicket(lastTicket.rawValue + 1)
        bytes += charge
        pending.close(ticket: lastTicket, charge: charge)
        return lastTicket
    }

    /// Moves the pending records to the writer's queue, unless that queue still has earlier records to write.
    mutating func refill(_ outgoing: inout LogQueue) {
        if outgoing.isEmpty { swap(&outgoing, &pending) }
    }

    /// Records that the oldest unsaved ticket is durable.
    mutating func finish(_ mark: LogQueue.Mark) {
        savedTicket = mark.ticket
        bytes -= mark.charge
    }

    /// Records that the oldest unsaved truncation or reset is durable.
    mutating func finishTruncation() {
        truncations -= 1
        if truncations == 0 { truncationFloor = .max }
    }
}
