// PendingSaves.swift: log writes that are not yet durable, and the messages that wait for them.
// Belongs here: their order, and detecting a slow local disk. Never here: writing (LogSaver.swift).
// Source: Architecture.md, "Invariants", 2: a vote, a term or an acknowledgement leaves only after it is on disk.

internal import Etcd
internal import Raft
internal import Storage

/// The log writes in progress, oldest first.
struct PendingSaves {
    struct Save {
        let ticket: LogTicket
        let number: SaveNumber
        /// The size of the saved entries.
        let byteCount: Int
        /// The log's last index after this save.
        let last: LogIndex
        fileprivate(set) var requestedAt: Tick
        /// When this leader first saw that a quorum of other members had persisted these entries.
        fileprivate var persistedByOthersAt: Tick?

        init(
            ticket: LogTicket, number: SaveNumber, byteCount: Int, last: LogIndex, requestedAt: Tick
        ) {
            self.ticket = ticket
            self.number = number
            self.last = last
            self.byteCount = byteCount
            self.requestedAt = requestedAt
        }
    }

    /// The size of unsaved entries at which no more may be added.
    var bytesMax = ReplicaLimits.bytesInFlightMax
    /// When the log must start the saves that wait to share an fsync; nil if none waits.
    var delayedUntil: Tick?
    private var saves: [Save] = []
    private var held: [(number: SaveNumber, messages: [Message])] = []

    var isEmpty: Bool { saves.isEmpty }
    var count: Int { saves.count }
    var holdsMessages: Bool { !held.isEmpty }
    var byteCount: Int { saves.reduce(0) { $0 + $1.byteCount } }
    /// Whether unsaved entries have reached their limit; they can pile up while a quorum commits without this disk.
    var isFull: Bool { byteCount >= bytesMax }
    var oldestRequestedAt: Tick? { saves.first?.requestedAt }
    var newestRequestedAt: Tick? { saves.last?.requestedAt }

    mutating func add(_ save: Save) { saves.append(save) }

    /// Holds messages until a save is durable; if it already is, the next completed save releases them.
    mutating func hold(_ messages: [Message], until number: SaveNumber) {
        held.append((number, messages))
    }

    /// Removes the saves that are durable through `ticket`; returns the number of the last, or nil if there is none.
    mutating func finish(through ticket: LogTicket) -> SaveNumber? {
        var count = 0
        while count < saves.count, saves[count].ticket <= ticket { count += 1 }
        guard count > 0 else { return nil }
        defer { saves.removeFirst(count) }
        return saves[count - 1].number
    }

    /// Takes the oldest group of held messages if it waits for save `number` or an earlier one.
    mutating func takeMessages(through number: SaveNumber) -> [Message]? {
        guard let first = held.first, first.number <= number else { return nil }
        return held.removeFirst().messages
    }

    /// Moves `requestedAt` of a long turn's saves to the turn's end, so that the turn does not count as disk latency.
    mutating func compensateForStall(from began: Tick, to now: Tick) {
        for index in saves.indices where saves[index].requestedAt == began {
            saves[index].requestedAt = now
        }
    }

    /// Whether the local disk is much slower than the other members' disks at persisting the oldest save.
    ///
    /// - Parameters:
    ///   - tolerance: the extra milliseconds allowed beyond twice the time that the other members took.
    ///   - isHeldByOthers: whether enough other members have persisted all entries through an index.
    mutating func isLaggingBehindPeers(
        now: Tick, tolerance: UInt64, isHeldByOthers: (LogIndex) -> Bool
    ) -> Bool {
        for index in saves.indices where saves[index].persistedByOthersAt == nil {
            guard isHeldByOthers(saves[index].last) else { break }
            saves[index].persistedByOthersAt = now
        }
        guard let oldest = saves.first, let done = oldest.persistedByOthersAt,
            isHeldByOthers(oldest.last)
        else { return false }
        return now.since(done) > tolerance + done.since(oldest.requestedAt)
    }
}
