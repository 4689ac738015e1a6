// Invariants+Log.swift: checks Raft's Log Matching and Leader Append-Only properties.
// Belongs here: all appended entries, committed or not. Never here: stability of committed entries (Invariants.swift).
// Source: Raft paper figure 3 (log matching, leader append-only) and section 5.3.

import Raft

@testable import Member

/// Every entry ever seen in any member's log.
struct KnownEntries {
    private struct Known {
        /// The term of the preceding entry.
        let previous: Term
        let hash: UInt64
    }

    /// Never iterated, because dictionary order would break determinism.
    private var entries: [EntryID: Known] = [:]

    /// Records a log's entries after `start`; returns the first entry whose predecessor was different in another log.
    ///
    /// Comparing the predecessors' terms suffices, because earlier entries were checked when they were recorded.
    mutating func record(_ node: RaftNode, after start: LogIndex) -> EntryID? {
        var previous = node.entryID(at: start)
        while previous.index < node.last.index {
            let entry = node.entry(at: previous.index.next)
            if let known = entries[entry.id] {
                guard known.previous == previous.term else { return entry.id }
            } else {
                entries[entry.id] = Known(previous: previous.term, hash: Invariants.hash(entry))
            }
            previous = entry.id
        }
        return nil
    }

    /// Whether an entry's hash matches the first recorded copy with the same index and term.
    func isUnchanged(_ entry: Entry, hash: UInt64) -> Bool {
        entries[entry.id].map { $0.hash == hash } ?? true
    }
}

extension Invariants {
    /// Checks the entries appended since the last check.
    ///
    /// Call this before updating `Record.commit`, because it needs the commit index of the previous check.
    func checkLog(_ process: MemberProcess) {
        let machine = process.node.machine
        let previous = records[machine].end
        guard process.replica.node.last != previous else { return }
        let node = process.replica.node
        records[machine].end = node.last
        if node.last.index < previous.index { world.marks.reach(.logTruncated) }
        let isKept = node.has(previous)
        if !isKept, node.role == .leader, records[machine].leading.term == node.term.rawValue {
            world.fail(
                "leaders only append",
                "\(process.node.name) leads in term \(node.term.rawValue) and truncated or replaced entry "
                    + "\(previous.index.rawValue) of its log")
        }
        // After a truncation, only previously committed entries are known to be unchanged.
        let same = isKept ? previous.index : min(LogIndex(records[machine].commit), node.last.index)
        guard let found = known.record(node, after: max(same, node.memoryBase.index)) else {
            return
        }
        world.fail(
            "log matching",
            "entry \(found.index.rawValue) of term \(found.term.rawValue) has a different predecessor on "
                + "\(process.node.name) than where it was first seen")
    }
}

extension RaftNode {
    /// Returns the ID of an entry in memory, or of the last entry evicted from memory.
    fileprivate func entryID(at index: LogIndex) -> EntryID {
        index == memoryBase.index ? memoryBase : entry(at: index).id
    }

    /// Whether the log contains an entry; entries evicted from memory were applied, so they count as present.
    fileprivate func has(_ id: EntryID) -> Bool {
        guard id.index <= last.index else { return false }
        return id.index < memoryBase.index || entryID(at: id.index) == id
    }
}
