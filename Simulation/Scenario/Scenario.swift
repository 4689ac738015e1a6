// Scenario.swift: a workload and the faults around it, as ranges from which every seed draws its own.
// Belongs here: plain descriptions. Elsewhere: ScenarioParser.swift (text), Faults/Swarm.swift (drawing).

/// What a batch of seeds has in common.
public struct Scenario {
    /// As reports show it.
    public var name = "standard"
    var members: ClosedRange<UInt64> = 3...3
    var duration: ClosedRange<UInt64> = UInt64.seconds(10)...UInt64.seconds(30)
    var election: ClosedRange<UInt64> = UInt64.milliseconds(300)...UInt64.milliseconds(1000)
    var delay: ClosedRange<UInt64> = 100...UInt64.milliseconds(5)
    var loss: ClosedRange<UInt64> = 0...20_000
    var duplicate: ClosedRange<UInt64> = 0...20_000
    var reset: ClosedRange<UInt64> = 0...500
    var reorder: ClosedRange<UInt64> = 0...0
    var sync: ClosedRange<UInt64> = 100...UInt64.milliseconds(5)
    var stall: ClosedRange<UInt64> = 0...0
    /// What the fault `slowdisk` makes of a sync, and of a read.
    var slow: ClosedRange<UInt64> = UInt64.milliseconds(5)...UInt64.milliseconds(300)
    var drift: ClosedRange<UInt64> = 0...10_000
    /// Bytes of log that stay behind checkpoints.
    var retention: ClosedRange<UInt64> = 16 << 10...512 << 10
    /// Bytes that may be in use, of which an empty store takes some 60,000; 0 for no bound.
    var quota: ClosedRange<UInt64> = 0...0
    /// How much of the history half of the seeds keep, as leaders compact the rest by themselves; 0 for all.
    var history: ClosedRange<UInt64> = 0...0
    /// The memory limit, which each member draws for itself; 0 for none.
    var memory: ClosedRange<UInt64> = 0...0
    /// For how long clients leave the responses of a watch or a list unread, at most.
    var unread: ClosedRange<UInt64> = 0...0
    /// How often something unusual happens at points in the code, see `BuggifyPoint`.
    var buggify: ClosedRange<UInt64> = 0...0
    /// How many of the seeds begin on the first release, and go on with this one; it knew no users, and forgot whom it
    /// had removed.
    var upgrade: ClosedRange<UInt64> = 0...0
    /// How many of the seeds begin with the data of an etcd cluster.
    var etcd: ClosedRange<UInt64> = 0...0
    /// How many of the seeds have members that organise themselves.
    var automaticMembership: ClosedRange<UInt64> = 0...0
    var workloads: [Workload] = []
    var rules: [FaultRule] = []
    /// Every rule is part of every run; otherwise each seed leaves some out.
    var keepsAllRules = false
    var hasRandomDetector = false
    /// No member may fail a request unless its own process ends.
    var requiresResponses = false

    /// A scenario without workload and faults.
    public init() {}

    /// The same in a moment: worlds of a few seconds in which as many faults happen, each for a shorter time.
    public func shortened() -> Scenario {
        var short = self
        short.duration = UInt64.seconds(1)...UInt64.seconds(3)
        short.history = Self.shortened(history)
        for position in short.rules.indices {
            short.rules[position].every = Self.shortened(rules[position].every)
            short.rules[position].duration = Self.shortened(rules[position].duration)
        }
        return short
    }

    private static let shortening: UInt64 = 8

    private static func shortened(_ range: ClosedRange<UInt64>) -> ClosedRange<UInt64> {
        range.lowerBound / shortening...range.upperBound / shortening
    }
}
