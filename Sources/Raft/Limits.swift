// Limits.swift: the limits of a Raft node and the memory use that they imply.
// Belongs here: the numbers. Never here: enforcing them, which is done where each limit is checked.

/// The bounds of what a node holds and sends, in bytes unless the name says otherwise.
///
/// A node holds at most about `retainedBytesMax + unappliedBytesMax + uncommittedBytesMax` of entries; each bound may
/// be exceeded by one proposal. With the defaults that is 144 MiB, reached only if both committing and applying stall.
/// A leader also holds up to `inflightAppendsMax` small records per member.
public struct Limits: Equatable, Sendable {
    /// The entry bytes in one append message; one entry is always sent, however large.
    ///
    /// 1 MiB takes 10 ms on a gigabit link: enough to keep the link busy, and cheap to resend.
    public var appendBytesMax = 1 << 20

    /// Bytes sent to a member and not yet acknowledged: 16 full messages.
    public var inflightBytesMax = 16 << 20

    /// Messages sent to a member and not yet acknowledged.
    public var inflightAppendsMax = 256

    /// Bytes proposed and not yet committed; above this limit, proposals are rejected.
    public var uncommittedBytesMax = 64 << 20

    /// Bytes committed and not yet applied; above this limit, proposals are rejected and appends are dropped.
    public var unappliedBytesMax = 64 << 20

    /// Bytes of applied entries kept in memory for slightly lagging members: one full in-flight window.
    ///
    /// A sole voter without learners keeps none. Older entries are read from disk.
    public var retainedBytesMax = 16 << 20

    /// The number of reads (40 bytes each) that may wait for a heartbeat round; further reads fail immediately.
    public var pendingReadsMax = 16_384

    /// Creates the default limits.
    public init() {}
}
