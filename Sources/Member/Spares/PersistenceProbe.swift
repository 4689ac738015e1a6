// PersistenceProbe.swift: finds out which members can persist a log entry now.
// Belongs here: the probe's entry and its age. Never here: whose acknowledgments a change needs (VoteManager.swift).
// Why: in a quiet cluster, a member with a hung disk looks healthy until its next write.

internal import Etcd
internal import Raft

struct PersistenceProbe {
    enum Result {
        case passed
        /// The leader has to append an entry; any will do.
        case needsEntry
        case pending
    }

    private var latest: (entry: EntryID, began: Tick)?

    /// Evaluates the latest probe, or begins a new one.
    ///
    /// - Parameters:
    ///   - lifetime: for how many milliseconds after its start a probe proves anything.
    ///   - isEnough: decides by a function that tells whether a member has persisted the probe's entry.
    mutating func check(
        on node: RaftNode, now: Tick, lifetime: UInt64, isEnough: ((MemberID) -> Bool) -> Bool
    ) -> Result {
        if let (entry, began) = latest, entry.term == node.term {
            guard node.last.index >= entry.index else { return .needsEntry }
            guard isEnough({ node.persistedIndex(of: $0) >= entry.index }) else { return .pending }
            if now.since(began) <= lifetime { return .passed }
        }
        latest = (EntryID(term: node.term, index: node.last.index.next), now)
        return .needsEntry
    }
}

extension RaftNode {
    /// The last entry that this leader knows to be on a member's disk.
    func persistedIndex(of member: MemberID) -> LogIndex {
        member == id ? durable : progress(of: member)?.match ?? .zero
    }
}
