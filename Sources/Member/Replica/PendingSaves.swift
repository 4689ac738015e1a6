// PendingSaves.swift: what the log was asked to save and has not, and the messages that wait for that.
// Belongs here: their order, and whether this disk is behind those of others. Never here: asking the log
// (Replica+Effects.swift).
// Source: Architecture.md, "Invariants", 2: a vote, a term or an acknowledgement leaves only after it is on disk.

internal import Raft
internal import Storage

/// The log's saves under way; oldest first.
struct PendingSaves {
    /// A save that the log was asked for.
    struct Save {
        let ticket: LogTicket
        let number: SaveNumber
        /// The size of its entries.
        let byteCount: Int
        /// The end of the log with them.
        let last: LogIndex
        fileprivate(set) var requestedAt: Tick
        /// When this leader first saw that others can do without it: enough of them had all that on their disks.
        fileprivate var persistedByOthersAt: Tick?

        init(ticket: LogTicket, number: SaveNumber, byteCount: Int, last: LogIndex, requestedAt: Tick) {
            (self.ticket, self.number, self.last) = (ticket, number, last)
            (self.byteCount, self.requestedAt) = (byteCount, requestedAt)
        }
    }

    /// Bytes of entries at which no more may be added.
    var bytesMax = ReplicaLimits.bytesInFlightMax
    private var saves: [Save] = []
    /// Messages that wait for a save.
    private var held: [(number: SaveNumber, messages: [Message])] = []

    var isEmpty: Bool { saves.isEmpty }
    /// Whether any message waits.
    var holdsMessages: Bool { !held.isEmpty }
    /// Bytes of entries.
    var byteCount: Int { saves.reduce(0) { $0 + $1.byteCount } }
    /// Whether so much waits that nothing may be added: others may commit without this disk, and go on.
    var isFull: Bool { byteCount >= bytesMax }
    /// When the log was asked for the oldest one, and for the newest.
    var oldestRequestedAt: Tick? { saves.first?.requestedAt }
    var newestRequestedAt: Tick? { saves.last?.requestedAt }

    mutating func add(_ save: Save) { saves.append(save) }

    /// Has messages wait for a save, which may be over: then the next one lets them go.
    mutating func hold(_ messages: [Message], until number: SaveNumber) {
        held.append((number, messages))
    }

    /// The log has saved everything up to a ticket: the number of the last save with it; nil if there is none.
    mutating func finish(through ticket: LogTicket) -> SaveNumber? {
        var count = 0
        while count < saves.count, saves[count].ticket <= ticket { count += 1 }
        guard count > 0 else { return nil }
        defer { saves.removeFirst(count) }
        return saves[count - 1].number
    }

    /// Takes the oldest messages that waited for no later save.
    mutating func takeMessages(through number: SaveNumber) -> [Message]? {
        guard let first = held.first, first.number <= number else { return nil }
        return held.removeFirst().messages
    }

    /// A turn was long: the disk is not to blame for the time before it was asked.
    mutating func compensateForStall(from began: Tick, to now: Tick) {
        for index in saves.indices where saves[index].requestedAt == began { saves[index].requestedAt = now }
    }

    /// Whether this disk has long not finished what others have on theirs.
    ///
    /// - Parameters:
    ///   - tolerance: how much longer it may take than theirs did, in milliseconds.
    ///   - isHeldByOthers: whether enough others have all entries up to one on their disks.
    mutating func areBehind(
        now: Tick, tolerance: UInt64, isHeldByOthers: (LogIndex) -> Bool
    ) -> Bool {
        for index in saves.indices where saves[index].persistedByOthersAt == nil {
            guard isHeldByOthers(saves[index].last) else { break }
            saves[index].persistedByOthersAt = now
        }
        guard let oldest = saves.first, let done = oldest.persistedByOthersAt, isHeldByOthers(oldest.last)
        else { return false }
        return now.since(done) > tolerance + done.since(oldest.requestedAt)
    }
}
