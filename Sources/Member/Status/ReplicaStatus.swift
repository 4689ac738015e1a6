// ReplicaStatus.swift: the replica's values outside Raft, for other threads.
// Belongs here: what `Replica` itself writes. Never here: what its parts write (PartStatuses.swift).

internal import Storage
internal import Synchronization

/// The identity of this member's data, and its load; written by `Replica`.
package final class ReplicaStatus: Sendable {
    private let atomicIncarnation = Atomic<UInt64>(0)
    private let atomicPending = Atomic<Int>(0)
    private let atomicLeases = Atomic<Int>(0)
    private let atomicAcceptedFormat = Atomic<UInt8>(1)
    private let atomicWritesMostlyBases = Atomic(false)

    /// The cluster incarnation of this member's data (`MetaTable.Name.incarnation`); 0 if not yet known.
    ///
    /// `HostedMember` sets the initial value.
    package internal(set) var incarnation: UInt64 {
        get { atomicIncarnation.load(ordering: .relaxed) }
        set { atomicIncarnation.store(newValue, ordering: .relaxed) }
    }

    /// Returns whether an incarnation matches this member's; 0, meaning unknown, matches any incarnation.
    package func isSameIncarnation(_ other: UInt64) -> Bool {
        let own = incarnation
        return other == own || other == 0 || own == 0
    }

    /// The newest format that this member allows the cluster to use.
    var acceptedFormat: StoreFormat {
        get { StoreFormat(version: atomicAcceptedFormat.load(ordering: .relaxed)) }
        set { atomicAcceptedFormat.store(newValue.version, ordering: .relaxed) }
    }

    /// Requests of this member's own clients that wait for their commit, here or at the leader.
    package internal(set) var pendingProposals: Int {
        get { atomicPending.load(ordering: .relaxed) }
        set { atomicPending.store(newValue, ordering: .relaxed) }
    }

    /// Whether most of the large values that this member last wrote as leader were stored in full, not as deltas.
    var writesMostlyBases: Bool {
        get { atomicWritesMostlyBases.load(ordering: .relaxed) }
        set { atomicWritesMostlyBases.store(newValue, ordering: .relaxed) }
    }

    /// The number of leases when this member last proposed a batch; 0 if it has not led since startup.
    package internal(set) var leases: Int {
        get { atomicLeases.load(ordering: .relaxed) }
        set { atomicLeases.store(newValue, ordering: .relaxed) }
    }
}
