// Buggify.swift: named points at which a seed can trigger rare but legal behavior.
// Belongs here: the points and their counters. Elsewhere: the call sites (Node/, Clients/). Never here: faults.
// Source: FoundationDB's BUGGIFY: each seed exercises a different subset of rare paths frequently. The points are in
// the simulated operating system and runtime, so production code contains no switches for them.

/// A point at which the simulator can trigger rare but legal behavior.
public enum BuggifyPoint: Int, CaseIterable, Sendable {
    /// Queued log writes reach the disk immediately.
    case earlyFlush
    /// A turn starts immediately, so it handles only the input that triggered it.
    case tinyTurn
    /// A turn runs although there is no input.
    case spareTurn
    /// A replica rejects requests although its inbox is not full.
    case fullInbox
    /// A checkpoint begins before it is due.
    case earlyCheckpoint
    /// A snapshot chunk holds a single page.
    case tinyPiece
    /// A snapshot transfer is interrupted.
    case brokenTransfer
    /// An event loop receives the replica's output late.
    case lateDelivery
    /// A process starts with an election timeout that differs from its peers'.
    case oddTimeout
    /// The client of a watch reads nothing for a while.
    case idleWatcher

    /// The name shown in reports.
    public var name: String { "\(self)" }
}

/// The enabled buggify points of one world, and their counters.
public final class Buggify {
    /// How often each point was reached while enabled, indexed by raw value.
    public private(set) var visits = [Int](repeating: 0, count: BuggifyPoint.allCases.count)
    /// How often each point fired, indexed by raw value.
    public private(set) var hits = [Int](repeating: 0, count: BuggifyPoint.allCases.count)
    private let points: [BuggifyPoint]
    private let probabilityPerMillion: UInt64
    private var random: RandomStream
    /// Set once the world is healed; no point fires afterward.
    var isOver = false

    /// Creates an instance with no points enabled.
    public convenience init() {
        self.init(points: [], probabilityPerMillion: 0, random: RandomStream(seed: 0, .process))
    }

    init(points: [BuggifyPoint], probabilityPerMillion: UInt64, random: RandomStream) {
        self.points = points
        self.probabilityPerMillion = probabilityPerMillion
        self.random = random
    }

    /// Decides at random whether `point` fires on this visit.
    func fires(_ point: BuggifyPoint) -> Bool {
        guard !points.isEmpty, !isOver, points.contains(point) else { return false }
        visits[point.rawValue] += 1
        guard random.chance(perMillion: probabilityPerMillion) else { return false }
        hits[point.rawValue] += 1
        return true
    }

    /// Draws a random parameter for a point that fired.
    func draw(_ range: ClosedRange<UInt64>) -> UInt64 { random.within(range) }

    /// Adds another run's counts.
    public func add(_ other: Buggify) {
        for position in visits.indices {
            visits[position] += other.visits[position]
            hits[position] += other.hits[position]
        }
    }
}
