// HostStatuses.swift: what the code around the replica finds out about peers and threads.
// Belongs here: one type for each writer. Never here: what the replica writes.

internal import Synchronization

/// What this member's handshakes say about its origin; written by `PeerDirectory`.
package final class HandshakeStatus: Sendable {
    private let atomicMigration = Atomic<UInt64>(0)
    private let atomicHasNoInboundPeer = Atomic<Bool>(false)
    private let atomicURLUnconfirmed = Atomic<Bool>(false)

    /// Identifies the in-place migration that this member's data comes from; 0 for none (`PeerHistory.migration`).
    var migration: UInt64 {
        get { atomicMigration.load(ordering: .relaxed) }
        set { atomicMigration.store(newValue, ordering: .relaxed) }
    }

    /// Whether no member has connected to this process yet (`PeerHistory.hasNoInboundPeer`).
    var hasNoInboundPeer: Bool {
        get { atomicHasNoInboundPeer.load(ordering: .relaxed) }
        set { atomicHasNoInboundPeer.store(newValue, ordering: .relaxed) }
    }

    /// Whether `hasNoInboundPeer` holds and the member table lists none of this member's advertised peer URLs.
    package internal(set) var isURLUnconfirmed: Bool {
        get { atomicURLUnconfirmed.load(ordering: .relaxed) }
        set { atomicURLUnconfirmed.store(newValue, ordering: .relaxed) }
    }
}

/// Written by `PeerNetwork`.
package final class PeerStatus: Sendable {
    private let atomicWithoutV2 = Atomic<Bool>(false)

    /// Whether a connected member's release does not know API v2.
    package var hasMemberWithoutV2: Bool {
        get { atomicWithoutV2.load(ordering: .relaxed) }
        set { atomicWithoutV2.store(newValue, ordering: .relaxed) }
    }
}

/// Written by `Watchdog` and its `BlockageDetector`, on the main thread.
package final class ThreadStatus: Sendable {
    private let atomicHungLoop = Atomic<Int>(-1)
    private let atomicStarved = Atomic<Bool>(false)
    private let atomicReplicaBlocked = Atomic<Bool>(false)
    private let atomicReadBlocked = Atomic<Bool>(false)

    /// The first unresponsive loop, where 0 is the replica's and the rest serve clients; nil if all loops respond.
    package var hungLoop: Int? {
        get {
            let loop = atomicHungLoop.load(ordering: .relaxed)
            return loop < 0 ? nil : loop
        }
        set { atomicHungLoop.store(newValue ?? -1, ordering: .relaxed) }
    }

    package var isStarved: Bool {
        get { atomicStarved.load(ordering: .relaxed) }
        set { atomicStarved.store(newValue, ordering: .relaxed) }
    }

    /// Whether a client's read has waited for the disk for a request's timeout.
    package var isReadBlocked: Bool {
        get { atomicReadBlocked.load(ordering: .relaxed) }
        set { atomicReadBlocked.store(newValue, ordering: .relaxed) }
    }

    package var isReplicaBlocked: Bool {
        get { atomicReplicaBlocked.load(ordering: .relaxed) }
        set { atomicReplicaBlocked.store(newValue, ordering: .relaxed) }
    }
}
