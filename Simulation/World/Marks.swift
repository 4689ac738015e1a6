// Marks.swift: what a batch of seeds should have seen at least once.
// Belongs here: the marks and counting. Never here: what must always hold (Invariants.swift).
// A mark that a long batch never reaches tells of faults or load that are too weak, or of dead code.

@testable import Member

/// Something that should sometimes happen.
public enum Mark: Int, CaseIterable, Sendable {
    case leaderElected, leadershipMoved, requestForwarded, checkpointWritten, snapshotFetched
    case snapshotInstalled, snapshotBrokenOff, stagingNotSaved, removedMemberTold, stoppedOnBadDisk
    case openFailed, tornTailCut, diskWasFull, damageFound, compactionDone, membersChanged,
        memberRemovedItself, startCutShort
    case unknownOutcome, definiteFailure, watchResumed, watchCompacted, leaseExpired, leaseKept
    case scrubFoundDamage, pagesMended, snapshotDiscarded, refusedOnDamage, memberReplaced,
        strangerAdmitted, diskLossMended, founderRefused
    case loggedIn, accessGranted, accessRefused
    case txnSucceeded, txnFailed, learnerPromoted, logTruncated
    case quotaUsedUp, backupTaken, answerInParts, compactedByItself
    /// A machine with an etcd member's data began with the pages that were agreed on, or had to fetch them later.
    case takenOver, takenOverLate
    /// A machine without data got a place in the cluster; a member beyond the declared number left; the
    /// cluster was founded though a machine had lost its disk meanwhile.
    case joinedByItself, leftBeyond, foundedAnew
    /// A compaction was answered once its rows were gone.
    case rowsAwaited
    /// An event loop lagged so far behind that it was sent to the history for events.
    case loopPassedOver
    /// A leader's process died, and in less than an election timeout another member took a write: its closed
    /// connections told the others at once.
    case replacedWithinTimeout
    /// A member that began and heard of no quorum let clients in after a while.
    case servedWithoutQuorum

    /// As reports show it.
    public var name: String { "\(self)" }
}

/// Counts marks.
public final class Marks {
    /// How often each was reached, in the order of the marks.
    public private(set) var counts = [Int](repeating: 0, count: Mark.allCases.count)

    /// Nothing counted yet.
    public init() {}

    func reach(_ mark: Mark) { counts[mark.rawValue] += 1 }

    /// Adds another run's counts.
    public func add(_ other: Marks) {
        for position in counts.indices { counts[position] += other.counts[position] }
    }

    func note(_ event: ReplicaEvent) {
        switch event {
        case .becameLeader: reach(.leaderElected)
        case .transferringLeadership: reach(.leadershipMoved)
        case .membersChanged: reach(.membersChanged)
        case .removed: reach(.memberRemovedItself)
        case .compacted: reach(.compactionDone)
        case .diskFull(true): reach(.diskWasFull)
        case .quotaReached(true): reach(.quotaUsedUp)
        case .corrupt: reach(.damageFound)
        case .repaired: reach(.pagesMended)
        case .leaderChanged, .readable, .requestFailed, .stopped, .diskFull, .logCorrupt,
            .quotaNear, .quotaReached, .otherIncarnation, .logWentBackwards, .format,
            .batchRepeated, .batchExceedsBudget:
            break
        }
    }
}
