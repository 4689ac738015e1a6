// HardState.swift: the state that a member persists besides its log.
// Belongs here: the record. Never here: when it changes (RaftNode+Election.swift, RaftNode+Follower.swift).
// Source: Raft paper figure 2, "Persistent state on all servers".

/// The state that a member persists besides its log.
public struct HardState: Equatable, Sendable {
    /// The latest term the member has seen; never decreases.
    public var term: Term

    /// The candidate the member voted for in `term`, if any; set once in a term.
    public var vote: MemberID?

    /// An index that is known to be committed; it may lag behind the actual commit index.
    ///
    /// It lets a restarted member serve what it knew to be committed; safety does not need it.
    public var commit: LogIndex

    /// Creates a hard state; the defaults are those of a new member.
    public init(term: Term = .zero, vote: MemberID? = nil, commit: LogIndex = .zero) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }
}
