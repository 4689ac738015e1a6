// LogRegression.swift: members whose log went backwards, as after the restore of a disk image.
// Belongs here: how a leader finds one, and which votes that member withholds. Never here: sending the entries again,
// which Raft does after every new connection (Progress.swift).
// Why: an entry is committed because a majority has it. A member that lost it could elect a leader that lacks it too.

internal import Raft

/// Committed entries that a member acknowledged and no longer has.
struct LostEntries: Equatable, Sendable {
    let member: MemberID
    /// The last of the lost entries.
    let through: EntryID
}

/// Tracks peers' acknowledgements on a leader, and any loss of entries that a leader reported to this member.
struct LogRegression {
    /// The newest acknowledged entry of each member, among those that this member created as a leader.
    private var acknowledged: [(member: MemberID, entry: EntryID)] = []
    /// The members that have yet to get lost entries back.
    private(set) var lost: [LostEntries] = []
    /// The last committed entry that this member is known to have acknowledged, even if its log no longer has it.
    private var floor = EntryID.zero

    // MARK: the leader

    /// Notes an acknowledgement; true if the member has its lost entries back with it.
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

    /// Compares the log of a member that connects with what it acknowledged; returns a loss that is new.
    ///
    /// Only committed entries count: a later leader may have truncated any other.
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

    /// Takes a leader's report of this member's loss; true if it is new, and the log still lacks the entries.
    mutating func learn(lostThrough entry: EntryID, ownLast: EntryID) -> Bool {
        guard !floor.isAtLeastAsUpToDate(as: entry) else { return false }
        floor = entry
        return !ownLast.isAtLeastAsUpToDate(as: entry)
    }

    /// Whether Raft may process a message; this member must not help elect a candidate that lacks the lost entries.
    ///
    /// The member would make the same decision if it still had the entries.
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
