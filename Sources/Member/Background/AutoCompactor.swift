// AutoCompactor.swift: when the leader compacts automatically, and to which revision.
// Belongs here: etcd's two modes. Never here: compacting (Executor).
// Source: Rules.md C6.

internal import Etcd

/// Implements `--auto-compaction-mode` and `--auto-compaction-retention`.
///
/// Every member samples the revision continuously, so that a new leader continues its predecessor's schedule.
struct AutoCompactor: Sendable {
    private static let revisionModeInterval: UInt64 = 300_000
    private static let periodicIntervalMax: UInt64 = 3_600_000
    private static let samplesPerInterval: UInt64 = 10

    private let mode: AutoCompaction
    /// Revisions sampled in periodic mode, oldest first; ten per compaction interval.
    private var samples: [Int64] = []
    /// The revision to compact to, chosen when the latest sample was taken; `takeDue` clears it.
    private var candidate: Int64?
    /// The earliest time of the next compaction.
    private var nextCompaction = Tick(milliseconds: 0)
    /// Nil if auto-compaction is off.
    private(set) var nextSample: Tick?

    init(_ mode: AutoCompaction) {
        self.mode = mode
    }

    /// Schedules the first sample; samples do not survive a restart.
    mutating func start(now: Tick) {
        nextSample = interval.map { now.advanced(milliseconds: $0) }
    }

    /// Milliseconds between samples.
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

    /// Starts again with another mode; the old samples are too far apart, or too few, to be of use.
    mutating func use(_ wanted: AutoCompaction, now: Tick) {
        guard wanted != mode else { return }
        self = AutoCompactor(wanted)
        start(now: now)
    }

    /// Records the published revision if a sample is due.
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

    /// Returns the revision to compact to; nil if no compaction is due.
    mutating func takeDue(now: Tick, compacted: Int64) -> Int64? {
        guard let target = candidate, let interval else { return nil }
        candidate = nil
        guard target > compacted, target > 0, now >= nextCompaction else { return nil }
        if case .periodic = mode {
            // Compact again at the tenth sample from now. This call may run slightly after a sample, so subtract half
            // the time between samples, or the compaction would slip to the eleventh.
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

package enum AutoCompaction: Equatable, Sendable {
    case off
    /// Keeps the history for this duration.
    case periodic(Duration)
    /// Keeps this many revisions.
    case revisions(Int64)
}
