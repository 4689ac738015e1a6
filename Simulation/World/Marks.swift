// Marks.swift: coverage marks, the events that a batch of seeds should reach at least once.
// Belongs here: the marks and their counters. Never here: invariants (Invariants.swift).
// A mark that a long batch never reaches indicates weak faults, a weak workload or dead code.

@testable import Member

/// An event that some runs are expected to reach.
///
/// Cases are never renamed, because reports print their names and other packages may switch over them.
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
    /// A machine migrating from etcd started with the agreed pages, or had to fetch them later.
    case takenOver, takenOverLate
    /// A machine joined automatically; a surplus member left; a machine lost its disk during bootstrap.
    case joinedByItself, leftBeyond, foundedAnew
    /// A physical compaction, which responds only after its rows are removed, succeeded.
    case rowsAwaited
    /// An event loop lagged so far that it had to read events from the history.
    case loopPassedOver
    /// A killed leader was replaced in less than an election timeout, because peers saw its connections close.
    case replacedWithinTimeout
    /// A starting member that reached no quorum began serving clients after a delay.
    case servedWithoutQuorum

    /// The name shown in reports.
    public var name: String { "\(self)" }
}

/// A coverage mark that only reports show; new marks go here, because a new case of `Mark` would break a `switch`.
enum InternalMark: Int, CaseIterable {
    /// A quota rule refused a write; its usage was compared with the model; an older leader invalidated the counts.
    case quotaRuleReached, quotaUsageCompared, quotaCountsInvalidated
    /// A request or background work failed, and the leader discarded its whole batch.
    case batchDiscarded
    /// A cleanup of stale bases finished, on schedule or after a defragmentation.
    case scheduledCleanupDone, requestedCleanupDone
}

/// Counts how often each coverage mark is reached.
public final class Marks {
    /// How often each mark was reached, indexed by raw value.
    public private(set) var counts = [Int](repeating: 0, count: Mark.allCases.count)
    private var internalCounts = [Int](repeating: 0, count: InternalMark.allCases.count)

    /// Creates counters that are all zero.
    public init() {}

    func reach(_ mark: Mark) { counts[mark.rawValue] += 1 }
    func reach(_ mark: InternalMark) { internalCounts[mark.rawValue] += 1 }

    /// The names and counts of all marks.
    package var named: [(name: String, count: Int)] {
        Mark.allCases.map { ($0.name, counts[$0.rawValue]) }
            + InternalMark.allCases.map { ("\($0)", internalCounts[$0.rawValue]) }
    }

    /// Adds another run's counts.
    public func add(_ other: Marks) {
        for position in counts.indices { counts[position] += other.counts[position] }
        internalCounts = zip(internalCounts, other.internalCounts).map(+)
    }

    func note(_ event: ReplicaEvent) {
        switch event {
        case .becameLeader: reach(.leaderElected)
        case .transferringLeadership: reach(.leadershipMoved)
        case .membersChanged: reach(.membersChanged)
        case .removed: reach(.memberRemovedItself)
        case .compacted: reach(.compactionDone)
        case .cleanedUp(let wasRequested):
            reach(wasRequested ? InternalMark.requestedCleanupDone : .scheduledCleanupDone)
        case .diskFull(true): reach(.diskWasFull)
        case .quotaReached(true): reach(.quotaUsedUp)
        case .quotaRuleReached: reach(.quotaRuleReached)
        case .requestFailed: reach(.batchDiscarded)
        case .corrupt: reach(.damageFound)
        case .repaired: reach(.pagesMended)
        case .leaderChanged, .readable, .stopped, .diskFull, .logCorrupt,
            .quotaNear, .quotaReached, .otherIncarnation, .logWentBackwards, .format,
            .batchRepeated, .batchExceedsBudget, .quotaRuleChanged, .compactionPaused,
            .readinessChanged, .movingVote:
            break
        }
    }
}
