// Message.swift: the Raft messages that members exchange.
// Belongs here: the messages and their guarantees. Never here: wire encoding (Transport).
// Source: Raft paper figure 2; thesis §3.10 (transfer), §6.4 (reads) and §9.6 (pre-vote).

/// A Raft message from one member to another.
public struct Message: Equatable, Sendable {
    /// The sender.
    public var from: MemberID

    /// The recipient.
    public var to: MemberID

    /// The sender's term; in a pre-vote request or grant, the term that the candidate would start.
    public var term: Term

    /// The message's type and contents.
    public var body: Body

    /// Makes a message.
    public init(from: MemberID, to: MemberID, term: Term, body: Body) {
        self.from = from
        self.to = to
        self.term = term
        self.body = body
    }

    /// The type and contents of a message.
    ///
    /// Responses keep the suffix `Answer`: renaming a case would break exhaustive switches in other packages.
    public enum Body: Equatable, Sendable {
        /// Asks, without commitment, whether the recipient would vote for the sender, whose log ends with `last`.
        case preVoteRequest(last: EntryID)
        /// The response to a pre-vote request.
        case preVoteAnswer(granted: Bool)
        /// Requests a vote for the sender, whose log ends with `last`.
        ///
        /// `isTransfer` means that the leader asked the sender to campaign, so members with a live leader may vote too.
        case voteRequest(last: EntryID, isTransfer: Bool = false)
        /// The response to a vote request, sent once the vote is durable.
        case voteAnswer(granted: Bool)
        /// The leader's entries after `previous`, and its commit index.
        case append(previous: EntryID, entries: [Entry], commit: LogIndex)
        /// Announces that the previously sent entry `last` is committed; needs no response.
        ///
        /// A follower that lacks this entry has lost a message; the leader will resend the entry with the commit index.
        case committed(last: EntryID)
        /// The sender's log matches the leader's through `match`, and is durable that far.
        case appendAccepted(match: LogIndex)
        /// The sender has no entry that matches `previous`.
        ///
        /// `hint` is the sender's last entry with no higher index or term than `previous`; the leader can skip all
        /// later entries.
        case appendRejected(previous: LogIndex, hint: EntryID)
        /// A leader's heartbeat; `commit` never exceeds the index that the recipient has acknowledged.
        ///
        /// A heartbeat with round zero needs no response.
        case heartbeat(commit: LogIndex, round: ReadRound)
        /// Confirms that the sender followed this leader when it received the heartbeat of `round`.
        ///
        /// With round zero, it confirms nothing: it is a keepalive, or tells a stale leader the current term.
        case heartbeatAnswer(round: ReadRound)
        /// A member asks the leader for a read index.
        ///
        /// `heard` acknowledges the newest read round that the sender has seen in this term.
        case readIndexRequest(context: ReadContext, heard: ReadRound = .zero)
        /// The leader's response; `index` is nil if it could not confirm its leadership or has too many pending reads.
        ///
        /// `round`, if not zero, is a pending read round for the recipient to acknowledge in its next request.
        case readIndexAnswer(context: ReadContext, index: LogIndex?, round: ReadRound = .zero)
        /// Asks the recipient to campaign at once; sent by a leader that transfers leadership or steps down.
        case timeoutNow
        /// The leader has compacted its log through the committed entry `last`; a recipient without it needs a
        /// snapshot.
        case snapshotOffer(last: EntryID)
    }
}

extension Message {
    /// Whether this message makes an unsent earlier message to the same member redundant.
    ///
    /// Dropping a message is always safe. An append above 16 KiB does not supersede a commit notice, because the member
    /// would learn of the commit only once the whole append had arrived.
    public func supersedes(_ earlier: Message) -> Bool {
        guard to == earlier.to, from == earlier.from, term == earlier.term else { return false }
        return switch (earlier.body, body) {
        case (.appendAccepted(let old), .appendAccepted(let new)): old <= new
        case (.committed(let old), .committed(let new)): old.index <= new.index
        case (.committed(let old), .append(let previous, let entries, let commit)):
            old.index <= min(previous.index, commit)
                && entries.reduce(0) { $0 + $1.byteCount } <= 16 << 10
        default: false
        }
    }
}
