// Scenario.swift: workloads and faults, described as ranges from which each seed draws its settings.
// Belongs here: plain data. Elsewhere: ScenarioParser.swift (parsing), Faults/Swarm.swift (drawing the settings).

/// The workloads, faults and setting ranges that a batch of seeds shares.
public struct Scenario {
    /// The name shown in reports.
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
    /// The latency of syncs and reads under the `slowdisk` fault.
    var slow: ClosedRange<UInt64> = UInt64.milliseconds(5)...UInt64.milliseconds(300)
    var drift: ClosedRange<UInt64> = 0...10_000
    /// The bytes of log retained behind a checkpoint.
    var retention: ClosedRange<UInt64> = 16 << 10...512 << 10
    /// The storage quota in bytes, of which an empty store uses about 60,000; 0 for no quota.
    var quota: ClosedRange<UInt64> = 0...0
    /// The retention period of automatic compaction, which half of the seeds enable; 0 disables it.
    var history: ClosedRange<UInt64> = 0...0
    /// The memory limit, drawn separately for each member; 0 for no limit.
    var memory: ClosedRange<UInt64> = 0...0
    /// The maximum time for which clients leave watch or list responses unread.
    var unread: ClosedRange<UInt64> = 0...0
    /// The probability, per million, that a `BuggifyPoint` fires.
    var buggify: ClosedRange<UInt64> = 0...0
    /// The fraction of seeds that upgrade from the first release, which has no revision times and no receipts.
    var upgrade: ClosedRange<UInt64> = 0...0
    /// The fraction of seeds that start with the data of an etcd cluster.
    var etcd: ClosedRange<UInt64> = 0...0
    /// The fraction of seeds that use automatic membership.
    var automaticMembership: ClosedRange<UInt64> = 0...0
    /// The fraction of seeds in which an operator changes quota rules.
    var quotaRules: ClosedRange<UInt64> = 0...0
    var workloads: [Workload] = []
    var rules: [FaultRule] = []
    /// Whether every run uses every fault rule; otherwise each seed omits some.
    var keepsAllRules = false
    var hasRandomDetector = false
    /// The range of the members' leader priorities; nil if all have the default.
    var priorities: ClosedRange<UInt64>?
    /// The range of the time after which a spare replaces an unfit voter; nil if none does.
    var spares: ClosedRange<UInt64>?
    /// Whether a run fails if a member that keeps running returns Unavailable during the fault phase.
    var requiresResponses = false

    /// A scenario without workload and faults.
    public init() {}

    /// Returns a variant that runs for a few seconds, with proportionally more frequent and shorter faults.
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
