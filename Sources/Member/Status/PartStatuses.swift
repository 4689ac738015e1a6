// PartStatuses.swift: what the replica's parts tell other threads.
// Belongs here: one type for each part, written on the replica's loop. Never here: decisions.

package import Etcd
internal import Raft
internal import Synchronization

/// Written by `AppendAdmission`.
package final class AppendStatus: Sendable {
    private let atomicStalled = Atomic<Bool>(false)

    /// Whether this member lacks committed entries and makes no progress.
    ///
    /// Its clients are told that there is no leader, because they would otherwise wait in vain for events and
    /// responses.
    package internal(set) var isStalled: Bool {
        get { atomicStalled.load(ordering: .relaxed) }
        set { atomicStalled.store(newValue, ordering: .relaxed) }
    }
}

/// Written by `LogSaver`.
package final class SaveStatus: Sendable {
    private let atomicOldestSave = Atomic<UInt64>(0)

    /// When the oldest unfinished log save was requested; nil if all saves have finished.
    package internal(set) var oldestSave: Tick? {
        get {
            let time = atomicOldestSave.load(ordering: .relaxed)
            return time == 0 ? nil : Tick(milliseconds: time)
        }
        set { atomicOldestSave.store(newValue?.milliseconds ?? 0, ordering: .relaxed) }
    }
}

/// Written by `MemberTracker`.
package final class MembershipStatus: Sendable {
    private let atomicDesiredSize = Atomic<Int>(0)

    /// The desired cluster size; 0 if none is set.
    package internal(set) var desiredSize: Int {
        get { atomicDesiredSize.load(ordering: .relaxed) }
        set { atomicDesiredSize.store(newValue, ordering: .relaxed) }
    }
}

/// Written by `ResourceMonitor`.
package final class ResourceStatus: Sendable {
    private let atomicDiskFull = Atomic<Bool>(false)
    private let atomicLongReader = Atomic<Bool>(false)
    private let atomicCapacity = Atomic<UInt64>(0)

    /// Whether this member's disk is too full for requests that grow the store.
    package internal(set) var isDiskFull: Bool {
        get { atomicDiskFull.load(ordering: .relaxed) }
        set { atomicDiskFull.store(newValue, ordering: .relaxed) }
    }

    /// Whether this member has a long read that bulk work would endanger (`ReaderPrecedence`).
    var hasLongReader: Bool {
        get { atomicLongReader.load(ordering: .relaxed) }
        set { atomicLongReader.store(newValue, ordering: .relaxed) }
    }

    /// This member's memory limit and free disk space; the replica sets the initial value.
    var capacity: MemberCapacity {
        get {
            let both = atomicCapacity.load(ordering: .relaxed)
            return MemberCapacity(
                memoryMebibytes: UInt32(both >> 32), diskMebibytes: UInt32(truncatingIfNeeded: both)
            )
        }
        set {
            atomicCapacity.store(
                UInt64(newValue.memoryMebibytes) << 32 | UInt64(newValue.diskMebibytes),
                ordering: .relaxed)
        }
    }
}

/// Written by `CorruptionMonitor`.
package final class CorruptionStatus: Sendable {
    private let atomicLocalCorruption = Atomic<Bool>(false)
    private let atomicReadErrors = Atomic<UInt8>(0)

    /// Whether this member's database is known to be corrupt.
    package internal(set) var hasLocalCorruption: Bool {
        get { atomicLocalCorruption.load(ordering: .relaxed) }
        set { atomicLocalCorruption.store(newValue, ordering: .relaxed) }
    }

    package internal(set) var readErrors: ReadErrors {
        get { ReadErrors(rawValue: atomicReadErrors.load(ordering: .relaxed)) ?? .absent }
        set { atomicReadErrors.store(newValue.rawValue, ordering: .relaxed) }
    }
}

/// Written by `RegressionMonitor`.
final class RegressionStatus: Sendable {
    private let atomicHasLostEntries = Atomic<Bool>(false)
    private let lostEntries = Mutex<[LostEntries]>([])

    /// Publishes which members have lost entries that they acknowledged.
    func note(lost: [LostEntries]) {
        lostEntries.withLock { $0 = lost }
        atomicHasLostEntries.store(!lost.isEmpty, ordering: .relaxed)
    }

    /// The last entry that a member has lost; zero if it has lost none.
    func lostThrough(of member: MemberID) -> EntryID {
        guard atomicHasLostEntries.load(ordering: .relaxed) else { return .zero }
        return lostEntries.withLock { $0.first { $0.member == member }?.through } ?? .zero
    }
}

/// Written by `TransferCoordinator`.
final class TransferStatus: Sendable {
    private let lockedCandidacy = Mutex(Candidacy())
    private let lockedTransferCause = Mutex(TransferCause.request)

    var candidacy: Candidacy {
        get { lockedCandidacy.withLock { $0 } }
        set { lockedCandidacy.withLock { $0 = newValue } }
    }

    /// Why this member last began a leadership transfer.
    var transferCause: TransferCause {
        get { lockedTransferCause.withLock { $0 } }
        set { lockedTransferCause.withLock { $0 = newValue } }
    }
}

/// Written by `HealthMonitor`.
package final class AssessmentStatus: Sendable {
    private let atomicMayDivert = Atomic<Bool>(false)
    private let lockedHealth = Mutex(MemberHealth())
    private let lockedContacts = Mutex<[UInt64: Bool]>([:])

    /// Whether each peer, by its ID, has been heard recently; peers that have never sent a beacon are absent.
    package internal(set) var contacts: [UInt64: Bool] {
        get { lockedContacts.withLock { $0 } }
        set { lockedContacts.withLock { $0 = newValue } }
    }

    /// Whether the replica's last assessment found a peer to which it could leave its clients.
    package internal(set) var mayDivert: Bool {
        get { atomicMayDivert.load(ordering: .relaxed) }
        set { atomicMayDivert.store(newValue, ordering: .relaxed) }
    }

    /// The last assessment, which may be out of date; `SharedStatus.health` completes it.
    var health: MemberHealth {
        get { lockedHealth.withLock { $0 } }
        set { lockedHealth.withLock { $0 = newValue } }
    }
}
