// SharedStatus.swift: a member's status values that any thread may read, grouped by their writers.
// Belongs here: values that combine groups. Never here: values that must be consistent (use a read transaction).

package import Raft
internal import Synchronization

/// All groups of status values; code that needs only one group takes that instead.
package final class SharedStatus: Sendable {
    package let raft: RaftStatus
    package let replica = ReplicaStatus()
    package let published = PublishedStatus()
    package let appends = AppendStatus()
    package let saves = SaveStatus()
    package let members = MembershipStatus()
    package let resources = ResourceStatus()
    package let corruption = CorruptionStatus()
    let regression = RegressionStatus()
    let transfer = TransferStatus()
    package let assessment = AssessmentStatus()
    package let handshake = HandshakeStatus()
    package let peers = PeerStatus()
    package let threads = ThreadStatus()
    package let requests = RequestCounts()
    package let waiters = PublishWaiters()
    package let counts = LoopCounts()
    package let relay = RelayStatus()
    package let settings = SettingsStatus()
    /// The leases that event loops may renew without the replica.
    package let sharedLeases = SharedLeases()
    /// Which forwarded requests each entry holds; written on the replica's loop, and attached to messages by the host.
    let receipts = Mutex(ReceiptTable())

    package init() { raft = RaftStatus(sharedLeases) }

    /// The replica's last assessment, with what other threads have found since: it may be hung, or asleep.
    package var health: MemberHealth {
        var health = assessment.health
        if health.state.serves, relay.condition.isUnavailable { health.state = .cannotRelay }
        if threads.hungLoop != nil { health.state = .hung }
        if threads.isReplicaBlocked { health = MemberHealth(state: .hung, turnsClientsAway: true) }
        return health
    }

    /// The sender metadata that is attached to this member's messages.
    package var stamp: SenderStamp {
        SenderStamp(
            incarnation: replica.incarnation, isDiskFull: resources.isDiskFull,
            acceptedFormat: replica.acceptedFormat,
            hasLongReader: resources.hasLongReader)
    }

    /// The sender metadata for one message, with receipts for its entries and a note if its receiver has lost entries.
    package func stamp(for message: Message) -> SenderStamp {
        var stamp = stamp
        switch message.body {
        case .append(_, let entries, _) where !entries.isEmpty:
            stamp.receipts = receipts.withLock { $0.receipts(of: entries) }
        case .heartbeat, .preVoteRequest, .preVoteAnswer, .voteRequest:
            stamp.capacity = resources.capacity
        case .heartbeatAnswer, .voteAnswer:
            stamp.capacity = resources.capacity
            stamp.candidacy = transfer.candidacy
        case .timeoutNow: stamp.transferCause = transfer.transferCause
        default: break
        }
        stamp.lostThrough = regression.lostThrough(of: message.to)
        return stamp
    }
}
