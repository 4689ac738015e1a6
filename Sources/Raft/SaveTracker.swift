// SaveTracker.swift: tracks how much of the log is durable.
// Belongs here: issued and completed saves. Never here: the content of a save (Effects.swift).
// Invariant: a completed save does not count for entries that were truncated after it was issued.
//
//   issue(through:)    queues a save
//   complete(_:)       removes completed saves from the queue
//   truncate(after:)   lowers the index that queued and completed saves cover
//   replace(through:)  truncates too, and continues after a snapshot

struct SaveTracker: Sendable {
    private struct Pending: Sendable {
        var number: SaveNumber
        /// The last log index that the save covers; lowered by later truncations.
        var through: LogIndex
    }

    private(set) var issued = SaveNumber.restored

    private(set) var completed = SaveNumber.restored

    /// The last index that is on disk and that no pending save overwrites.
    private(set) var durable: LogIndex

    private var pending: [Pending] = []

    init(durable: LogIndex) { self.durable = durable }

    mutating func issue(through last: LogIndex) -> SaveNumber {
        issued = issued.next
        pending.append(Pending(number: issued, through: last))
        return issued
    }

    mutating func truncate(after index: LogIndex) {
        #if SIMULATION
            if RaftBug.durableNotLowered.isPlanted { return }
        #endif
        durable = min(durable, index)
        for position in pending.indices {
            pending[position].through = min(pending[position].through, index)
        }
    }

    /// Records that a snapshot through `index` replaced the log on disk.
    mutating func replace(through index: LogIndex) {
        truncate(after: index)
        durable = index
    }

    mutating func complete(_ number: SaveNumber) {
        precondition(
            number <= issued, "save \(number.rawValue) was never asked for, only \(issued.rawValue)"
        )
        guard number > completed else { return }
        completed = number
        var finished = 0
        while finished < pending.count, pending[finished].number <= number {
            durable = max(durable, pending[finished].through)
            finished += 1
        }
        pending.removeFirst(finished)
    }
}
