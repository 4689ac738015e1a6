// CoreDisk.swift: a model of a member's disk, holding only Raft's persistent state.
// Belongs here: queued, in-flight and durable writes. Never here: disk latency (CoreWorld.swift).

import Raft

/// A disk with one write in flight; saves that arrive meanwhile are batched into the next write.
struct CoreDisk {
    private struct Write {
        var truncateAfter: LogIndex?
        var append: [Entry]
        var state: HardState?
        var number: SaveNumber
    }

    /// The durable state, which survives a crash.
    private(set) var hardState = HardState()
    private(set) var entries: [Entry] = []

    private var waiting: [Write] = []
    private var inFlight: [Write] = []
    /// Messages that must not be sent until their save is durable.
    private var held: [(number: SaveNumber, message: Message)] = []

    /// Queues the save of a Raft step, and holds the messages that depend on it.
    mutating func enqueue(_ effects: Effects) {
        if effects.needsSave {
            waiting.append(
                Write(
                    truncateAfter: effects.truncateAfter, append: effects.append,
                    state: effects.save, number: effects.saveNumber))
        }
        for message in effects.sendAfterSave { held.append((effects.saveNumber, message)) }
    }

    /// Starts writing all queued saves; returns false if there are none or the disk is busy.
    mutating func begin() -> Bool {
        guard inFlight.isEmpty, !waiting.isEmpty else { return false }
        swap(&inFlight, &waiting)
        return true
    }

    /// Completes the write in flight; returns the last durable save and the messages that may now be sent.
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

    /// Discards everything that is not durable.
    mutating func crash() {
        waiting = []
        inFlight = []
        held = []
    }
}
