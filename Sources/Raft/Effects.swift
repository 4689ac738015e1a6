// Effects.swift: the actions that the caller must perform after a step.
// Belongs here: the actions and their ordering constraints. Never here: producing them (RaftNode).
// Source: Docs.docc/Raft.md is the contract in full; thesis §10.2.1 for the two lists of messages.

/// The actions that the caller must perform after a step.
///
/// `truncateAfter`, then `append`, together with `save`, must be persisted as one atomic write.
public struct Effects: Equatable, Sendable {
    /// The term, vote and commit index to persist, if they changed; a new commit index alone never causes a save.
    public var save: HardState?

    /// Remove the entries after this index from the log on disk, before writing `append`.
    public var truncateAfter: LogIndex?

    /// Entries to write at the end of the log on disk.
    public var append: [Entry] = []

    /// The number of the latest requested save, which is this step's save if `needsSave`.
    ///
    /// Pass it to `.saved` when that save and all earlier ones are durable.
    public var saveNumber = SaveNumber.restored

    /// Messages to send immediately, without waiting for a save.
    public var sendNow: [Message] = []

    /// Messages to send only once `saveNumber` is durable, even if that save is from an earlier step.
    public var sendAfterSave: [Message] = []

    /// Entries newly known to be committed, to be applied in order.
    ///
    /// They may not be on this member's disk yet; a checkpoint must wait until they are.
    public var committed: Range<LogIndex>?

    /// Reads that may be served once their index is applied.
    public var readStates: [ReadState] = []

    /// Reads that got no read index; retry them with a new context.
    public var readsFailed: [ReadContext] = []

    /// The change of leader in this step, if any.
    public var leadership: LeadershipChange?

    /// The outcome of this step's `.propose` or `.proposeMembership`.
    public var proposal: ProposalOutcome?

    /// Entries to read from the log on disk for lagging members; return them with `.loaded`.
    public var needEntries: [EntriesRequest] = []

    /// Members that need entries which are already compacted; the node sends them a snapshot offer.
    ///
    /// Repeated once per heartbeat while the condition holds.
    public var needSnapshot: [MemberID] = []

    /// The leader's notice that this member can catch up only from a snapshot.
    ///
    /// Repeated once per heartbeat while the condition holds; report the installed snapshot with `.installed`.
    public var snapshotOffered: SnapshotOffer?

    /// The current configuration, if this step changed it.
    ///
    /// A configuration takes effect when it is appended, committed or not; truncating the log reverts it.
    public var membership: Membership?

    /// Whether the leader may now leave the joint configuration, by proposing `RaftNode.membership.left`.
    ///
    /// Repeated once per heartbeat until that proposal is in the log.
    public var mayLeaveJoint = false

    /// Why a leadership transfer failed; success is reported through `leadership`.
    public var transfer: TransferOutcome?

    /// The members whose missing responses made this leader step down.
    ///
    /// They may still receive its messages. Tell them that this member has stepped down, so that they pass
    /// `Input.peerDisconnected`. Closing their connections does that too, but is safe only if new ones can be opened.
    public var unresponsive: [MemberID] = []

    /// Creates empty effects.
    public init() {}

    /// Whether this step requests a new save, numbered `saveNumber`.
    public var needsSave: Bool { save != nil || truncateAfter != nil || !append.isEmpty }
}

/// The outcome of a proposal.
public enum ProposalOutcome: Equatable, Sendable {
    /// Appended to the leader's log starting at `first`; it is committed only if that index commits with this ID.
    case accepted(first: EntryID)
    /// The proposal was not appended and will never be committed.
    case rejected(ProposalRejection)
}

/// Why a proposal was rejected.
public enum ProposalRejection: Equatable, Sendable {
    /// This member is not the leader; `leader` is, if known.
    case notLeader(leader: MemberID?)
    /// Too many bytes are uncommitted (`Limits.uncommittedBytesMax`).
    case tooMuchUncommitted
    /// Too many bytes are committed but not applied (`Limits.unappliedBytesMax`).
    case tooMuchUnapplied
    /// A leadership transfer is in progress; retry on the new leader, or here after `.aborted`.
    case transferUnderway(to: MemberID)
    /// An earlier membership change is uncommitted or still in its joint phase.
    case membershipChangeUnderway
    /// The proposed configuration cannot follow the current one.
    case invalidMembership(Membership.Problem)
    /// No entry of the leader's own term is committed yet: a change might overlap an older one.
    case leaderHasNotCommitted
}

/// Why a leadership transfer failed.
public enum TransferOutcome: Equatable, Sendable {
    /// The transfer was not started.
    case refused(TransferRefusal)
    /// The target disconnected, or did not become leader in time; proposals are accepted again.
    case aborted(to: MemberID)
}

/// Why a leadership transfer cannot start.
public enum TransferRefusal: Equatable, Sendable {
    /// This member is not the leader; `leader` is, if known.
    case notLeader(leader: MemberID?)
    /// The target is already the leader.
    case leadsAlready
    /// The target is not a voter, or will not be one when the joint phase ends.
    case notVoter
    /// The target has not responded recently.
    case notActive
    /// A transfer to another member is in progress.
    case transferUnderway(to: MemberID)
}

/// A change of leader, as seen by this member.
public enum LeadershipChange: Equatable, Sendable {
    /// This member became the leader and has appended its no-op entry.
    case becameLeader(Term)
    /// This member is no longer the leader; its uncommitted proposals may still commit, or be lost.
    case steppedDown(term: Term, leader: MemberID?)
    /// Another member is the leader in this term, or the leader is unknown (nil).
    case leaderKnown(term: Term, leader: MemberID?)
}

/// An index that a linearizable read must wait for.
public struct ReadState: Equatable, Sendable {
    /// The context of `.readIndex`.
    public var context: ReadContext
    /// The read may be served once this index is applied.
    public var index: LogIndex

    /// Pairs a context with its index.
    public init(context: ReadContext, index: LogIndex) {
        self.context = context
        self.index = index
    }
}

/// A notice that a lagging member must fetch a snapshot, because the entries it needs are compacted.
public struct SnapshotOffer: Equatable, Sendable {
    /// The leader that made the offer; the snapshot may be fetched from any member.
    public var from: MemberID
    /// The minimum index that the snapshot must include for log replication to resume after it.
    public var reaching: LogIndex

    /// Makes an offer.
    public init(from: MemberID, reaching: LogIndex) {
        self.from = from
        self.reaching = reaching
    }
}

/// A request for entries that a lagging member needs and `RaftNode` no longer holds in memory.
public struct EntriesRequest: Equatable, Sendable {
    /// The member that needs the entries.
    public var member: MemberID
    /// The first entry needed; pass its predecessor's ID to `.loaded(_:after:for:)`, even if that entry is compacted.
    public var from: LogIndex
    /// The last entry to load; the node has the later ones in memory.
    public var through: LogIndex
    /// The size limit in bytes; load at least one entry even if it is larger.
    public var bytesMax: Int

    /// Makes a request.
    public init(member: MemberID, from: LogIndex, through: LogIndex, bytesMax: Int) {
        self.member = member
        self.from = from
        self.through = through
        self.bytesMax = bytesMax
    }
}
