// FaultCounter.swift: which faults happened, and how often.
// Belongs here: the kinds and counting. Never here: causing them (FaultPlan.swift).

/// The kinds of faults that the world can cause.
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

    /// As reports and scenarios show it.
    public var name: String { "\(self)" }

    /// Whether a disk counts it, for each operation that it befalls: it may be switched on and strike nothing.
    var isCountedByDisk: Bool {
        switch self {
        case .readError, .writeError, .syncError, .diskFull, .misdirectedWrite: true
        default: false
        }
    }
}

/// Counts faults by kind.
public final class FaultCounter {
    /// How often each kind happened, in the order of the kinds.
    public private(set) var counts = [Int](repeating: 0, count: FaultKind.allCases.count)

    /// Nothing counted yet.
    public init() {}

    func count(_ kind: FaultKind) { counts[kind.rawValue] += 1 }

    /// Adds another counter's counts.
    public func add(_ other: FaultCounter) {
        for position in counts.indices { counts[position] += other.counts[position] }
    }
}
