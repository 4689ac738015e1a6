// CoreDisk.swift: a member's disk, as far as the consensus core knows of it.
// Belongs here: what waits, what is being written, what lasts. Never here: how long it takes (CoreWorld.swift).

import Raft

/// One disk: it writes one thing at a time, and all that came meanwhile at once.
struct CoreDisk {
    private struct Write {
        var truncateAfter: LogIndex?
        var append: [Entry]
        var state: HardState?
        var number: SaveNumber
    }

    /// What lasts.
    private(set) var hardState = HardState()
    private(set) var entries: [Entry] = []

    private var waiting: [Write] = []
    private var inFlight: [Write] = []
    /// Messages that may leave once their save lasts.
    private var held: [(number: SaveNumber, message: Message)] = []

    /// Takes what a step asks for.
    mutating func enqueue(_ effects: Effects) {
        if effects.needsSave {
            waiting.append(
                Write(
                    truncateAfter: effects.truncateAfter, append: effects.append,
                    state: effects.save, number: effects.saveNumber))
        }
        for message in effects.sendAfterSave { held.append((effects.saveNumber, message)) }
    }

    /// Begins to write all that waits; false if there is nothing, or the disk is busy.
    mutating func begin() -> Bool {
        guard inFlight.isEmpty, !waiting.isEmpty else { return false }
        swap(&inFlight, &waiting)
        return true
    }

    /// Ends the write that is under way: which save lasts, and what may leave.
    mutating func finish() -> (number: SaveNumber, messages: [Message])? {
        guard let last = inFlight.last else { return nil }
        for write in inFlight {
            if let kept = write.truncateAfter {
                while let entry = entries.last, entry.id.index > kept { entries.removeLast() }
            }
            entries += write.append
            if let state = write.state { hardState = state }
        }
        inFlight = []
        let messages = held.prefix { $0.number <= last.number }.map(\.message)
        held.removeFirst(messages.count)
        return (last.number, messages)
    }

    /// Loses what does not last.
    mutating func crash() {
        waiting = []
        inFlight = []
        held = []
    }
}
