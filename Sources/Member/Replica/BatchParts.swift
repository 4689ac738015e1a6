// BatchParts.swift: a batch that is too large for one log entry spans several, and takes effect only with the last.
// Belongs here: which entries are applied, and when. Never here: splitting (PageStore+Write.swift).
// Source: Replication.md, "Large batches". A batch's parts are proposed together, so they are consecutive entries of
// one term. If the leader fails, some parts can commit without the last one. Every member then discards those parts
// when it reaches the first entry of a later term.

internal import Etcd
package import Raft
internal import Storage

/// Consumes log entries in order, and buffers the parts of a batch until the batch is complete.
struct BatchParts {
    /// The parts of a batch whose last entry has not arrived yet.
    private(set) var held: [Entry] = []

    /// Returns the buffered parts to apply before `entry`, usually none; nil if `entry` is buffered to await more.
    mutating func add(_ entry: Entry) -> [Entry]? {
        var isAbandoned = held.last.map { $0.id.term != entry.id.term } ?? false
        #if SIMULATION
            if ServerBug.abandonedPartsApplied.isPlanted { isAbandoned = false }
        #endif
        if isAbandoned { held = [] }
        guard !entry.isContinued else {
            held.append(entry)
            return nil
        }
        defer { held = [] }
        return held
    }
}

extension Entry {
    /// Whether the entry is a part of a split batch other than the last.
    package var isContinued: Bool {
        #if SIMULATION
            if ServerBug.partPublished.isPlanted { return false }
        #endif
        return kind == .normal && PageStore.isContinued(entryPayload: payload)
    }
}
