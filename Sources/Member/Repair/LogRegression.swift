// LogRegression.swift: members whose log went backwards, as after the restore of a disk image.
// Belongs here: how a leader detects such a member, and which votes that member withholds. Never here: resending the
// entries, which Raft does after every new connection (Progress.swift).
// Why: a commit relies on a majority keeping the entry. A member that lost it could help elect a leader lacking it.

internal import Raft

/// Committed entries that a member acknowledged and no longer has.
struct LostEntries: Equatable, Sendable {
    let member: MemberID
    /// The last of the lost entries.
    let through: EntryID
}

/// Tracks peers' acknowledgements on a leader, and any loss of entries that a leader reported to this member.
struct LogRegression {
    /// The newest entry that each peer has acknowledged, among the entries that this member created as leader.
    private var acknowledged: [(member: MemberID, entry: EntryID)] = []
    /// The losses that the affected members have not yet recovered from.
    private(set) var lost: [LostEntries] = []
    /// The last entry that a leader reported as lost from this member's log; votes are cast as if the log had it.
    private var floor = EntryID.zero

    // MARK: the leader

    /// Records an acknowledgement; returns true if it shows that the member has recovered all its lost entries.
    mutating func note(_ entry: EntryID, acknowledgedBy member: MemberID) -> Bool {
        if let position = acknowledged.firstIndex(where: { $0.member == member }) {
            if entry.isAtLeastAsUpToDate(as: acknowledged[position].entry) {
                acknowledged[position].entry = entry
            }
        } else {
            acknowledged.append((member, entry))
        }
        let position = lost.firstIndex { $0.member == member && $0.through.index <= entry.index }
        guard let position else { return false }
        lost.remove(at: position)
        return true
    }

    /// Compares a connecting member's last index with what it acknowledged earlier; returns a newly detected loss.
    ///
    /// Only committed entries count as lost, because a later leader may legitimately have truncated uncommitted ones.
    ///
    /// - Parameter committed: the last committed entry, which is of this leader's term.
    mutating func check(_ member: MemberID, endsAt last: LogIndex, committed: EntryID)
        -> LostEntries?
    {
        #if SIMULATION
            if PeerBug.lostEntriesUnnoticed.isPlanted { return nil }
        #endif
        guard let entry = acknowledged.first(where: { $0.member == member })?.entry,
            entry.term == committed.term
        else { return nil }
        let through = entry.index < committed.index ? entry : committed
        guard last < through.index, !lost.contains(where: { $0.member == member }) else {
            return nil
        }
        let found = LostEntries(member: member, through: through)
        lost.append(found)
        return found
    }

    /// Forgets members that were removed.
    mutating func keep(only members: [MemberID]) {
        acknowledged.removeAll { !members.contains($0.member) }
        lost.removeAll { !members.contains($0.member) }
    }

    // MARK: the member that lost entries

    /// Records a leader's report that this member lost entries; true if the report is new and the log still lacks them.
    mutating func learn(lostThrough entry: EntryID, ownLast: EntryID) -> Bool {
        guard !floor.isAtLeastAsUpToDate(as: entry) else { return false }
        floor = entry
        return !ownLast.isAtLeastAsUpToDate(as: entry)
    }

    /// Whether Raft may process a message.
    ///
    /// This member must not help elect a candidate that lacks the lost entries. So it ignores vote requests from such
    /// candidates, and ignores votes for itself until it has the entries again.
    func allows(_ body: Message.Body, ownLast: EntryID) -> Bool {
        #if SIMULATION
            if PeerBug.lostEntriesVote.isPlanted { return true }
        #endif
        return switch body {
        case .preVoteRequest(let last), .voteRequest(let last, _):
            last.isAtLeastAsUpToDate(as: floor)
        case .preVoteAnswer(granted: true), .voteAnswer(granted: true):
            ownLast.isAtLeastAsUpToDate(as: floor)
        default: true
        }
    }
}
