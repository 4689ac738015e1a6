// Invariants+Log.swift: logs that are alike in one entry are alike before it, and a leader's log only grows.
// Belongs here: what logs get, committed or not. Never here: that committed entries stay (Invariants.swift).
// Source: Raft paper figure 3 (log matching, leader append-only) and section 5.3.

import Raft

@testable import Member

/// Every entry that any log has had.
struct KnownEntries {
    private struct Known {
        /// The term of the entry before it.
        let previous: Term
        let hash: UInt64
    }

    /// Looked up only.
    private var entries: [EntryID: Known] = [:]

    /// Takes what a log has behind a place; returns the first entry that some log has behind another one.
    ///
    /// To compare the terms before both is enough: what comes before these was compared when it came.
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

    /// Whether an entry is what the first log got that had it.
    func isUnchanged(_ entry: Entry, hash: UInt64) -> Bool {
        entries[entry.id].map { $0.hash == hash } ?? true
    }
}

extension Invariants {
    /// Looks at what a member's log has got since the last look; its record still has the commit index of then.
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
        // Behind a cut only what was committed before is known to be as it was.
        let same = isKept ? previous.index : min(LogIndex(records[machine].commit), node.last.index)
        guard let found = known.record(node, after: max(same, node.memoryBase.index)) else { return }
        world.fail(
            "log matching",
            "entry \(found.index.rawValue) of term \(found.term.rawValue) has a different predecessor on "
                + "\(process.node.name) than where it was first seen")
    }
}

extension RaftNode {
    /// The ID of an entry in memory, or of the last one that is there no more.
    fileprivate func entryID(at index: LogIndex) -> EntryID {
        index == memoryBase.index ? memoryBase : entry(at: index).id
    }

    /// Whether an entry is in the log; one that is no longer in memory was applied, and so is.
    fileprivate func has(_ id: EntryID) -> Bool {
        guard id.index <= last.index else { return false }
        return id.index < memoryBase.index || entryID(at: id.index) == id
    }
}
