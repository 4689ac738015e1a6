// AutoCompactor.swift: when the leader compacts on its own, and to which revision.
// Belongs here: etcd's two modes. Never here: compacting (Executor).
// Source: Rules.md C6.

/// `--auto-compaction-mode` and `--auto-compaction-retention` at work.
///
/// Every member looks at the revisions all the time, so that a new leader goes on where the one before it was.
struct AutoCompactor: Sendable {
    private static let revisionModeInterval: UInt64 = 300_000
    private static let periodicIntervalMax: UInt64 = 3_600_000
    private static let samplesPerInterval: UInt64 = 10

    private let mode: AutoCompaction
    /// Revisions seen in periodic mode, oldest first, one each tenth of an interval.
    private var samples: [Int64] = []
    /// What the last look found old enough, until it is taken.
    private var candidate: Int64?
    /// Nothing is compacted before this.
    private var nextCompaction = Tick(milliseconds: 0)
    /// When to look next; nil where nothing is ever due.
    private(set) var nextSample: Tick?

    init(_ mode: AutoCompaction) {
        self.mode = mode
    }

    /// Begins to count from now: a process that starts has seen no revision yet.
    mutating func start(now: Tick) {
        nextSample = interval.map { now.advanced(milliseconds: $0) }
    }

    /// Milliseconds from one look to the next.
    private var interval: UInt64? {
        switch mode {
        case .off: nil
        case .revisions: Self.revisionModeInterval
        case .periodic(let retention):
            max(1, Self.compactEvery(retention) / Self.samplesPerInterval)
        }
    }

    private static func compactEvery(_ retention: Duration) -> UInt64 {
        min(UInt64(max(retention.milliseconds, 1)), periodicIntervalMax)
    }

    /// Notes the published revision, if it is time.
    mutating func sample(now: Tick, revision: Int64) {
        guard let tick = nextSample, tick <= now, let interval else { return }
        nextSample = now.advanced(milliseconds: interval)
        switch mode {
        case .off: break
        case .revisions(let kept): candidate = revision - kept
        case .periodic(let retention):
            samples.append(revision)
            let needed = UInt64(max(retention.milliseconds, 1)) / interval
            if samples.count > needed { candidate = samples.removeFirst() }
        }
    }

    /// The revision that the leader has to compact to now, if it is time.
    mutating func takeDue(now: Tick, compacted: Int64) -> Int64? {
        guard let target = candidate, let interval else { return nil }
        candidate = nil
        guard target > compacted, target > 0, now >= nextCompaction else { return nil }
        if case .periodic = mode {
            // The tenth look from the one that found this: that may have been some milliseconds ago.
            nextCompaction = now.advanced(
                milliseconds: interval * Self.samplesPerInterval - interval / 2)
        }
        return target
    }
}

extension Duration {
    /// Whole milliseconds, rounded down.
    package var milliseconds: Int64 {
        components.seconds * 1000 + components.attoseconds / 1_000_000_000_000_000
    }
}

/// Which old revisions the node compacts on its own.
package enum AutoCompaction: Equatable, Sendable {
    case off
    /// Keeps the history of this much time.
    case periodic(Duration)
    /// Keeps this many revisions.
    case revisions(Int64)
}
