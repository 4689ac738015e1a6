// Buggify.swift: named points at which a seed may let something unusual but allowed happen.
// Belongs here: the points and counting. Elsewhere: where each stands (Node/). Never here: faults (Faults/).
// Source: FoundationDB's BUGGIFY: rare paths are taken often, each seed another part of them. The points stand where
// the simulator plays the operating system and the runtime, so that no switch for them is in the product.

/// A point at which something unusual may happen.
public enum BuggifyPoint: Int, CaseIterable, Sendable {
    /// What is queued for the log is on the disk at once.
    case earlyFlush
    /// A turn comes at once, and takes one thing alone.
    case tinyTurn
    /// A turn is taken though nothing came in.
    case spareTurn
    /// A replica takes no more requests though it has room.
    case fullInbox
    /// A checkpoint begins before it is due.
    case earlyCheckpoint
    /// A piece of a snapshot holds a single page.
    case tinyPiece
    /// A transfer of a snapshot breaks off.
    case brokenTransfer
    /// An event loop is late in taking what the replica has for it.
    case lateDelivery
    /// A process starts with another election timeout than the others.
    case oddTimeout
    /// The client of a watch reads nothing for a while.
    case idleWatcher

    /// As reports show it.
    public var name: String { "\(self)" }
}

/// The points of one world.
public final class Buggify {
    /// How often each point was visited while the seed had switched it on, in the order of the points.
    public private(set) var visits = [Int](repeating: 0, count: BuggifyPoint.allCases.count)
    /// How often something happened there.
    public private(set) var hits = [Int](repeating: 0, count: BuggifyPoint.allCases.count)
    private let points: [BuggifyPoint]
    private let probabilityPerMillion: UInt64
    private var random: RandomStream
    /// The world is healed: nothing unusual happens any more.
    var isOver = false

    /// No point is switched on.
    public convenience init() {
        self.init(points: [], probabilityPerMillion: 0, random: RandomStream(seed: 0, .process))
    }

    /// - Parameter probabilityPerMillion: how often something happens at a visit, of a million.
    init(points: [BuggifyPoint], probabilityPerMillion: UInt64, random: RandomStream) {
        self.points = points
        self.probabilityPerMillion = probabilityPerMillion
        self.random = random
    }

    /// Whether something unusual happens here and now.
    func fires(_ point: BuggifyPoint) -> Bool {
        guard !points.isEmpty, !isOver, points.contains(point) else { return false }
        visits[point.rawValue] += 1
        guard random.chance(perMillion: probabilityPerMillion) else { return false }
        hits[point.rawValue] += 1
        return true
    }

    /// A number for what happens at a point.
    func draw(_ range: ClosedRange<UInt64>) -> UInt64 { random.within(range) }

    /// Adds another run's counts.
    public func add(_ other: Buggify) {
        for position in visits.indices {
            visits[position] += other.visits[position]
            hits[position] += other.hits[position]
        }
    }
}
