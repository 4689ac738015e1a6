// FaultCounter.swift: which faults happened, and how often.
// Belongs here: fault kinds and counts. Never here: injecting faults (FaultPlan.swift).

/// The kinds of faults that a world can inject.
public enum FaultKind: Int, CaseIterable, Sendable {
    // Network.
    case messageLost, messageDuplicated, connectionReset, halfOpen, partition, oneWayCut, clog
    // Disk.
    case readError, writeError, syncError, diskFull, diskStall, tornWrite, bitFlip,
        misdirectedWrite, diskLost
    // Process and clock.
    case crash, powerLoss, pause, cleanRestart, clockJump, memberAdded, memberRemoved
    case memberPromoted, leaderMoved, messagesFiltered
    case messageReordered, pathFull, deafness, clockDrift, clockFrozen, restartLoop, slowTurns,
        changesAtOnce, brokenForGood, relocation
    case scaling
    // Clients.
    case clientCut, clientSlow, clientPause

    /// The name used in reports.
    public var name: String { "\(self)" }

    /// Whether the disk counts this kind each time it affects an operation, instead of `FaultPlan` once at injection.
    ///
    /// Counting at injection would include faults that never hit an operation.
    var isCountedByDisk: Bool {
        switch self {
        case .readError, .writeError, .syncError, .diskFull, .misdirectedWrite: true
        default: false
        }
    }
}

/// Counts faults by kind.
public final class FaultCounter {
    /// The count of each kind, indexed by its raw value.
    public private(set) var counts = [Int](repeating: 0, count: FaultKind.allCases.count)

    /// Creates a counter with all counts at zero.
    public init() {}

    func count(_ kind: FaultKind) { counts[kind.rawValue] += 1 }

    /// Adds another counter's counts.
    public func add(_ other: FaultCounter) {
        for position in counts.indices { counts[position] += other.counts[position] }
    }
}
