// Input.swift: the events that drive a node.
// Belongs here: the events. Never here: handling them (RaftNode.swift), the resulting actions (Effects.swift).

/// An event that drives a node.
public enum Input: Equatable, Sendable {
    /// One tick of the caller's clock has passed; all timeouts are counted in ticks.
    case tick
    /// Campaign immediately, without waiting for the election timeout.
    case campaign
    /// A message arrived; the caller has authenticated its sender.
    case received(Message)
    /// Append these payloads to the log as consecutive entries.
    case propose([[UInt8]])
    /// Change to this configuration, which must be a valid successor of the current one.
    ///
    /// The caller's opaque payload is stored in the same entry, after the configuration.
    case proposeMembership(Membership, payload: [UInt8])
    /// Transfer leadership to a voter, after bringing its log up to date.
    case transferLeadership(to: MemberID)
    /// This save and all earlier ones are durable.
    case saved(SaveNumber)
    /// Request the index that a linearizable read must wait for.
    ///
    /// Set `mayWait` if followers are about to request read indexes too: the leader then sends no heartbeats, and
    /// counts their next requests as acknowledgments. Send `.hurryReads` if that takes too long.
    case readIndex(ReadContext, mayWait: Bool = false)
    /// Send heartbeats now for the reads that were requested with `mayWait`.
    case hurryReads
    /// The leader of this term announced its `RaftNode.quietRound` outside of Raft messages.
    case heard(ReadRound, in: Term)
    /// The state machine has applied all entries through this index.
    case applied(through: LogIndex)
    /// The caller removed the entries through this index, all of them applied, from its log on disk.
    case compacted(through: LogIndex)
    /// The response to `Effects.needEntries`: the entries that follow `after`; empty if they are unavailable.
    case loaded([Entry], after: EntryID, for: MemberID)
    /// A snapshot replaced the state machine, and the log on disk is now empty.
    ///
    /// Valid only if `RaftNode.needsSnapshot` returned true for this snapshot, with no other input since.
    case installed(snapshot: EntryID, membership: Membership)
    /// The connection to this member broke, which hints that it may have failed.
    case peerDisconnected(MemberID)
}
